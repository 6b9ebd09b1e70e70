//! Wi-Fi radio backends: the manufacturer's program, which drives `hostapd` and `wpa_supplicant`, and a simulation on
//! loopback. Errors are user-facing messages.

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

/// Timeout for the manufacturer's radio control program.
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(60);
/// PBKDF2 iterations that derive a WPA2 key from a passphrase (IEEE 802.11, J.4).
const ROUNDS: NonZeroU32 = NonZeroU32::MIN.saturating_add(4_095);
const NOT_FOUND: &str = "The network was not found. Check its name, and that it is in range.";
const REFUSED: &str = "The network refused the passphrase. Type it again.";

/// A Wi-Fi radio that is either a hotspot or a client, never both. Any operation may be cancelled to start the next.
pub(super) trait Radio: Send + Sync {
    /// Whether the radio itself checks the hotspot's passphrase. Otherwise the setup page asks for it.
    const GUARDS: bool;
    fn open(
        &self,
        hotspot: &NetworkCredentials,
    ) -> impl Future<Output = Result<ListenAddress, String>> + Send;
    fn close(&self) -> impl Future<Output = Result<(), String>> + Send;
    fn join(&self, network: &NetworkCredentials) -> impl Future<Output = Result<(), String>> + Send;
    fn leave(&self) -> impl Future<Output = Result<(), String>> + Send;
}

/// The interface and address on which hotspot clients reach the device.
pub(super) struct ListenAddress {
    interface: Option<String>,
    address: SocketAddrV4,
}

impl ListenAddress {
    fn parse(output: &str) -> Option<Self> {
        let (interface, address) = output.lines().next()?.trim().split_once(' ')?;
        let address = address.parse().ok().filter(|address: &SocketAddrV4| !address.ip().is_unspecified())?;
        Some(Self { interface: Some(interface.into()), address })
    }

    pub(super) fn listen(&self) -> io::Result<TcpListener> {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        // Bind to the hotspot's interface. Linux accepts any local address on any interface, which would expose the
        // page on the wired network.
        if let Some(interface) = &self.interface {
            socket.bind_device(Some(interface.as_bytes()))?;
        }
        socket.bind(self.address.into())?;
        socket.listen(16)
    }
}

/// A SIMULATED radio. Its hotspot is a loopback port, and joining succeeds for every SSID except `nowhere`.
pub(super) struct Simulated;

impl Radio for Simulated {
    const GUARDS: bool = false;

    async fn open(&self, _: &NetworkCredentials) -> Result<ListenAddress, String> {
        Ok(ListenAddress { interface: None, address: SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0) })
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

/// The manufacturer's radio control program. Secrets are passed on standard input. Its output is never shown, because
/// it may contain them.
pub(super) struct RadioProgram(pub(super) PathBuf);

impl RadioProgram {
    async fn run(&self, subcommand: &str, input: &str, output: Stdio) -> Result<Child, String> {
        let failed = |why: String| format!("The radio failed: {} {subcommand}: {why}.", self.0.display());
        let ran = async {
            let mut command = Command::new(&self.0);
            command.arg(subcommand).stdin(Stdio::piped()).stdout(output).stderr(Stdio::null());
            let mut child = command.kill_on_drop(true).spawn()?;
            if let Some(mut stdin) = child.stdin.take() {
                // Ignore write errors: if the program exits early, its exit status gives the reason.
                stdin.write_all(input.as_bytes()).await.ok();
            }
            io::Result::Ok((child.wait().await?, child))
        };
        let ran =
            timeout(PROGRAM_TIMEOUT, ran).await.map_err(|_| failed("no answer within a minute".into()))?;
        let (status, child) = ran.map_err(|why| failed(why.to_string()))?;
        match (subcommand, status.code()) {
            (_, Some(0)) => Ok(child),
            ("join", Some(10)) => Err(NOT_FOUND.into()),
            ("join", Some(11)) => Err(REFUSED.into()),
            _ => Err(failed(status.to_string())),
        }
    }
}

impl Radio for RadioProgram {
    const GUARDS: bool = true;

    async fn open(&self, hotspot: &NetworkCredentials) -> Result<ListenAddress, String> {
        let mut received = Vec::with_capacity(128);
        if let Some(mut output) = self.run("open", &hostapd(hotspot), Stdio::piped()).await?.stdout.take() {
            // Read once instead of to end of file, because a daemon started by the program may keep the pipe open.
            timeout(PROGRAM_TIMEOUT, output.read_buf(&mut received)).await.ok();
        }
        ListenAddress::parse(&String::from_utf8_lossy(&received)).ok_or_else(|| {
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

/// Builds the hostapd configuration, apart from the interface and channel.
fn hostapd(hotspot: &NetworkCredentials) -> Zeroizing<String> {
    let (name, key) = (hex::encode(hotspot.ssid()), key(hotspot));
    format!("ssid2={name}\nwpa=2\nwpa_key_mgmt=WPA-PSK\nrsn_pairwise=CCMP\nwpa_psk={}\nmax_num_sta=1\n", *key)
        .into()
}

/// Builds a `wpa_supplicant` network block. User input is hex-encoded to prevent injection through quotes or braces.
fn wpa_supplicant(network: &NetworkCredentials) -> Zeroizing<String> {
    let typed = network.expose();
    let password = Zeroizing::new(hex::encode(typed));
    // Unlike the setup page, pairing can also supply an open network, a raw WPA2 key or a long WPA3 password.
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
