//! Tests of failover between two copies of a gateway.

use super::*;
use crate::fixtures::{admitted, connection_at, pair, restarted, started, verified_login};

#[tokio::test]
async fn superseded_gateway_refuses_clients_until_promoted() {
    let folder = tempfile::tempdir().unwrap();
    let ward = started(folder.path()).await;
    assert_eq!(ward.failover().life(&ward.identity().alerts), SignedIncarnation::default());
    let device = admitted(&ward, "ABC-DEF-GH2").await;
    let forged = SignedIncarnation::sign(UnixMillis(9), &SigningKey::from_secret(&Secret::new([9; 32])));
    assert_eq!(ward.failover().hear_life(&forged).await, Err(Fault::DeniedProof("signature of LIFE")));
    assert_eq!(
        (ward.failover().replaced_since(), device.end.get().copied()),
        (None, None),
        "a forged incarnation has no effect"
    );

    let later = SignedIncarnation::sign(UnixMillis(9), &ward.identity().alerts);
    let client = pair(&ward, "BCD-EFG-HJ3").await;
    let on_its_way = verified_login(&ward, client).await;
    for _ in 0..2 {
        ward.failover().hear_life(&later).await.unwrap();
    }
    assert_eq!(
        device.end.get().copied(),
        Some(CloseReason::Farewell(DisconnectReason::Shutdown)),
        "the client is disconnected so that it moves to the new primary"
    );
    assert_eq!(ward.sessions().admit(on_its_way, connection_at(2)).await.err(), Some(Fault::DeniedBusy));
    let is_about_lives =
        |event: &JournalEvent| matches!(event, JournalEvent::Replaced { .. } | JournalEvent::TookOver { .. });
    let messages = journal_messages(&ward, is_about_lives).await;
    assert!(messages.len() == 1 && messages[0].contains("since 1970-01-01T00:00:00.009Z"), "{messages:?}");

    let ward = restarted(&ward).await;
    assert_eq!(
        ward.failover().replaced_since(),
        Some(UnixMillis(9)),
        "the superseded state survives a restart"
    );
    ward.failover().begin_life(&Actor::program("a test")).await.unwrap();
    assert_eq!(journal_messages(&ward, is_about_lives).await.len(), 2);
    for ward in [&ward, &restarted(&ward).await] {
        let own = ward
            .failover()
            .life(&ward.identity().alerts)
            .verify(&ward.identity().alerts.verifying_key())
            .unwrap();
        assert!(own > UnixMillis(9) && ward.failover().replaced_since().is_none());
        ward.failover().hear_life(&later).await.unwrap();
        assert_eq!(ward.failover().replaced_since(), None, "an older incarnation is ignored");
    }
}
