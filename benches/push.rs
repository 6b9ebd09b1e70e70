//! Times an emergency for 10,000 sleeping phones, until a mock push service on loopback has every message. The
//! reference is a bare client that posts as many messages of that size, without encryption, over as many connections.
//!
//! ```text
//! cargo bench -p benches --bench push              10,000 phones
//! cargo bench -p benches --bench push -- --test    smoke test
//! ```

#![expect(clippy::print_stdout, clippy::unwrap_used, reason = "this program prints its results, or panics")]

use std::{net::SocketAddr, path::Path, time::Duration};

use aws_lc_rs::agreement::{ECDH_P256, PrivateKey};
use benches::{history_cost::enrol, markdown::aligned, table};
use crypto::identity::SigningKey;
use gateway::{
    app::{DATABASE, Gateway},
    config::{Config, ConfigFile},
    keyfile,
};
use gateway_model::{actor::Actor, view::AlertKind};
use gateway_store::{Store, phones::Notifications};
use gateway_ward::alerts::AlertRequest;
use host::{Clock, datadir::DataDir, entropy::system_rng};
use protocol::{
    credential::{ClientKind, LoginKey, PinnedClient},
    id::{ClientId, PatientId},
    portal::Subscription,
};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
    sync::watch,
};

const CONNECTIONS: usize = 48;
const MESSAGE_BYTES: usize = 2_903;
const CREATED: &[u8] = b"HTTP/1.1 201 Created\r\ncontent-length: 0\r\n\r\n";

/// Accepts messages and counts them.
async fn serve(listener: TcpListener, count: watch::Sender<usize>) {
    while let Ok((stream, _)) = listener.accept().await {
        let (mut stream, count, mut line) = (BufReader::new(stream), count.clone(), String::new());
        tokio::spawn(async move {
            while stream.read_line(&mut line).await.is_ok_and(|length| length > 0) {
                if std::mem::take(&mut line) == "\r\n" {
                    stream.read_exact(&mut [0; MESSAGE_BYTES]).await.unwrap();
                    stream.write_all(CREATED).await.unwrap();
                    count.send_modify(|count| *count += 1);
                }
            }
        });
    }
}

async fn post_bare(service: SocketAddr, messages: usize) {
    let mut stream = TcpStream::connect(service).await.unwrap();
    let request = [b"POST / HTTP/1.1\r\n\r\n".as_slice(), &[0; MESSAGE_BYTES]].concat();
    for _ in 0..messages {
        stream.write_all(&request).await.unwrap();
        stream.read_exact(&mut [0; CREATED.len()]).await.unwrap();
    }
}

/// Pairs subscribed phones. They share one subscription key, which saves the gateway no work.
async fn pair(home: &Path, phones: usize, service: SocketAddr) {
    let key = keyfile::obtain(&DataDir::open(home).unwrap()).unwrap().key;
    let store = Store::open(&home.join(DATABASE), &key, &"D001".parse().unwrap()).unwrap();
    let public_key =
        PrivateKey::generate(&ECDH_P256).unwrap().compute_public_key().unwrap().as_ref().to_vec();
    let write = store.write(move |ledger| {
        for number in 0..phones {
            let patient: PatientId = format!("P{number:05}").parse().unwrap();
            let login = LoginKey::generate(ClientKind::Patient, &mut system_rng()).unwrap().verifying_key();
            let receipts = Some(SigningKey::generate(&mut system_rng()).verifying_key());
            let client = PinnedClient { id: ClientId::Patient(patient.clone()), login, receipts };
            enrol(ledger, &client, &patient)?;
            let endpoint = format!("http://{service}/{number}");
            let subscription = Some(Subscription { endpoint, public_key: public_key.clone(), auth: [1; 16] });
            let settings = Notifications {
                subscription,
                proved: Some(Clock::start().now().wall),
                ..Notifications::default()
            };
            ledger.save_phone(&patient, client.login.key_id(), &settings)?;
        }
        ledger.execute("UPDATE bindings SET is_phone = 1", [])
    });
    write.await.unwrap();
    store.close().await;
}

#[tokio::main]
async fn main() {
    let is_smoke = std::env::args().any(|argument| argument == "--test");
    let (phones, clock) = (if is_smoke { CONNECTIONS } else { 10_000 }, Clock::start());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (service, (counter, mut count)) = (listener.local_addr().unwrap(), watch::channel(0));
    tokio::spawn(serve(listener, counter));

    let folder = tempfile::tempdir_in(table::target()).unwrap();
    let (home, file) = (folder.path().join("gateway-D001"), folder.path().join("gateway.toml"));
    pair(&home, phones, service).await;
    std::fs::write(&file, format!("[portal]\nlisten = '127.0.0.1:0'\npush_services = ['http://{service}']"))
        .unwrap();
    let mut config = Config::new("D001".parse().unwrap(), home);
    config.listen.set_port(0);
    config.wearable_listen.set_port(0);
    let gateway =
        Gateway::start_with(&config, ConfigFile::read_with_extra(&file).unwrap().1, clock).await.unwrap();

    let began = clock.elapsed();
    for connection in 0..CONNECTIONS {
        tokio::spawn(post_bare(service, (connection..phones).step_by(CONNECTIONS).count()));
    }
    count.wait_for(|count| *count >= phones).await.map(drop).unwrap();
    let bare = clock.elapsed().saturating_sub(began);

    let (text, by, began) = ("Use the west stairs".into(), Actor::program("the benchmark"), clock.elapsed());
    let expires_in = Duration::from_secs(3_600);
    let request = AlertRequest { text, kind: AlertKind::Emergency, to: None, expires_in, cancels: None, by };
    gateway.ward().broadcasts().raise_alert(request).await.unwrap();
    count.wait_for(|count| *count >= 2 * phones).await.map(drop).unwrap();
    let took = clock.elapsed().saturating_sub(began);
    gateway.stop().await;

    let ratio = took.div_duration_f64(bare);
    let result = format!(
        "| phones | last message | bare client | ratio |\n|---:|---:|---:|---:|\n| {phones} | {took:.2?} | {bare:.2?} | {ratio:.1} |\n"
    );
    print!("{}", aligned(&result));
}
