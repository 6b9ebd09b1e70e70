//! Firmware images on trial with selected wearables. They exist only in memory, so that a restart, backup or replica
//! can never mistake one for a general release.

use std::collections::BTreeSet;

use gateway_model::view::wearables::PublishedImage;
use protocol::{
    firmware::{Firmware, FirmwareOffer, FirmwareRequest},
    id::DeviceId,
    image::Header,
};

/// A trial firmware image and the wearables that it is offered to.
#[derive(Debug)]
pub(crate) struct Trial {
    pub(crate) image: PublishedImage,
    pub(crate) header: Header,
    pub(crate) body: Vec<u8>,
    pub(crate) only: BTreeSet<DeviceId>,
}

impl Trial {
    pub(crate) fn offer(&self) -> FirmwareOffer {
        FirmwareOffer {
            image: self.image.image,
            header: self.header.bytes().to_vec(),
            length: self.image.length,
        }
    }

    fn is_of(&self, header: &Header) -> bool {
        self.header.hardware() == header.hardware() && self.header.version() == header.version()
    }
}

#[derive(Debug, Default)]
pub(crate) struct Trials(Vec<Trial>);

impl Trials {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Trial> {
        self.0.iter()
    }

    /// Whether a different image with the same hardware and version is on trial. A device running that image would
    /// never install this one.
    pub(crate) fn have_another(&self, header: &Header) -> bool {
        self.iter().any(|trial| trial.is_of(header) && trial.header.bytes() != header.bytes())
    }

    /// Ends the trial of this image, if there is one.
    pub(crate) fn take(&mut self, header: &Header) -> Option<Trial> {
        self.0.extract_if(.., |trial| trial.is_of(header)).next()
    }

    pub(crate) fn begin(&mut self, trial: Trial) {
        self.0.push(trial);
    }

    /// Ends the trial with this image number and returns whether it existed.
    pub(crate) fn withdraw(&mut self, image: u32) -> bool {
        self.0.extract_if(.., |trial| trial.image.image == image).next().is_some()
    }

    /// Returns the newest trial image available to a wearable.
    pub(crate) fn newest_for(&self, device: DeviceId, runs: &Firmware) -> Option<&Trial> {
        let fits = |trial: &&Trial| {
            trial.only.contains(&device)
                && trial.image.hardware == runs.hardware
                && trial.image.version > runs.version
        };
        self.iter().filter(fits).max_by_key(|trial| trial.image.version)
    }

    /// Returns the requested chunk of a wearable's trial image, or `None` if it requested another image. The last chunk
    /// may be shorter.
    pub(crate) fn piece(&self, device: DeviceId, runs: &Firmware, piece: FirmwareRequest) -> Option<Vec<u8>> {
        let trial = self.newest_for(device, runs).filter(|trial| trial.image.image == piece.image)?;
        let rest = trial.body.get(usize::try_from(piece.offset).ok()?..)?;
        Some(rest.iter().copied().take(piece.length.into()).collect())
    }
}
