//! Offers a firmware image that the device must refuse, either signed but not newer, or newer but unsigned, and
//! evaluates the response. The image body is never sent.

use std::path::Path;

use crypto::identity::SigningKey;
use host::entropy::system_rng;
use protocol::{
    firmware::{Firmware, FirmwareOffer, FirmwareRequest, FirmwareStatus, UpdateState},
    image::{self, HEADER, Header, Refusal},
};
use rand_core::Rng as _;

use super::test_gateway::Outcome;

/// The result text for a device that passes only because it does not support updates.
pub(crate) const NO_UPDATES: &str =
    "the device accepts no updates, so its signature and version checks were not tested";

/// The image id used in the firmware offer.
const IMAGE: u32 = 1;
/// The body of the unsigned test image.
const BODY: [u8; 4096] = [0x5a; 4096];
/// Length in bytes of the signature at the end of an image header.
const SIGNATURE: usize = 64;

/// Reads the header of a signed image file. It checks that the file is complete, but does not verify the signature.
pub(super) fn read(file: &Path) -> Result<Header, String> {
    let describe = |why: &dyn std::fmt::Display| format!("--old-image {}: {why}", file.display());
    let bytes = std::fs::read(file).map_err(|error| describe(&error))?;
    let (header, _) = image::split(&bytes).map_err(|refusal| describe(&format!("it {refusal}")))?;
    Ok(header)
}

/// The firmware image offered to the device.
#[derive(Debug)]
pub(super) struct Offer {
    header: Header,
    /// Whether the manufacturer signed the image.
    signed: bool,
}

impl Offer {
    /// Offers the manufacturer's `old` image if given, otherwise an unsigned image for the device's hardware.
    pub(super) fn of(old: Option<&Header>, runs: &Firmware) -> Result<Self, String> {
        let Some(header) = old else { return Self::unsigned(runs) };
        if header.hardware() != runs.hardware.as_str() {
            let (of, device) = (header.hardware(), &runs.hardware);
            return Err(format!(
                "not proven: --old-image is for {of} and the device is {device}; use an image for its hardware"
            ));
        }
        if header.version() > runs.version {
            let (of, device) = (header.version(), runs.version);
            return Err(format!(
                "not proven: --old-image has version {of} and the device runs {device}; give an older one"
            ));
        }
        Ok(Self { header: header.clone(), signed: true })
    }

    /// Builds an image that is valid except for its signature, with a random newer version that the device has not
    /// seen.
    fn unsigned(runs: &Firmware) -> Result<Self, String> {
        let mut rng = system_rng();
        let more = rng.next_u32() % 1_000_000;
        let version = runs.version.saturating_add(1).saturating_add(more);
        let signed = Header::sign(&BODY, &runs.hardware, version, &SigningKey::generate(&mut rng));
        let mut bytes = *signed.map_err(|refusal| refusal.to_string())?.bytes();
        bytes.iter_mut().skip(HEADER - SIGNATURE).for_each(|byte| *byte = 0);
        let header = Header::parse(&bytes).map_err(|refusal| refusal.to_string())?;
        Ok(Self { header, signed: false })
    }

    pub(super) fn wire(&self) -> FirmwareOffer {
        FirmwareOffer { image: IMAGE, header: self.header.bytes().to_vec(), length: self.header.length() }
    }

    /// Fails the test if the device requests this image, because the header alone is enough to refuse it.
    pub(super) fn evaluate_request(&self, request: FirmwareRequest) -> Option<Outcome> {
        (request.image == IMAGE).then(|| Err("the device requested the invalid image".into()))
    }

    /// Evaluates the device's update status. Returns `None` if it is inconclusive or concerns another image.
    pub(super) fn evaluate_status(&self, status: FirmwareStatus) -> Option<Outcome> {
        let is_this = status.version == self.header.version();
        match (status.state, status.refusal) {
            (UpdateState::RECEIVING | UpdateState::VERIFIED, _) if is_this => {
                Some(Err(format!("the device accepted the invalid image (update state: {})", status.state)))
            }
            // A device that could not read the version reports 0.
            (UpdateState::REFUSED, Some(why)) if is_this || status.version == 0 => Some(self.refused(why)),
            _ => None,
        }
    }

    /// Checks that the device refused the image for the right reason.
    fn refused(&self, why: Refusal) -> Outcome {
        let todo = match why {
            Refusal::UNSIGNED | Refusal::OTHER_MAKER | Refusal::ALTERED if !self.signed => None,
            Refusal::NOT_NEWER | Refusal::ROLLED_BACK if self.signed => None,
            // A device without update support reports `NO_MAKER`. Older firmware reports `OTHER_HARDWARE` instead,
            // although the hardware matches.
            Refusal::NO_MAKER | Refusal::OTHER_HARDWARE => {
                return Ok(NO_UPDATES.into());
            }
            Refusal::BATTERY => Some("charge the device"),
            Refusal::BUSY => Some("wait until the running firmware is confirmed"),
            Refusal::FLASH => Some("have its flash serviced"),
            Refusal::UNSIGNED | Refusal::OTHER_MAKER | Refusal::ALTERED => {
                Some("give --old-image a file signed by the device's manufacturer")
            }
            _ if self.signed => Some("make the firmware compare versions"),
            _ => Some("make the firmware check the signature first"),
        };
        match todo {
            // Drop the text after the semicolon, which is advice for the image's author.
            None => Ok(format!(
                "correctly refused: the image {}",
                why.to_string().split(';').next().unwrap_or_default()
            )),
            Some(todo) => Err(format!(
                "not proven: the device refused only because the image {why}; {todo}, and check again"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn runs(version: u32) -> Firmware {
        Firmware { name: "x".into(), version, hardware: "sim".parse().unwrap() }
    }

    fn signed(version: u32) -> Header {
        let key = SigningKey::generate(&mut system_rng());
        Header::sign(b"body", &"sim".parse().unwrap(), version, &key).unwrap()
    }

    fn status(state: UpdateState, version: u32, refusal: Option<Refusal>) -> FirmwareStatus {
        FirmwareStatus { state, version, received: 0, length: 0, refusal }
    }

    fn passes(offer: &Offer, why: Refusal) -> bool {
        offer
            .evaluate_status(status(UpdateState::REFUSED, offer.header.version(), Some(why)))
            .unwrap()
            .is_ok()
    }

    #[test]
    fn unsigned_image_is_valid_except_for_its_signature() {
        let offer = Offer::of(None, &runs(7)).unwrap();
        let header = Header::parse(&offer.wire().header).unwrap();
        assert!(header.version() > 7 && header.hardware() == "sim");
        assert_eq!(header.check_body(&BODY), Ok(()));
        let key = SigningKey::generate(&mut system_rng()).verifying_key();
        assert_eq!(header.verify(&key), Err(Refusal::UNSIGNED));
    }

    #[test]
    fn only_a_refusal_for_the_right_reason_passes() {
        let unsigned = Offer::of(None, &runs(7)).unwrap();
        let old = Offer::of(Some(&signed(6)), &runs(7)).unwrap();
        for why in [Refusal::BATTERY, Refusal::BUSY, Refusal::FLASH, Refusal::TOO_LARGE] {
            assert!(!passes(&unsigned, why) && !passes(&old, why), "{why}");
        }
        assert!(passes(&unsigned, Refusal::UNSIGNED) && !passes(&unsigned, Refusal::NOT_NEWER));
        assert_eq!(
            unsigned.refused(Refusal::NO_MAKER).unwrap(),
            "the device accepts no updates, so its signature and version checks were not tested"
        );
        assert!(passes(&old, Refusal::NOT_NEWER) && !passes(&old, Refusal::OTHER_MAKER));
    }

    #[test]
    fn status_of_another_update_is_ignored() {
        let offer = Offer::of(Some(&signed(6)), &runs(7)).unwrap();
        for state in
            [UpdateState::TRYING, UpdateState::CONFIRMED, UpdateState::RECEIVING, UpdateState::VERIFIED]
        {
            assert_eq!(offer.evaluate_status(status(state, 7, None)), None);
        }
        assert_eq!(offer.evaluate_status(status(UpdateState::CONFIRMED, 6, None)), None);
        assert!(offer.evaluate_status(status(UpdateState::RECEIVING, 6, None)).unwrap().is_err());
        assert!(offer.evaluate_status(status(UpdateState::VERIFIED, 6, None)).unwrap().is_err());
    }

    #[test]
    fn newer_or_foreign_old_image_is_not_offered() {
        assert!(Offer::of(Some(&signed(8)), &runs(7)).unwrap_err().contains("give an older one"));
        let other = Firmware { hardware: "other".parse().unwrap(), ..runs(7) };
        assert!(Offer::of(Some(&signed(6)), &other).unwrap_err().contains("use an image for its hardware"));
    }

    #[test]
    fn invalid_image_error_names_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("old.img");
        std::fs::write(&file, [signed(6).bytes().as_slice(), b"bod"].concat()).unwrap();
        let error = read(&file).unwrap_err();
        assert!(error.contains("old.img") && error.contains("fetch the whole file again"), "{error}");
        std::fs::write(&file, [signed(6).bytes().as_slice(), b"body"].concat()).unwrap();
        assert_eq!(read(&file).unwrap().version(), 6);
    }
}
