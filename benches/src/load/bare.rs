//! The baseline ("bare") server: tokio, rustls and SQLCipher configured as in the gateway, without application logic.
//! Its TLS port echoes a client's first byte, then relays further data to all clients. Its plain port inserts each
//! frame into a database and acknowledges it after the commit.

use std::{io, path::Path, sync::Arc, thread};

use protocol::{
    frame::{self, FrameReader, MAX_BODY},
    opcode::Opcode,
};
use rustls::{
    ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    version::TLS13,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    runtime::Runtime,
    sync::{broadcast, mpsc, oneshot},
};
use tokio_rustls::TlsAcceptor;

/// Maximum rows per commit, the same as in the gateway.
const GROUP: usize = 256;

type Row = (Vec<u8>, oneshot::Sender<()>);

/// Runs the baseline server with the certificate in `folder` until it is killed. It first prints its TLS and plain
/// addresses.
#[expect(clippy::print_stdout, reason = "the parent process reads the listening addresses from stdout")]
pub fn serve(folder: &Path) {
    let certificate = CertificateDer::from_pem_file(folder.join("cert.pem")).unwrap();
    let key = PrivateKeyDer::from_pem_file(folder.join("key.pem")).unwrap();
    let config = ServerConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into());
    let config = config.with_protocol_versions(&[&TLS13]).unwrap().with_no_client_auth();
    let mut config = config.with_single_cert(vec![certificate], key).unwrap();
    config.send_tls13_tickets = 0;
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let (all, rows) = (broadcast::Sender::new(64), store(folder));
    let runtime = Runtime::new().unwrap();
    let [tls, plain] = [(); 2].map(|()| runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap());
    println!("{} {}", tls.local_addr().unwrap(), plain.local_addr().unwrap());
    let accepting = runtime.spawn(async move {
        loop {
            tokio::select! {
                Ok((stream, _)) = tls.accept() => tokio::spawn(relay(stream, acceptor.clone(), all.clone())),
                Ok((stream, _)) = plain.accept() => tokio::spawn(insert(stream, rows.clone())),
            };
        }
    });
    runtime.block_on(accepting).unwrap();
}

async fn relay(stream: TcpStream, tls: TlsAcceptor, all: broadcast::Sender<Arc<[u8]>>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let mut stream = Box::pin(tls.accept(stream)).await?;
    let (mut others, mut buffer) = (all.subscribe(), [0; 512]);
    let hello = stream.read_u8().await?;
    stream.write_u8(hello).await?;
    loop {
        stream.flush().await?;
        tokio::select! {
            Ok(message) = others.recv() => stream.write_all(&message).await?,
            count = stream.read(&mut buffer) => match count? {
                0 => return Ok(()),
                count => drop(all.send(buffer[..count].into())),
            },
        }
    }
}

async fn insert(mut stream: TcpStream, rows: mpsc::Sender<Row>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let (mut frames, mut buffer) = (FrameReader::new(MAX_BODY), [0; 512]);
    while let count @ 1.. = stream.read(&mut buffer).await? {
        frames.push(&buffer[..count]);
        while let Some(frame) = frames.next_frame().unwrap() {
            let (done, stored) = oneshot::channel();
            rows.send((frame.body, done)).await.unwrap();
            stored.await.unwrap();
            stream.write_all(&frame::encode(Opcode::VitalsAck, &[])).await?;
        }
    }
    Ok(())
}

/// Spawns a writer thread that commits the queued rows in batches.
fn store(folder: &Path) -> mpsc::Sender<Row> {
    let mut db = rusqlite::Connection::open(folder.join("bare.db")).unwrap();
    let table =
        "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; CREATE TABLE IF NOT EXISTS rows (body BLOB)";
    db.execute_batch(&format!("PRAGMA key = \"x'{}'\"; {table}", "07".repeat(32))).unwrap();
    let (rows, mut waiting) = mpsc::channel::<Row>(4 * GROUP);
    thread::spawn(move || {
        let mut group = Vec::new();
        while waiting.blocking_recv_many(&mut group, GROUP) > 0 {
            let commit = db.transaction().unwrap();
            for (body, _) in &group {
                commit.prepare_cached("INSERT INTO rows VALUES (?1)").unwrap().execute([body]).unwrap();
            }
            commit.commit().unwrap();
            for (_, done) in group.drain(..) {
                done.send(()).ok();
            }
        }
    });
    rows
}
