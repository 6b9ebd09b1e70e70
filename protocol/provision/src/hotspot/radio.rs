//! The radio: hostapd and wpa_supplicant behind a program of the box's maker, or a stand-in on loopback. Errors are sentences.

use std::{
    io,
    net::{Ipv4Addr, SocketAddrV4},
    num::NonZeroU32,
    path::PathBuf,
    process::Stdio,
    time::Duration,
};

use aws_lc_rs::pbkdf2;
use protocol::pairing::network::NetworkCredentials;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpSocket},
    process::{Child, Command},
    time::timeout,
};
use zeroize::Zeroizing;

/// Longest wait for the maker's program.
const PATIENCE: Duration = Duration::from_secs(60);
/// From a passphrase to WPA2's key (IEEE 802.11, J.4).
const ROUNDS: NonZeroU32 = NonZeroU32::MIN.saturating_add(4_095);
const NOT_FOUND: &str = "The network was not found. Check its name, and that it reaches this place.";
const REFUSED: &str = "The network refused the passphrase. Type it again.";

/// One radio: a hotspot or on a network, never both. Each step may be cut off by the next.
pub(super) trait Radio: Send + Sync {
    /// Whether it lets in only who knows the hotspot's passphrase. If not, the page asks for it.
    const GUARDS: bool;
    fn open(&self, hotspot: &NetworkCredentials) -> impl Future<Output = Result<Place, String>> + Send;
    fn close(&self) -> impl Future<Output = Result<(), String>> + Send;
    fn join(&self, network: &NetworkCredentials) -> impl Future<Output = Result<(), String>> + Send;
    fn leave(&self) -> impl Future<Output = Result<(), String>> + Send;
}

/// Where a hotspot's station reaches the box.
pub(super) struct Place {
    interface: Option<String>,
    address: SocketAddrV4,
}

impl Place {
    fn parse(said: &str) -> Option<Self> {
        let (interface, address) = said.lines().next()?.trim().split_once(' ')?;
        let address = address.parse().ok().filter(|address: &SocketAddrV4| !address.ip().is_unspecified())?;
        Some(Self { interface: Some(interface.into()), address })
    }

    pub(super) fn listen(&self) -> io::Result<TcpListener> {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        // Linux answers for each of its addresses on every interface: the page would be open to the box's cable.
        #[cfg(target_os = "linux")]
        if let Some(interface) = &self.interface {
            socket.bind_device(Some(interface.as_bytes()))?;
        }
        socket.bind(self.address.into())?;
        socket.listen(16)
    }
}

/// SIMULATED: its hotspot is a port on loopback, and it finds every network but `nowhere`.
pub(super) struct Simulated;

impl Radio for Simulated {
    const GUARDS: bool = false;

    async fn open(&self, _: &NetworkCredentials) -> Result<Place, String> {
        Ok(Place { interface: None, address: SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0) })
    }

    async fn close(&self) -> Result<(), String> {
        Ok(())
    }

    async fn join(&self, network: &NetworkCredentials) -> Result<(), String> {
        if network.ssid() == "nowhere" { Err(NOT_FOUND.into()) } else { Ok(()) }
    }

    async fn leave(&self) -> Result<(), String> {
        Ok(())
    }
}

/// The maker's program. Secrets go to its standard input; what it says is never passed on, for it may quote them.
pub(super) struct Program(pub(super) PathBuf);

impl Program {
    async fn run(&self, verb: &str, input: &str, output: Stdio) -> Result<Child, String> {
        let failed = |why: String| format!("The radio failed: {} {verb}: {why}.", self.0.display());
        let ran = async {
            let mut command = Command::new(&self.0);
            command.arg(verb).stdin(Stdio::piped()).stdout(output).stderr(Stdio::null());
            let mut child = command.kill_on_drop(true).spawn()?;
            if let Some(mut stdin) = child.stdin.take() {
                // If it ends without reading, its exit code says why.
                stdin.write_all(input.as_bytes()).await.ok();
            }
            io::Result::Ok((child.wait().await?, child))
        };
        let ran = timeout(PATIENCE, ran).await.map_err(|_| failed("no answer in a minute".into()))?;
        let (status, child) = ran.map_err(|why| failed(why.to_string()))?;
        match (verb, status.code()) {
            (_, Some(0)) => Ok(child),
            ("join", Some(10)) => Err(NOT_FOUND.into()),
            ("join", Some(11)) => Err(REFUSED.into()),
            _ => Err(failed(status.to_string())),
        }
    }
}

impl Radio for Program {
    const GUARDS: bool = true;

    async fn open(&self, hotspot: &NetworkCredentials) -> Result<Place, String> {
        let mut said = Vec::with_capacity(128);
        if let Some(mut output) = self.run("open", &hostapd(hotspot), Stdio::piped()).await?.stdout.take() {
            // Not to its end: a daemon that it started may hold the pipe.
            timeout(PATIENCE, output.read_buf(&mut said)).await.ok();
        }
        Place::parse(&String::from_utf8_lossy(&said)).ok_or_else(|| {
            format!(
                "The radio failed: {} open must print a line such as: wlan0 192.168.4.1:80",
                self.0.display()
            )
        })
    }

    async fn close(&self) -> Result<(), String> {
        self.run("close", "", Stdio::null()).await.map(drop)
    }

    async fn join(&self, network: &NetworkCredentials) -> Result<(), String> {
        self.run("join", &wpa_supplicant(network), Stdio::null()).await.map(drop)
    }

    async fn leave(&self) -> Result<(), String> {
        self.run("leave", "", Stdio::null()).await.map(drop)
    }
}

/// What hostapd needs beside interface and channel.
fn hostapd(hotspot: &NetworkCredentials) -> Zeroizing<String> {
    let (name, key) = (hex::encode(hotspot.ssid()), key(hotspot));
    format!("ssid2={name}\nwpa=2\nwpa_key_mgmt=WPA-PSK\nrsn_pairwise=CCMP\nwpa_psk={}\nmax_num_sta=1\n", *key)
        .into()
}

/// A network for wpa_supplicant. What people typed is in hexadecimal, where no quote or brace means anything.
fn wpa_supplicant(network: &NetworkCredentials) -> Zeroizing<String> {
    let typed = network.expose();
    let password = Zeroizing::new(hex::encode(typed));
    // A pairing may bring more kinds than the page takes: an open network, WPA2's key itself, a long password of WPA3.
    let access = Zeroizing::new(match typed.len() {
        0 => "key_mgmt=NONE".into(),
        1..=63 => {
            format!("key_mgmt=WPA-PSK SAE\nieee80211w=1\npsk={}\nsae_password={}", *key(network), *password)
        }
        64 if typed.bytes().all(|byte| byte.is_ascii_hexdigit()) => format!("key_mgmt=WPA-PSK\npsk={typed}"),
        _ => format!("key_mgmt=SAE\nieee80211w=2\nsae_password={}", *password),
    });
    format!("network={{\nssid={}\nscan_ssid=1\n{}\n}}\n", hex::encode(network.ssid()), *access).into()
}

fn key(network: &NetworkCredentials) -> Zeroizing<String> {
    let (name, passphrase) = (network.ssid().as_bytes(), network.expose().as_bytes());
    let mut key = Zeroizing::new([0; 32]);
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA1, ROUNDS, name, passphrase, key.as_mut_slice());
    hex::encode(key.as_slice()).into()
}
