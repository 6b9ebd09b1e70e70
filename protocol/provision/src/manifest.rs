//! Device manifests: the manufacturer's signed statement that binds a serial number to a device. The format is JSON
//! with an Ed25519 signature over the project's framing, using the same key and verification as firmware images. COSE
//! would need two more parsers, and only Vitalward reads manifests.

use std::str::FromStr;

use crypto::identity::{Signature, SigningKey, VerifyingKey};
use protocol::{
    id::{DeviceId, HardwareId},
    time::UnixMillis,
};
use serde::{Deserialize, Deserializer, Serialize, de::Error as _};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::MAX_MANIFEST_BYTES as LONGEST;

/// Maximum size of a manifest file in bytes.
pub const MAX_MANIFEST_BYTES: usize = 4_096;
const FORMAT: u8 = 1;
const PURPOSE: &str = "manifest";
const NO_MANIFEST: &str = "is not a manifest; create one with wearable factory";

/// A factory's serial number: `SN-` and 1 to 24 of `A-Z 0-9 -`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Serial(String);

impl Serial {
    /// Returns the serial number as printed on the label.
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
        digits.filter(|rest| rest.chars().all(allowed)).map(|_| Self(text.to_owned())).ok_or_else(|| {
            format!("{text:?} must be SN- followed by 1 to 24 of A-Z 0-9 - (for example SN-000123)")
        })
    }
}

impl<'de> Deserialize<'de> for Serial {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

/// The manufacturer's description of a device. Read one from a file with [`Manifest::verify`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Manifest {
    /// The serial number printed on the device.
    pub serial: Serial,
    /// The device's permanent ID.
    pub device: DeviceId,
    /// The hardware model.
    pub hardware: HardwareId,
    /// The time of manufacture.
    pub made: UnixMillis,
    /// Whether the device is simulated.
    pub simulated: bool,
}

/// The content of a manifest file before verification.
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
    /// Signs the manifest and serialises it as JSON.
    ///
    /// # Errors
    /// Fails only if serialisation fails, which is not expected.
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

    /// Returns the signing key named in a manifest file. The key is untrusted: verifying against it proves integrity,
    /// but not origin.
    ///
    /// # Errors
    /// See [`Self::verify`].
    pub fn claimed_maker(bytes: &[u8]) -> Result<VerifyingKey, &'static str> {
        let signed: Signed = serde_json::from_slice(bytes).map_err(|_| NO_MANIFEST)?;
        hex::decode(signed.maker).ok().and_then(|key| VerifyingKey::from_bytes(&key).ok()).ok_or(NO_MANIFEST)
    }

    /// Parses a manifest and verifies the manufacturer's signature.
    ///
    /// # Errors
    /// Returns a message worded to follow the file's name.
    pub fn verify(bytes: &[u8], maker: &VerifyingKey) -> Result<Self, &'static str> {
        let signed: Signed = serde_json::from_slice(bytes).map_err(|_| NO_MANIFEST)?;
        if signed.format != FORMAT {
            return Err(
                "has an unsupported manifest format; use the version of the wearable program that created it",
            );
        }
        if signed.maker != hex::encode(maker.to_bytes()) {
            return Err("is signed by another manufacturer's key");
        }
        let altered = "was altered after it was signed; get the file from the manufacturer again";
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
