//! A legacy device's configuration, and the old and new encrypted web forms that submit it. Does no I/O.
//!
//! The new form is a random 12-byte IV followed by the `conf_file.txt` JSON, encrypted with AES-256-GCM. The key is
//! derived from the device's key and IV with HKDF-SHA-256, salted with a single-use challenge. `page.js` does the
//! encryption.

use std::{
    fmt,
    net::{IpAddr, SocketAddr},
    num::NonZeroU16,
};

use aws_lc_rs::{
    aead::{AES_256_GCM, Aad, LessSafeKey, Nonce},
    hkdf::{HKDF_SHA256, Salt},
};
use pico::Key;
use protocol::pairing::network::{MAX_PASSPHRASE, MAX_SSID};
use serde_json::Value;
use thiserror::Error;
use zeroize::Zeroizing;

/// Field names in `conf_file.txt`. `OLD_NAMES` has their equivalents in the old form.
const NAMES: [&str; 4] = ["Server_ip", "Server_port", "Wifi_name", "Wifi_password"];
const OLD_NAMES: [&str; 4] = ["server_ip", "server_port", "wifi_name", "wifi_pass"];
const PURPOSE: &[u8] = b"vitalward pico form 1";

/// Why a form or configuration file was rejected. Messages quote no values, because the response is unencrypted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum BadForm {
    #[error(
        "The keys are wrong, or the form is outdated or was altered in transit. Check both keys, or reload the page."
    )]
    Keys,
    #[error("The configuration needs Server_ip, Server_port, Wifi_name and Wifi_password, each as a string.")]
    Fields,
    #[error("The server must be an IP address such as 192.168.1.20, or a host name.")]
    Server,
    #[error("The port must be a number from 1 to 65535.")]
    Port,
    #[error("The network name must be 1 to 32 bytes, on one line.")]
    Network,
    #[error("The network password must be at most 128 bytes, on one line.")]
    Password,
}

/// A legacy device's server address and Wi-Fi credentials.
#[derive(Clone, PartialEq, Eq)]
pub struct Conf {
    server: String,
    port: NonZeroU16,
    network: String,
    password: Zeroizing<String>,
}

impl fmt::Debug for Conf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Conf({}, {:?}, password hidden)", self.address(), self.network)
    }
}

impl Conf {
    fn new(server: &str, port: &str, network: &str, password: &str) -> Result<Self, BadForm> {
        let is_line = |text: &str, most| text.len() <= most && !text.contains(char::is_control);
        let checked = |text: &str, is_good: bool, why| is_good.then(|| text.to_owned()).ok_or(why);
        Ok(Self {
            server: checked(server.trim(), is_host(server.trim()), BadForm::Server)?,
            port: port.trim().parse().map_err(|_| BadForm::Port)?,
            network: checked(network, !network.is_empty() && is_line(network, MAX_SSID), BadForm::Network)?,
            // No minimum length, because legacy devices ship with a password shorter than any Wi-Fi network allows.
            password: checked(password, is_line(password, MAX_PASSPHRASE), BadForm::Password)?.into(),
        })
    }

    /// Parses a `conf_file.txt`.
    ///
    /// # Errors
    /// Returns the first validation error.
    pub fn parse(json: &[u8]) -> Result<Self, BadForm> {
        let fields: Value = serde_json::from_slice(json).unwrap_or_default();
        let [server, port, network, password] =
            NAMES.map(|name| fields.get(name).and_then(Value::as_str).ok_or(BadForm::Fields));
        Self::new(server?, port?, network?, password?)
    }

    /// Decrypts and parses a form from the page that was served with `challenge`.
    ///
    /// # Errors
    /// [`BadForm::Keys`], or those of [`Self::parse`].
    pub fn of_form(form: &[u8], keys: &Key, challenge: &str) -> Result<Self, BadForm> {
        let (iv, sealed) = form.split_first_chunk().ok_or(BadForm::Keys)?;
        let both = Zeroizing::new([*keys.expose().0, *keys.iv()].concat());
        let secret = Salt::new(HKDF_SHA256, challenge.as_bytes()).extract(&both);
        let key =
            LessSafeKey::new(secret.expand(&[PURPOSE], &AES_256_GCM).map_err(|_| BadForm::Keys)?.into());
        let mut bytes = Zeroizing::new(sealed.to_vec());
        let json = key.open_in_place(Nonce::assume_unique_for_key(*iv), Aad::empty(), &mut bytes);
        Self::parse(json.map_err(|_| BadForm::Keys)?)
    }

    /// Decrypts the old page's query string, which is unauthenticated. Each value is left-padded with `#` to one
    /// AES-128-CBC block.
    ///
    /// # Errors
    /// [`BadForm::Keys`] if a value does not decrypt to text, or a validation error.
    pub fn of_old_form(query: &str, keys: &Key) -> Result<Self, BadForm> {
        let value = |name: &str| {
            let digits = query.split('&').find_map(|field| field.strip_prefix(name)?.strip_prefix('='))?;
            let block = pico::stream::first_block(digits.as_bytes().try_into().ok()?)?;
            let plain = Zeroizing::new(keys.decrypt(&block, keys.iv()));
            Some(Zeroizing::new(str::from_utf8(&*plain).ok()?.trim_start_matches('#').to_owned()))
        };
        let [server, port, network, password] = OLD_NAMES.map(|name| value(name).ok_or(BadForm::Keys));
        Self::new(&server?, &port?, &network?, &password?)
    }

    /// Serialises the configuration in the `conf_file.txt` format.
    #[must_use]
    pub fn json(&self) -> Zeroizing<String> {
        let values: [&str; 4] = [&self.server, &self.port.to_string(), &self.network, &self.password];
        format!("{:#}\n", NAMES.into_iter().zip(values).collect::<Value>()).into()
    }

    pub(super) fn address(&self) -> String {
        let Self { server, port, .. } = self;
        server
            .parse()
            .map_or_else(|_| format!("{server}:{port}"), |ip| SocketAddr::new(ip, port.get()).to_string())
    }

    pub(super) fn network(&self) -> &str {
        &self.network
    }
}

fn is_host(text: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
    };
    // A host whose last label is numeric is a mistyped IP address, not a name.
    let is_name = text.rsplit('.').next().is_some_and(|last| last.contains(char::is_alphabetic));
    text.parse::<IpAddr>().is_ok() || is_name && text.len() <= 253 && text.split('.').all(is_label)
}

#[cfg(test)]
mod tests {
    use super::*;

    // Both test vectors were generated with PyCryptodome.
    const OLD: &str = "server_ip=b1ee03ce6caf33cea3a85e91ad7691ac&\
        server_port=d2f3821de2b36474d8c6e00fa3a89914&\
        wifi_name=679fe67d392fca1b15adfa72a53bd11c&\
        wifi_pass=98079089079ecc0fb56a33030777fb74";
    const NEW: &str = "000102030405060708090a0b094f4ae3ea318bfc3e08363f20b1d7cf8268cca06df52533571dfa6a569583cafc53\
        89161b6fb331120625ce481075d4b5f9f8083dfa95313de2d97761bd3dfab45f1bddec8df8177c09775f137329f6\
        4f2afd405a7fc46f3c61549f9d327d20901d14e1f3bb45ceebc347a109dd26ffb31a122b58f77bb753c28e";

    fn keys([secret, iv]: [&str; 2]) -> Key {
        Key::of_text(&secret.repeat(16), &iv.repeat(16)).unwrap()
    }

    #[test]
    fn both_forms_require_the_correct_key_and_iv() {
        let (new, right) = (hex::decode(NEW).unwrap(), keys(["A", "B"]));
        let conf = Conf::new("192.0.2.7", "9999", "sixteen letters!", "12#4").unwrap();
        assert_eq!(Conf::of_old_form(OLD, &right).unwrap(), conf);
        assert_eq!(Conf::of_form(&new, &right, "challenge").unwrap(), conf);
        assert_eq!(Conf::parse(conf.json().as_bytes()).unwrap(), conf);
        assert!(!format!("{conf:?}").contains("12#4"));
        for wrong in [["C", "B"], ["A", "C"]].map(keys) {
            assert!(Conf::of_old_form(OLD, &wrong).is_err());
            assert_eq!(Conf::of_form(&new, &wrong, "challenge"), Err(BadForm::Keys));
        }
        assert!((0..OLD.len()).all(|cut| Conf::of_old_form(&OLD[..cut], &right).is_err()));
        assert!((0..new.len()).all(|cut| Conf::of_form(&new[..cut], &right, "challenge").is_err()));
    }

    #[test]
    fn each_invalid_field_has_its_own_error() {
        for server in ["", "192.168.1.256", "192.168.1", "a b", "host:9998", "a..b"] {
            assert_eq!(Conf::new(server, "1", "n", ""), Err(BadForm::Server), "{server}");
        }
        for port in ["", "0", "65536", "x"] {
            assert_eq!(Conf::new("host", port, "n", ""), Err(BadForm::Port), "{port}");
        }
        assert_eq!(Conf::new("host", "1", &"ü".repeat(17), ""), Err(BadForm::Network));
        assert_eq!(Conf::new("host", "1", "n", "a\nb"), Err(BadForm::Password));
        assert_eq!(Conf::new(" ::1 ", "7", "n", "").unwrap().address(), "[::1]:7");
    }
}
