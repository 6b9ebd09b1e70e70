//! A manifest says, signed by the maker, that this serial number is this device. It is JSON with an Ed25519 signature over
//! the project's framing, and not COSE: the key and the verification are those of the firmware images, one more format
//! would bring two parsers, and nobody but these programs reads it.

use std::str::FromStr;

use crypto::identity::{Signature, SigningKey, VerifyingKey};
use protocol::{
    id::{DeviceId, HardwareId},
    time::UnixMillis,
};
use serde::{Deserialize, Deserializer, Serialize, de::Error as _};

/// Longest file, in bytes.
pub const LONGEST: usize = 4_096;
const FORMAT: u8 = 1;
const PURPOSE: &str = "manifest";
const NO_MANIFEST: &str = "is no manifest; make one with wearable factory";

/// A factory's serial number: `SN-` and 1 to 24 of `A-Z 0-9 -`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Serial(String);

impl Serial {
    /// As it is printed.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Serial {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let allowed = |c: char| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '-';
        let digits = text.strip_prefix("SN-").filter(|rest| (1..=24).contains(&rest.len()));
        digits
            .filter(|rest| rest.chars().all(allowed))
            .map(|_| Self(text.to_owned()))
            .ok_or_else(|| format!("{text:?} is not SN- and 1 to 24 of A-Z 0-9 - (for example SN-000123)"))
    }
}

impl<'de> Deserialize<'de> for Serial {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

/// What a maker says of a device. Only signing and [`Manifest::verify`] give one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Manifest {
    /// What is printed on it.
    pub serial: Serial,
    /// Its id, for life.
    pub device: DeviceId,
    /// What it is.
    pub hardware: HardwareId,
    /// When it was made.
    pub made: UnixMillis,
    /// Whether it is a program.
    pub simulated: bool,
}

/// A manifest as a file, of which nothing is believed yet.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Signed {
    format: u8,
    serial: Serial,
    device: String,
    hardware: HardwareId,
    made_unix_ms: u64,
    simulated: bool,
    maker: String,
    signature: String,
}

impl Manifest {
    /// As a signed JSON object.
    ///
    /// # Errors
    /// None that can happen.
    pub fn sign(&self, maker: &SigningKey) -> serde_json::Result<Vec<u8>> {
        let signature = self.with_parts(|parts| maker.sign(PURPOSE, parts));
        let mut file = serde_json::to_vec_pretty(&Signed {
            format: FORMAT,
            serial: self.serial.clone(),
            device: self.device.to_string(),
            hardware: self.hardware.clone(),
            made_unix_ms: self.made.0,
            simulated: self.simulated,
            maker: hex::encode(maker.verifying_key().to_bytes()),
            signature: hex::encode(signature.to_bytes()),
        })?;
        file.push(b'\n');
        Ok(file)
    }

    /// The key by which a file says that it is signed. Anybody can make a key: it shows no more than that the file is whole.
    ///
    /// # Errors
    /// As [`Self::verify`].
    pub fn claimed_maker(bytes: &[u8]) -> Result<VerifyingKey, &'static str> {
        let signed: Signed = serde_json::from_slice(bytes).map_err(|_| NO_MANIFEST)?;
        hex::decode(signed.maker).ok().and_then(|key| VerifyingKey::from_bytes(&key).ok()).ok_or(NO_MANIFEST)
    }

    /// Reads a manifest that this maker signed.
    ///
    /// # Errors
    /// What is wrong with it, as the end of a sentence.
    pub fn verify(bytes: &[u8], maker: &VerifyingKey) -> Result<Self, &'static str> {
        let signed: Signed = serde_json::from_slice(bytes).map_err(|_| NO_MANIFEST)?;
        if signed.format != FORMAT {
            return Err("is a manifest of another format; use the wearable program that made it");
        }
        if signed.maker != hex::encode(maker.to_bytes()) {
            return Err("is signed by another maker's key");
        }
        let altered = "was altered after it was signed; fetch the maker's file again";
        let manifest = Self {
            serial: signed.serial,
            device: signed.device.parse().map_err(|_| altered)?,
            hardware: signed.hardware,
            made: UnixMillis(signed.made_unix_ms),
            simulated: signed.simulated,
        };
        let signature = hex::decode(&signed.signature).map_err(|_| altered)?;
        let signature = Signature::from_bytes(&signature).map_err(|_| altered)?;
        manifest.with_parts(|parts| maker.verify(PURPOSE, parts, &signature)).map_err(|_| altered)?;
        Ok(manifest)
    }

    fn with_parts<T>(&self, use_them: impl FnOnce(&[&[u8]]) -> T) -> T {
        use_them(&[
            &[FORMAT],
            self.serial.0.as_bytes(),
            self.device.as_bytes(),
            self.hardware.as_str().as_bytes(),
            &self.made.0.to_be_bytes(),
            &[u8::from(self.simulated)],
        ])
    }
}
