//! Stores a device's Wi-Fi credentials: the permanent hotspot credentials printed on its label, and the network entered
//! by the user.

use std::{
    fs,
    io::ErrorKind,
    path::{Path, PathBuf},
};

use host::{
    datadir::DataDir,
    exit::{Exit, ExitError},
    file,
};
use protocol::pairing::network::NetworkCredentials;
use rand_core::CryptoRng;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use zeroize::Zeroizing;

use crate::seal::{self, MachineKey};

/// Name of the file that holds the hotspot credentials. It is not encrypted, because the factory writes it on another
/// machine and prints its content on the device's label.
const LABEL: &str = "label";
const NETWORK: &str = "network";
/// Passphrase alphabet, without look-alikes or characters that need escaping in a QR code or in hostapd's
/// configuration.
const LETTERS: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";

/// A Wi-Fi network entered on the setup page.
#[derive(Serialize, Deserialize)]
pub(super) struct EnteredNetwork {
    pub(super) network: NetworkCredentials,
    /// The network received through pairing that this entry overrides, if any.
    pub(super) instead_of: Option<NetworkCredentials>,
}

/// The `hotspot` subdirectory of a data directory.
#[derive(Debug, Clone)]
pub struct HotspotDir(PathBuf);

impl HotspotDir {
    /// Returns the hotspot directory in `data_dir`. It is created on the first write.
    #[must_use]
    pub fn within(data_dir: &Path) -> Self {
        Self(data_dir.join("hotspot"))
    }

    /// Returns the directory's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Reads the hotspot's SSID and passphrase.
    ///
    /// # Errors
    /// Fails if the label file is missing or damaged.
    pub fn label(&self) -> Result<NetworkCredentials, ExitError> {
        let none = "this device has no hotspot passphrase (its label file is missing); create devices with `wearable factory` to get one";
        self.read(LABEL)?.ok_or_else(|| configuration_error(&none))
    }

    /// Whether the label file exists, even if it is damaged.
    #[must_use]
    pub fn has_label(&self) -> bool {
        self.0.join(LABEL).exists()
    }

    /// Generates and stores the hotspot's SSID and passphrase. The passphrase has 80 bits, because a captured WPA2
    /// handshake allows unlimited offline guessing.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn make_label(&self, rng: &mut impl CryptoRng) -> Result<NetworkCredentials, ExitError> {
        let mut group = || -> String {
            let letter = |byte: u8| LETTERS.get(usize::from(byte) % LETTERS.len()).copied().map(char::from);
            rng.next_u32().to_le_bytes().into_iter().filter_map(letter).collect()
        };
        let name = format!("Vitalward-{}", group());
        let passphrase = Zeroizing::new([group(), group(), group(), group()]).join("-");
        let label =
            NetworkCredentials::new(name, passphrase.into()).map_err(|why| configuration_error(&why))?;
        DataDir::open(&self.0)?.write(LABEL, &encoded(&label)?)?;
        Ok(label)
    }

    pub(super) fn load_network(&self) -> Result<Option<EnteredNetwork>, ExitError> {
        self.read(NETWORK)
    }

    pub(super) fn save_network(&self, typed: &EnteredNetwork) -> Result<(), ExitError> {
        let plain = encoded(typed)?;
        let sealed =
            MachineKey::own().and_then(|key| key.seal(&plain)).map_err(|why| configuration_error(&why))?;
        Ok(DataDir::open(&self.0)?.write(NETWORK, &sealed)?)
    }

    /// Deletes the Wi-Fi network that the user entered.
    ///
    /// # Errors
    /// Fails if the file cannot be removed.
    pub fn forget(&self) -> Result<(), ExitError> {
        match fs::remove_file(self.0.join(NETWORK)).and_then(|()| fs::File::open(&self.0)?.sync_all()) {
            Err(why) if why.kind() != ErrorKind::NotFound => Err(configuration_error(&why)),
            _ => Ok(()),
        }
    }

    fn read<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, ExitError> {
        let path = self.0.join(name);
        let bytes = match file::read(&path, 4_096) {
            Err(why) if why.kind() == ErrorKind::NotFound => return Ok(None),
            read => {
                read.map_err(|why| configuration_error(&format!("cannot read {}: {why}", path.display())))?
            }
        };
        let value = seal::open(bytes).ok().and_then(|bytes| postcard::from_bytes(&bytes).ok());
        let damaged =
            || configuration_error(&format!("{} is damaged or belongs to another machine", path.display()));
        value.map(Some).ok_or_else(damaged)
    }
}

fn encoded(value: &impl Serialize) -> Result<Zeroizing<Vec<u8>>, ExitError> {
    postcard::to_allocvec(value).map(Zeroizing::new).map_err(|why| configuration_error(&why))
}

fn configuration_error(why: &impl ToString) -> ExitError {
    ExitError::new(Exit::Configuration, why.to_string())
}
