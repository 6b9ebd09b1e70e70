//! The messages of an over-the-air (OTA) firmware update: an offer, chunks on request, and the device's progress. The
//! gateway holds no transfer state, because the device requests what it lacks. See [`crate::image`] for the image
//! format and its verification.

use alloc::{string::String, vec::Vec};

use serde::{Deserialize, Serialize};

use crate::{
    error::Fault,
    id::HardwareId,
    image::{MAX_BODY, Refusal},
    open_set::open_set,
};

/// The maximum length of a firmware name, in bytes.
pub const MAX_FIRMWARE: usize = 32;
/// The maximum length of a firmware image header, in bytes.
pub const MAX_IMAGE_HEADER: usize = 256;
/// The maximum size of a firmware chunk, in bytes.
pub const MAX_CHUNK: u16 = 1024;

/// The firmware that a wearable runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Firmware {
    /// The firmware's display name and version: at most 32 printable ASCII characters, including spaces.
    pub name: String,
    /// The version number for comparing updates, which only increases.
    pub version: u32,
    /// The hardware that the firmware is built for.
    pub hardware: HardwareId,
}

impl Firmware {
    pub(crate) fn check(&self) -> Result<(), Fault> {
        let printable = self.name.chars().all(|c| c.is_ascii_graphic() || c == ' ');
        if self.name.len() > MAX_FIRMWARE || !printable {
            return Err(Fault::PeerLimit("firmware name must be at most 32 printable characters"));
        }
        Ok(())
    }
}

/// Body of `FIRMWARE_OFFER`: announces a firmware image for this device. Repeated after each login.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FirmwareOffer {
    /// The gateway's ID for the firmware image, used in chunk requests.
    pub image: u32,
    /// The image header as signed by the manufacturer, 1 to 256 bytes.
    pub header: Vec<u8>,
    /// The image's length in bytes, excluding the header. At most 1 MiB.
    pub length: u32,
}

impl FirmwareOffer {
    pub(crate) fn check(self) -> Result<Self, Fault> {
        let fits =
            (1..=MAX_IMAGE_HEADER).contains(&self.header.len()) && (1..=MAX_BODY).contains(&self.length);
        if fits {
            Ok(self)
        } else {
            Err(Fault::PeerLimit("image header must be 1 to 256 bytes, body 1 byte to 1 MiB"))
        }
    }
}

/// Body of `FIRMWARE_REQUEST`: requests a chunk of a firmware image. A device requests one chunk at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FirmwareRequest {
    /// The image ID from the firmware offer.
    pub image: u32,
    /// The offset of the first requested byte, excluding the image header.
    pub offset: u32,
    /// The number of bytes requested, 1 to 1024.
    pub length: u16,
}

impl FirmwareRequest {
    pub(crate) fn check(self) -> Result<Self, Fault> {
        let fits = (1..=MAX_CHUNK).contains(&self.length) && self.offset < MAX_BODY;
        if fits {
            Ok(self)
        } else {
            Err(Fault::PeerLimit("chunk must be 1 to 1024 bytes, offset below 1 MiB"))
        }
    }
}

/// Body of `FIRMWARE_CHUNK`: a requested chunk of a firmware image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FirmwareChunk {
    /// The image ID from the request.
    pub image: u32,
    /// The offset of the chunk's first byte.
    pub offset: u32,
    /// The chunk's content. It is shorter than requested at the end of the image, and empty if the image is unavailable
    /// to this device.
    pub bytes: Vec<u8>,
}

impl FirmwareChunk {
    pub(crate) fn check(self) -> Result<Self, Fault> {
        let fits = self.bytes.len() <= usize::from(MAX_CHUNK);
        if fits { Ok(self) } else { Err(Fault::PeerLimit("firmware chunk exceeds 1024 bytes")) }
    }
}

open_set! {
    /// The stage of a firmware update.
    UpdateState, "state":
    /// The device is downloading the image.
    RECEIVING = 0, "receiving";
    /// The image is downloaded and its signature is valid. The device tries it at the next boot.
    VERIFIED = 1, "verified";
    /// The new firmware is running on trial and has not yet proved healthy.
    TRYING = 2, "trying";
    /// The new firmware has passed its trial and is now permanent.
    CONFIRMED = 3, "confirmed";
    /// The new firmware failed its trial, and the previous version is running again.
    ROLLED_BACK = 4, "rolled back";
    /// The device rejected the image. The status's `refusal` gives the reason.
    REFUSED = 5, "refused";
}

/// Body of `FIRMWARE_STATUS`: the progress of a device's firmware update.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FirmwareStatus {
    /// The stage of the update.
    pub state: UpdateState,
    /// The image's version, if its header could be read.
    pub version: u32,
    /// The number of image bytes received, excluding the header.
    pub received: u32,
    /// The image's total length in bytes, excluding the header.
    pub length: u32,
    /// The reason why the device rejected the image, if it did.
    pub refusal: Option<Refusal>,
}
