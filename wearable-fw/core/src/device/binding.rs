//! The contents of the device's encrypted configuration: its active and pending gateway bindings, its settings and the
//! earliest time it accepts.

use alloc::{sync::Arc, vec::Vec};

use crypto::{Secret, identity, purpose::Ed25519Key};
use protocol::{
    cadence::Settings,
    credential::{ClientIdentity, LoginKey, LoginVerifyingKey, PinnedGateway},
    id::{ClientId, DeviceId, DoctorId, GatewayId, Seq},
    incarnation::SignedIncarnation,
    pairing::{initiator::Granted, network::NetworkCredentials},
    time::UnixMillis,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The result of a pairing: the gateway's pinned keys, the device's login key and any network credentials.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Binding {
    #[serde(with = "pinned")]
    pub(super) gateway: PinnedGateway,
    #[serde(with = "login")]
    login: Secret<Ed25519Key>,
    pub(super) network: Option<NetworkCredentials>,
}

impl From<Granted> for Binding {
    fn from(granted: Granted) -> Self {
        let login = granted.identity.login.to_secret();
        Self { gateway: granted.gateway, login, network: granted.network }
    }
}

impl Binding {
    /// Returns a fingerprint that uniquely identifies this binding.
    #[cfg(feature = "provisioning")]
    pub(super) fn fingerprint(&self) -> [u8; 32] {
        crypto::sha256("binding mark", &[self.login.expose()])
    }

    /// Returns the identity with which the device logs in to this gateway.
    pub(super) fn identity(&self, device: DeviceId) -> Arc<ClientIdentity> {
        let login = LoginKey::Ed25519(identity::SigningKey::from_secret(&self.login));
        Arc::new(ClientIdentity { id: ClientId::Wearable(device), login, receipts: None })
    }
}

/// The stored configuration. The default is an unpaired device. New fields must be appended; see
/// [`ConfigStore`](crate::config::ConfigStore).
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Configuration {
    pub(super) bound: Option<Binding>,
    /// A newly granted binding that no login has validated yet. The previous binding is retained until then.
    pub(super) pending: Option<Binding>,
    pub(super) settings: Option<Settings>,
    pub(super) floor: Option<UnixMillis>,
    /// Whether a factory reset is in progress. It erases the samples first, then this record.
    pub(super) erasing: bool,
    /// The highest sequence number reserved for samples.
    pub(super) reserved: Option<Seq>,
    /// The newest known incarnation of the paired gateway.
    pub(super) life: SignedIncarnation,
    /// Opaque host data for each binding, keyed by the binding's fingerprint. Before appending another field, remove
    /// this field's feature gate so that all builds share one format.
    #[cfg(feature = "provisioning")]
    pub(super) notes: Vec<([u8; 32], Vec<u8>)>,
}

mod pinned {
    use super::{
        Deserialize, Deserializer, DoctorId, GatewayId, LoginVerifyingKey, PinnedGateway, Serialize,
        Serializer, Vec, key,
    };

    #[derive(Serialize, Deserialize)]
    struct Stored {
        gateway: GatewayId,
        doctor: DoctorId,
        login: Vec<u8>,
        #[serde(deserialize_with = "protocol::codec::array")]
        alerts: [u8; 32],
        #[serde(deserialize_with = "protocol::codec::array")]
        tls_spki: [u8; 32],
    }

    pub(super) fn serialize<S: Serializer>(
        gateway: &PinnedGateway,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        let stored = Stored {
            gateway: gateway.gateway,
            doctor: gateway.doctor.clone(),
            login: gateway.login.to_bytes(),
            alerts: gateway.alerts.to_bytes(),
            tls_spki: gateway.tls_spki,
        };
        stored.serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<PinnedGateway, D::Error> {
        let Stored { gateway, doctor, login, alerts, tls_spki } = Stored::deserialize(deserializer)?;
        let login = LoginVerifyingKey::Ed25519(key(&login)?);
        let alerts = key(&alerts)?;
        Ok(PinnedGateway { gateway, doctor, login, alerts, tls_spki })
    }
}

mod login {
    use super::{Deserializer, Ed25519Key, Secret, Serialize, Serializer};

    pub(super) fn serialize<S: Serializer>(
        key: &Secret<Ed25519Key>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        key.expose().serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Secret<Ed25519Key>, D::Error> {
        protocol::codec::array(deserializer).map(Secret::new)
    }
}

fn key<E: serde::de::Error>(bytes: &[u8]) -> Result<identity::VerifyingKey, E> {
    identity::VerifyingKey::from_bytes(bytes).map_err(|_| E::custom("no key"))
}

#[cfg(test)]
mod tests {
    use crypto::purpose::StorageKey;
    use rand_chacha::{ChaCha20Rng, rand_core::SeedableRng};

    use super::*;
    use crate::{
        config::{ConfigStore, LoadedConfig},
        flash::ram::RamFlash,
    };

    /// The configuration format of older firmware that did not reserve sequence numbers.
    #[derive(Debug, Serialize, Deserialize)]
    struct OldConfiguration {
        bound: Option<Binding>,
        pending: Option<Binding>,
        settings: Option<Settings>,
        floor: Option<UnixMillis>,
        erasing: bool,
    }

    /// Stores a configuration in format `W` and reads it back in format `R`, as after a firmware change.
    fn write_then_read<
        W: Serialize + serde::de::DeserializeOwned,
        R: Serialize + serde::de::DeserializeOwned,
    >(
        written: &W,
    ) -> R {
        let (key, device) = (Secret::<StorageKey>::new([9; 32]), DeviceId::from_bytes([7; 16]));
        let mut flash = RamFlash::<256>::new(8);
        let (mut store, _) = ConfigStore::<W>::open(&mut flash, &(0..2048), &key, device).unwrap();
        store.commit(&mut flash, written, &mut ChaCha20Rng::seed_from_u64(1)).unwrap();
        match ConfigStore::<R>::open(&mut flash, &(0..2048), &key, device).unwrap().1 {
            LoadedConfig::Record(read) => read,
            LoadedConfig::Nothing | LoadedConfig::Unreadable => panic!("the other firmware cannot read it"),
        }
    }

    fn binding() -> Binding {
        let keys = |seed| identity::SigningKey::from_secret(&Secret::new([seed; 32])).verifying_key();
        let gateway = PinnedGateway {
            gateway: GatewayId::from_random([1; 16]),
            doctor: "D001".parse().unwrap(),
            login: LoginVerifyingKey::Ed25519(keys(2)),
            alerts: keys(3),
            tls_spki: [4; 32],
        };
        Binding { gateway, login: Secret::new([5; 32]), network: None }
    }

    #[test]
    fn pairing_survives_upgrade_from_older_config_format() {
        let floor = Some(UnixMillis(1_800_000_000_000));
        let earlier =
            OldConfiguration { bound: Some(binding()), pending: None, settings: None, floor, erasing: false };
        let now: Configuration = write_then_read(&earlier);
        assert_eq!(now.bound.unwrap().gateway.doctor, earlier.bound.unwrap().gateway.doctor);
        assert_eq!(
            (now.floor, now.erasing, now.reserved, now.life),
            (floor, false, None, SignedIncarnation::default())
        );
    }

    #[test]
    fn rollback_to_older_config_format_keeps_pairing() {
        let life =
            SignedIncarnation::sign(UnixMillis(9), &identity::SigningKey::from_secret(&Secret::new([3; 32])));
        let now =
            Configuration { bound: Some(binding()), reserved: Some(Seq(4_096)), life, ..Default::default() };
        let earlier: OldConfiguration = write_then_read(&now);
        assert!(
            earlier.bound.is_some() && !earlier.erasing,
            "the older firmware must not start a factory reset"
        );
    }
}
