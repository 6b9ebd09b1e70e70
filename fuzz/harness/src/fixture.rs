//! Deterministic fixtures for all fuzz targets: fixed identities, a fixed clock and a seeded random generator.

use std::sync::{Arc, LazyLock};

use crypto::{Secret, identity::SigningKey};
use protocol::{
    credential::{ClientIdentity, ClientKind, GatewayIdentity, LoginKey, PinnedClient, PinnedGateway},
    handshake::Channel,
    id::{ClientId, DeviceId, GatewayId},
    time::{Monotonic, Now, UnixMillis},
};
use rand_chacha::{ChaCha20Rng, rand_core::SeedableRng};

pub(crate) const NOW: Now = Now { wall: UnixMillis(1_790_000_000_000), mono: Monotonic(1_000_000) };

/// The test gateway's identity.
pub(crate) static GATEWAY: LazyLock<GatewayIdentity> = LazyLock::new(|| GatewayIdentity {
    gateway: GatewayId::from_random([1; 16]),
    doctor: "D001".parse().unwrap(),
    patient_login: login_key(ClientKind::Patient, 2),
    wearable_login: login_key(ClientKind::Wearable, 3),
    alerts: SigningKey::from_secret(&Secret::new([4; 32])),
    tls_spki: [5; 32],
});

/// The test patient client's identity.
pub(crate) static PATIENT: LazyLock<Arc<ClientIdentity>> = LazyLock::new(|| {
    Arc::new(ClientIdentity {
        id: ClientId::Patient("P001".parse().unwrap()),
        login: login_key(ClientKind::Patient, 17),
        receipts: Some(SigningKey::from_secret(&Secret::new([18; 32]))),
    })
});

/// The test wearable's identity.
pub(crate) static WEARABLE: LazyLock<Arc<ClientIdentity>> = LazyLock::new(|| {
    Arc::new(ClientIdentity {
        id: ClientId::Wearable(DeviceId::from_random([20; 16])),
        login: login_key(ClientKind::Wearable, 19),
        receipts: None,
    })
});

fn login_key(kind: ClientKind, byte: u8) -> LoginKey {
    LoginKey::from_secret(kind, [byte; 32]).unwrap()
}

/// Returns the test identity for a kind of client.
pub(crate) fn client(kind: ClientKind) -> Arc<ClientIdentity> {
    Arc::clone(match kind {
        ClientKind::Patient => &PATIENT,
        ClientKind::Wearable => &WEARABLE,
    })
}

/// Returns a client's id and public keys, as pinned by the gateway.
pub(crate) fn pinned(client: &ClientIdentity) -> PinnedClient {
    PinnedClient {
        id: client.id.clone(),
        login: client.login.verifying_key(),
        receipts: client.receipts.as_ref().map(SigningKey::verifying_key),
    }
}

/// Returns the gateway's public keys, as pinned by a client of this kind.
pub(crate) fn gateway(kind: ClientKind) -> PinnedGateway {
    GATEWAY.pinned(kind)
}

/// Returns the transport for a kind of client: TLS for patients, plain TCP for wearables.
pub(crate) const fn channel(kind: ClientKind) -> Channel {
    match kind {
        ClientKind::Patient => Channel::Tls { exporter: [0x42; 32] },
        ClientKind::Wearable => Channel::Plain,
    }
}

/// Creates a deterministic random generator.
pub(crate) fn rng(seed: u64) -> ChaCha20Rng {
    ChaCha20Rng::seed_from_u64(seed)
}

/// Splits a fuzz input into its selector byte and payload. An empty input selects 0.
pub(crate) fn select(data: &[u8]) -> (u8, &[u8]) {
    data.split_first().map_or((0, data), |(first, rest)| (*first, rest))
}
