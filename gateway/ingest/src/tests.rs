//! Tests of login, cipher suite selection and pairing, from the client's end of a connection.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    pin::Pin,
    sync::{Arc, Mutex},
    task,
    task::Poll,
    time::Duration,
};

use crypto::identity::SigningKey;
use gateway_model::{limits::Limits, storage::StoreHealth};
use gateway_ward::{
    Ward,
    fixtures::{by, hold_disk, open_offer, pair, ward},
};
use host::entropy::system_rng;
use protocol::{
    ability::Abilities,
    cadence::{Interval, Settings},
    credential::{ClientIdentity, ClientKind, LoginKey, Suite},
    endpoint::{
        client::{ClientEndpoint, Event},
        pairing::{Outcome as Paired, PairingEndpoint},
    },
    error::{Fault, Refusal},
    handshake::{Channel, ClientOptions, resume::Ticket},
    id::{BootId, ClientId, DeviceId, Seq},
    incarnation::SignedIncarnation,
    message::{FromClient, Instruction},
    pairing::initiator::Candidate,
    replay::ReplayCache,
    time::{ClockFlag, UnixMillis},
    vitals::{Sample, SampleTime, VitalsBatch},
};
use tokio::{
    io::{AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream},
    sync::mpsc,
    task::JoinHandle,
};

use super::{connection, context::Context};

const TOLERANCE: Duration = Duration::from_secs(30);

pub(crate) fn context(ward: &Arc<Ward>, require_post_quantum: bool) -> Arc<Context> {
    Arc::new(Context {
        ward: Arc::clone(ward),
        limits: Limits::new(20_000),
        replays: Mutex::new(ReplayCache::new(TOLERANCE)),
        clock_tolerance: TOLERANCE,
        require_post_quantum,
    })
}

/// A wearable's login result: the suite, whether the session was resumed, and the next ticket.
type Outcome = Result<(Suite, bool, Ticket), Fault>;

/// A wearable's end of a connection.
struct Device<'a> {
    context: &'a Context,
    endpoint: ClientEndpoint,
    wire: DuplexStream,
    served: JoinHandle<()>,
}

impl<'a> Device<'a> {
    async fn dial(
        context: &'a Arc<Context>,
        identity: &Arc<ClientIdentity>,
        suites: &[Suite],
        ticket: Option<Ticket>,
    ) -> Result<Self, Fault> {
        let of_kind = ClientOptions::of(ClientKind::Wearable, Channel::Plain, ClockFlag::None);
        Self::dial_on(context, identity, ClientOptions { suites: suites.to_vec(), ..of_kind }, ticket).await
    }

    async fn dial_on(
        context: &'a Arc<Context>,
        identity: &Arc<ClientIdentity>,
        terms: ClientOptions,
        ticket: Option<Ticket>,
    ) -> Result<Self, Fault> {
        let place = context.limits.place(ClientKind::Wearable).await.unwrap();
        let (wire, theirs) = tokio::io::duplex(64 * 1024);
        let source = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        let served = tokio::spawn(connection::serve(
            theirs,
            source,
            place,
            ClientKind::Wearable,
            Channel::Plain,
            super::tls::HandshakeInfo::default(),
            Arc::clone(context),
        ));
        let pinned = context.ward.identity().pinned(ClientKind::Wearable);
        let (now, rng) = (context.ward.now(), &mut system_rng());
        let endpoint = ClientEndpoint::connect(Arc::clone(identity), pinned, ticket, terms, now, rng)?;
        Ok(Self { context, endpoint, wire, served })
    }

    async fn next_event(&mut self) -> Event {
        loop {
            while let Some(bytes) = self.endpoint.poll_transmit() {
                self.wire.write_all(&bytes).await.unwrap();
            }
            if let Some(event) = self.endpoint.poll_event() {
                return event;
            }
            let mut bytes = [0; 4096];
            let count = self.wire.read(&mut bytes).await.unwrap();
            assert!(count > 0, "the gateway must send a reason before closing");
            self.endpoint.handle_bytes(&bytes[..count], self.context.ward.now(), &mut system_rng());
        }
    }

    /// Waits until a ticket arrives or the connection closes.
    async fn log_in(&mut self) -> Outcome {
        let mut session = None;
        loop {
            match self.next_event().await {
                Event::Established { suite, resumed, .. } => session = Some((suite, resumed)),
                Event::Ticket { ticket, .. } => {
                    let (suite, resumed) = session.unwrap();
                    return Ok((suite, resumed, ticket));
                }
                Event::Closed(fault) => return Err(fault),
                _ => {}
            }
        }
    }
}

/// Connects, waits for a ticket or a refusal, and disconnects.
async fn log_in(
    context: &Arc<Context>,
    identity: &Arc<ClientIdentity>,
    suites: &[Suite],
    ticket: Option<Ticket>,
) -> Outcome {
    let mut device = Device::dial(context, identity, suites, ticket).await?;
    let outcome = device.log_in().await;
    drop(device.wire);
    device.served.await.unwrap();
    outcome
}

#[tokio::test(flavor = "multi_thread")]
async fn samples_sent_while_the_disk_is_busy_are_acknowledged() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let context = context(&ward, false);
    let identity = Arc::new(pair(&ward, "ABC-DEF-GH2").await);
    let mut device = Device::dial(&context, &identity, &[Suite::Wearable], None).await.unwrap();
    device.log_in().await.unwrap();
    let disk = hold_disk(&ward).await;
    let mut previous = [0; 32];
    // Send more batches than the connection's event queue holds.
    for n in 1..=100 {
        let taken = SampleTime { since_boot_ms: n, wall: None };
        let sample = Sample { seq: Seq(n), boot: BootId(1), taken, simulated: true, quantities: Vec::new() };
        let batch = VitalsBatch { previous, samples: vec![sample] };
        previous = batch.hash();
        device.endpoint.say(&FromClient::Vitals(&batch), ward.now()).unwrap();
    }
    // Instructions still reach the wearable while the disk is busy.
    let minute = Interval::try_from(60_000).unwrap();
    let slow = Instruction::Settings(Settings::new(minute, minute).unwrap());
    let ClientId::Wearable(id) = identity.id else { panic!("expected a wearable id") };
    assert!(ward.devices().instruct(id, slow.clone()));
    while !matches!(device.next_event().await, Event::Instruction(received) if received == slow) {}
    drop(disk);
    while !matches!(device.next_event().await, Event::VitalsAcked(Seq(100))) {}
}

#[tokio::test]
async fn revoked_wearables_sample_is_stored_once_the_disk_has_room() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let context = context(&ward, false);
    let identity = Arc::new(pair(&ward, "ABC-DEF-GH2").await);
    let mut device = Device::dial(&context, &identity, &[Suite::Wearable], None).await.unwrap();
    device.log_in().await.unwrap();
    let mut health = ward.set_disk_full(true).await;
    // The device's clock is fast, so only the arrival time shows that the sample preceded the revocation.
    let taken = SampleTime { since_boot_ms: 1, wall: Some(ward.now().wall + TOLERANCE) };
    let sample = Sample { seq: Seq(1), boot: BootId(1), taken, simulated: true, quantities: Vec::new() };
    let batch = VitalsBatch { previous: [0; 32], samples: vec![sample] };
    device.endpoint.say(&FromClient::Vitals(&batch), ward.now()).unwrap();
    while let Some(bytes) = device.endpoint.poll_transmit() {
        device.wire.write_all(&bytes).await.unwrap();
    }
    health.wait_for(|now| *now == StoreHealth::Full).await.unwrap();
    // The revocation takes effect even if it shares a failing commit.
    ward.pairing().revoke(ClientKind::Wearable, &identity.id.to_string(), &by()).await.ok();
    device.wire.read_to_end(&mut Vec::new()).await.unwrap();
    tokio::time::pause();
    health.wait_for(|now| *now == StoreHealth::Full).await.unwrap();
    ward.set_disk_full(false).await;
    device.served.await.unwrap();
    tokio::time::resume();
    assert_eq!(ward.records().vitals(&"P001".parse().unwrap(), None, 9).await.unwrap().len(), 1);
}

async fn shown(ward: &Ward) -> (Option<u8>, Option<bool>) {
    let wearables = ward.overview().wearables().await.unwrap();
    (wearables[0].suite, wearables[0].post_quantum)
}

#[tokio::test]
async fn last_suite_is_shown_while_a_wearable_is_offline() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let context = context(&ward, false);
    let identity = Arc::new(pair(&ward, "ABC-DEF-GH2").await);
    for (suite, post_quantum) in [(Suite::Wearable, false), (Suite::Ascon, false), (Suite::Hybrid, true)] {
        let (agreed, resumed, ticket) = log_in(&context, &identity, &[suite], None).await.unwrap();
        assert_eq!((agreed, resumed), (suite, false));
        assert_eq!(shown(&ward).await, (Some(suite.number()), Some(post_quantum)));
        let all = [Suite::Wearable, Suite::Ascon, Suite::Hybrid];
        let (agreed, resumed, _) = log_in(&context, &identity, &all, Some(ticket)).await.unwrap();
        assert_eq!((agreed, resumed), (suite, true), "a resumption keeps the suite");
        assert_eq!(shown(&ward).await, (Some(suite.number()), Some(post_quantum)));
    }
}

#[tokio::test]
async fn require_post_quantum_accepts_only_suite_4() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let (open, strict) = (context(&ward, false), context(&ward, true));
    let identity = Arc::new(pair(&ward, "ABC-DEF-GH2").await);
    let refused = |outcome: Outcome| match outcome {
        Err(Fault::Refused(refusal)) => refusal,
        other => panic!("{other:?}"),
    };
    let small = [Suite::Wearable, Suite::Ascon];
    assert_eq!(refused(log_in(&strict, &identity, &small, None).await), Refusal::NotPostQuantum);
    // A classical session from before post-quantum was required cannot be resumed either.
    let (_, _, ticket) = log_in(&open, &identity, &small, None).await.unwrap();
    assert_eq!(refused(log_in(&strict, &identity, &small, Some(ticket)).await), Refusal::NotPostQuantum);
    let refusals: Vec<_> = ward.sessions().refusals(9).into_iter().map(|refusal| refusal.reason).collect();
    assert!(refusals.iter().any(|reason| reason.contains("not post-quantum")), "{refusals:?}");
    let all = [Suite::Wearable, Suite::Ascon, Suite::Hybrid];
    let (suite, _, ticket) = log_in(&strict, &identity, &all, None).await.unwrap();
    assert_eq!(suite, Suite::Hybrid);
    assert!(
        log_in(&strict, &identity, &all, Some(ticket)).await.unwrap().1,
        "a post-quantum session can be resumed"
    );
}

#[tokio::test]
async fn superseded_primary_sends_a_refusal_the_client_supports() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let context = context(&ward, false);
    let identity = Arc::new(pair(&ward, "ABC-DEF-GH2").await);
    let (_, _, ticket) = log_in(&context, &identity, &[Suite::Wearable], None).await.unwrap();
    let since = UnixMillis(5);
    let terms = || ClientOptions::of(ClientKind::Wearable, Channel::Plain, ClockFlag::None);
    let knowing = ClientOptions { life: SignedIncarnation::sign(since, &ward.identity().alerts), ..terms() };
    let early = ClientOptions { abilities: Abilities::default(), ..terms() };
    let old_copy = Fault::Refused(Refusal::OldCopy { since });
    for (terms, ticket, fault) in [
        (knowing, None, Fault::DeniedOldCopy { since }),
        (terms(), Some(ticket), old_copy.clone()),
        (terms(), None, old_copy),
        (early, None, Fault::Refused(Refusal::Busy)),
    ] {
        let mut device = Device::dial_on(&context, &identity, terms, ticket).await.unwrap();
        let end = loop {
            if let Event::Closed(fault) = device.next_event().await {
                break fault;
            }
        };
        assert_eq!(end, fault);
        drop(device.wire);
        device.served.await.unwrap();
        assert_eq!(ward.failover().replaced_since(), Some(since));
    }
    let reasons = ward.sessions().refusals(9).into_iter().map(|refusal| refusal.reason);
    assert!(reasons.into_iter().all(|reason| reason.contains("this gateway is an old copy")));
}

/// Pairs a new device with `code`, stopping before its first login.
async fn try_code(context: &Arc<Context>, code: &str, wanted: ClientId) -> Paired {
    try_code_slowly(context, code, wanted, async {}).await
}

/// Like `try_code`, but runs `meanwhile` after the gateway's first response.
async fn try_code_slowly(
    context: &Arc<Context>,
    code: &str,
    wanted: ClientId,
    meanwhile: impl Future<Output = ()>,
) -> Paired {
    let mut meanwhile = Some(meanwhile);
    let kind = wanted.kind();
    let channel = || match kind {
        ClientKind::Patient => Channel::Tls { exporter: [1; 32] },
        ClientKind::Wearable => Channel::Plain,
    };
    let (now, rng) = (context.ward.now(), &mut system_rng());
    let receipts = (kind == ClientKind::Patient).then(|| SigningKey::generate(rng));
    let login = LoginKey::generate(kind, rng).unwrap();
    let candidate = Candidate { kind, wanted: Some(wanted), name: None, login, receipts };
    let mut endpoint = PairingEndpoint::start(candidate, code.parse().unwrap(), channel(), now, rng);
    let place = context.limits.place(kind).await.unwrap();
    let (mut wire, theirs) = tokio::io::duplex(64 * 1024);
    let source = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    tokio::spawn(connection::serve(
        theirs,
        source,
        place,
        kind,
        channel(),
        super::tls::HandshakeInfo::default(),
        Arc::clone(context),
    ));
    loop {
        while let Some(bytes) = endpoint.poll_transmit() {
            wire.write_all(&bytes).await.unwrap();
        }
        if let Some(outcome) = endpoint.poll_outcome() {
            return outcome;
        }
        let mut bytes = [0; 4096];
        let count = wire.read(&mut bytes).await.unwrap();
        if let Some(meanwhile) = meanwhile.take() {
            meanwhile.await;
        }
        endpoint.handle_bytes(&bytes[..count], context.ward.now(), &mut system_rng());
    }
}

#[tokio::test]
async fn slower_device_with_the_same_code_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let context = context(&ward, false);
    open_offer(&ward, "ABC-DEF-GH2", ClientKind::Wearable).await;
    let [first, second] = [1, 2].map(|n| ClientId::Wearable(DeviceId::from_random([n; 16])));
    let pairs_and_logs_in = async {
        let granted = try_code(&context, "ABC-DEF-GH2", first).await.unwrap();
        log_in(&context, &Arc::new(granted.identity), &[Suite::Wearable], None).await.unwrap();
    };
    let refused = try_code_slowly(&context, "ABC-DEF-GH2", second, Box::pin(pairs_and_logs_in)).await.err();
    assert_eq!(refused, Some(Fault::Refused(Refusal::CodeUnknown)));
    assert_eq!(ward.sessions().refusals(1)[0].reason, "pairing code was used by another device");
}

#[tokio::test]
async fn code_used_by_two_devices_pairs_only_the_first() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let context = context(&ward, false);
    let patient = ClientId::Patient("P001".parse().unwrap());
    let [first, second] = [1, 2].map(|n| ClientId::Wearable(DeviceId::from_random([n; 16])));
    for (code, [first, second], refusal) in [
        ("ABC-DEF-GH2", [first, second], Refusal::CodeUnknown),
        // This may be the same patient client after a dropped connection, so it gets "busy" and keeps retrying.
        ("BCD-EFG-HJ3", [patient.clone(), patient], Refusal::Busy),
    ] {
        open_offer(&ward, code, first.kind()).await;
        assert!(try_code(&context, code, first.clone()).await.is_ok());
        for _ in 0..5 {
            let refused = try_code(&context, code, second.clone()).await.err();
            assert_eq!(refused, Some(Fault::Refused(refusal.clone())));
            let is_reported =
                ward.sessions().refusals(1)[0].reason == "pairing code was used by another device";
            assert_eq!(is_reported, first.kind() == ClientKind::Wearable);
        }
        let again = try_code(&context, code, first.clone()).await;
        assert_eq!(again.is_ok(), first.kind() == ClientKind::Wearable);
    }
}

/// A writer that sends each write as a separate channel message.
struct Writes(mpsc::Sender<Vec<u8>>);

impl AsyncWrite for Writes {
    fn poll_write(self: Pin<&mut Self>, _: &mut task::Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Poll::Ready(self.0.try_send(bytes.into()).map(|()| bytes.len()).map_err(io::Error::other))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut task::Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut task::Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

#[tokio::test]
async fn login_response_and_token_are_sent_in_one_write() {
    let folder = tempfile::tempdir().unwrap();
    let ward = ward(folder.path());
    let (context, kind) = (context(&ward, false), ClientKind::Wearable);
    let identity = Arc::new(pair(&ward, "ABC-DEF-GH2").await);
    let ((mut wire, theirs), (writer, mut writes)) = (tokio::io::duplex(4096), mpsc::channel(16));
    let (stream, place) =
        (tokio::io::join(theirs, Writes(writer)), context.limits.place(kind).await.unwrap());
    let (source, agreed) = (SocketAddr::from((Ipv4Addr::LOCALHOST, 1)), super::tls::HandshakeInfo::default());
    tokio::spawn(connection::serve(stream, source, place, kind, Channel::Plain, agreed, context));
    let (terms, rng) = (ClientOptions::of(kind, Channel::Plain, ClockFlag::None), &mut system_rng());
    let pinned = ward.identity().pinned(kind);
    let mut device = ClientEndpoint::connect(identity, pinned, None, terms, ward.now(), rng).unwrap();
    while !device.is_established() {
        while let Some(bytes) = device.poll_transmit() {
            wire.write_all(&bytes).await.unwrap();
        }
        device.handle_bytes(&writes.recv().await.unwrap(), ward.now(), rng);
    }
    assert!(std::iter::from_fn(|| device.poll_event()).any(|event| matches!(event, Event::Ticket { .. })));
}
