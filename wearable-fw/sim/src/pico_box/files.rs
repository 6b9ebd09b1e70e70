//! The simulated legacy device's files, with the same names and formats as on real hardware. Errors never quote their
//! content, which is secret.

use std::{fmt::Display, io::ErrorKind, path::Path};

use host::{
    entropy::system_rng,
    exit::{Exit, ExitError},
    file,
};
use pico::Key;
use protocol::id::WearableName;
use rand_core::Rng as _;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::{PicoBox, form::Conf};

pub(super) const CONF: &str = "conf_file.txt";
/// Key file for the setup page. The device is a server in Configuration mode and a client in Working mode, hence the
/// file names.
pub(super) const PAGE_KEYS: &str = "PKEYS_SERVER_MOD.txt";
const RECORD_KEYS: &str = "PKEYS_CLIENT_MOD.txt";
/// File with this device's entry for `DEVICES_KEYS.txt`. It has a different name to avoid overwriting the user's own
/// file.
const FOR_GATEWAY: &str = "for-gateway.txt";
/// Maximum file size in bytes.
const MAX_FILE_BYTES: usize = 4_096;
/// Alphabet for new keys, without look-alikes because keys are typed on a phone. Sixteen characters give 93 bits.
const LETTERS: &[u8] = b"ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz23456789";

/// Looks up the key of device `name` in a `DEVICES_KEYS.txt` file.
pub(super) fn listed_key(path: &Path, name: &WearableName) -> Result<Key, ExitError> {
    let wrong = |why: &dyn Display| ExitError::new(Exit::Usage, format!("--keys {}: {why}", path.display()));
    let text = Zeroizing::new(file::read_text(path, pico::key::MAX_FILE).map_err(|why| wrong(&why))?);
    let mut keys = pico::key::parse_file(&text).map_err(|why| wrong(&why))?;
    keys.remove(name).ok_or_else(|| {
        wrong(&format!("no line has the id {name}; set --name to a device id from the key file"))
    })
}

impl PicoBox {
    /// Loads the key that encrypts the device's records, and exports it to a file for the gateway.
    pub(super) fn own_key(&self) -> Result<Key, ExitError> {
        let key = self.key(RECORD_KEYS)?;
        let [secret, iv] = [key.expose().0, key.iv()].map(|bytes| String::from_utf8_lossy(bytes));
        let line = json!({"id": self.config.name.as_str(), "key": secret, "iv": iv});
        self.folder.write(FOR_GATEWAY, format!("{line}\n").as_bytes())?;
        let file = self.path_of(FOR_GATEWAY);
        let advice = format!("Import this device's key with: gateway legacy import {file}");
        self.emit(json!({"event": "key_for_gateway", "file": file}), &advice);
        self.state.send_modify(|state| state.advice = Some(advice));
        Ok(key)
    }

    /// Reads the key and IV from a file, generating the file if it is missing.
    pub(super) fn key(&self, name: &str) -> Result<Key, ExitError> {
        let fields = if let Some(text) = self.read(name)? {
            serde_json::from_str(&text).unwrap_or_default()
        } else {
            let (fields, file) = (json!({"key": random_word(), "iv": random_word()}), self.path_of(name));
            self.folder.write(name, format!("{fields}\n").as_bytes())?;
            self.emit(json!({"event": "keys_made", "file": file}), &format!("New random keys are in {file}"));
            fields
        };
        let field = |name| fields.get(name).and_then(Value::as_str).unwrap_or_default();
        Key::of_text(field("key"), field("iv")).ok_or_else(|| {
            self.file_error(name, r#"expected {"key":"16 characters", "iv":"16 characters"}; fix the file, or remove it to get new keys"#)
        })
    }

    pub(super) fn conf(&self) -> Result<Conf, ExitError> {
        let wrong = |why: &dyn Display| {
            self.file_error(
                CONF,
                &format!("{why} Save a configuration on the setup page (--slide configuration)"),
            )
        };
        let text =
            self.read(CONF)?.ok_or_else(|| wrong(&"The file is missing, and no --gateway was given."))?;
        Conf::parse(text.as_bytes()).map_err(|why| wrong(&why))
    }

    pub(super) fn path_of(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    /// Reads a file without checking its permissions: it may be copied from a real device, and the directory is
    /// private.
    fn read(&self, name: &str) -> Result<Option<Zeroizing<String>>, ExitError> {
        match file::read_text(&self.folder.path().join(name), MAX_FILE_BYTES) {
            Ok(text) => Ok(Some(text.into())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(self.file_error(name, &error.to_string())),
        }
    }

    fn file_error(&self, name: &str, why: &str) -> ExitError {
        ExitError::new(Exit::Configuration, format!("{}: {why}", self.path_of(name)))
    }
}

/// Generates 16 cryptographically random characters.
pub(super) fn random_word() -> String {
    let drawn = std::iter::repeat_with(|| LETTERS.get(system_rng().next_u32() as usize % 64));
    drawn.flatten().copied().map(char::from).take(16).collect()
}
