//! Tests of firmware updates under power cuts, torn writes, bit flips and invalid images.

use std::{format, string::ToString, vec, vec::Vec};

use crypto::{Secret, identity::SigningKey};
use protocol::image::{HEADER, MAX_BODY};

use super::*;
use crate::flash::ram::{Cut, RamFlash};

mod power;

const PAGE: usize = 512;
type Flash = RamFlash<PAGE, 4>;

const HARDWARE: &str = "test-board";

fn maker(seed: u8) -> SigningKey {
    SigningKey::from_secret(&Secret::new([seed; 32]))
}

fn trust() -> Trust {
    Trust { maker: maker(1).verifying_key(), hardware: HARDWARE }
}

/// A layout whose slots have one header page and five body pages.
fn layout() -> Layout {
    let page = u32::try_from(PAGE).unwrap();
    Layout {
        slots: [page..7 * page, 8 * page..14 * page],
        record: [15 * page..16 * page, 17 * page..18 * page],
    }
}

fn body(version: u32, length: usize) -> Vec<u8> {
    (0..length).map(|at| u8::try_from((at * 7 + version as usize * 31 + at / 251) % 256).unwrap()).collect()
}

fn image_by(maker: &SigningKey, hardware: &str, version: u32, body: &[u8]) -> Vec<u8> {
    let header = Header::sign(body, &hardware.parse().unwrap(), version, maker).unwrap();
    [header.bytes().as_slice(), body].concat()
}

fn image(version: u32) -> Vec<u8> {
    image_by(&maker(1), HARDWARE, version, &body(version, 1_700))
}

/// Returns the flash of a new device that has booted version 1 from slot A once.
fn factory_flash() -> Flash {
    let mut flash = Flash::new(19);
    assert_eq!(factory(&mut flash, &layout(), &trust(), &image(1)), Ok(1));
    assert_eq!(boot_once(&mut flash).header.version(), 1);
    flash
}

fn boot_once(flash: &mut Flash) -> Boot {
    boot(flash, &layout(), &trust()).unwrap().expect("bootable")
}

fn updater(flash: &mut Flash, running: Slot) -> Updater {
    Updater::open(flash, layout(), trust(), running).unwrap()
}

/// Offers an image, sends its body in chunks of `piece` bytes from the requested offset, and installs it.
fn send(updater: &mut Updater, flash: &mut Flash, image: &[u8], piece: usize) -> Result<u32, Refusal> {
    let mut wanted = updater.offer(flash, &image[..HEADER])? as usize;
    let body = &image[HEADER..];
    while wanted < body.len() {
        let end = (wanted + piece).min(body.len());
        wanted = updater.write(flash, u32::try_from(wanted).unwrap(), &body[wanted..end])? as usize;
    }
    updater.install(flash)
}

/// Installs, boots and confirms an image.
fn update(flash: &mut Flash, image: &[u8]) -> Boot {
    let before = boot_once(flash);
    send(&mut updater(flash, before.slot), flash, image, 300).unwrap();
    let after = boot_once(flash);
    assert!(after.trial);
    updater(flash, after.slot).confirm(flash).unwrap();
    after
}

#[test]
fn confirmed_update_persists_across_boots() {
    let mut flash = factory_flash();
    let first = boot_once(&mut flash);
    assert_eq!((first.slot, first.trial, first.given_up), (Slot::A, false, None));

    let mut old = updater(&mut flash, Slot::A);
    assert_eq!((old.version(), old.on_trial(), old.is_installed()), (1, false, false));
    assert_eq!(send(&mut old, &mut flash, &image(2), 100), Ok(2));
    assert!(old.is_installed() && !old.on_trial());

    let second = boot_once(&mut flash);
    assert_eq!((second.slot, second.header.version(), second.trial), (Slot::B, 2, true));
    let area = second.body as usize;
    assert_eq!(flash.bytes()[area..area + 1_700], body(2, 1_700));
    let mut new = updater(&mut flash, Slot::B);
    assert_eq!((new.version(), new.on_trial(), new.is_installed()), (2, true, false));
    new.confirm(&mut flash).unwrap();
    assert!(!new.on_trial());
    for _ in 0..5 {
        let again = boot_once(&mut flash);
        assert_eq!((again.slot, again.header.version(), again.trial), (Slot::B, 2, false));
    }
    assert_eq!(update(&mut flash, &image(3)).slot, Slot::A);
    assert_eq!(boot_once(&mut flash).header.version(), 3);
}

#[test]
fn unconfirmed_image_is_rolled_back_and_refused() {
    let mut flash = factory_flash();
    send(&mut updater(&mut flash, Slot::A), &mut flash, &image(2), 256).unwrap();
    for _ in 0..ATTEMPTS {
        assert_eq!(boot_once(&mut flash).header.version(), 2);
    }
    let back = boot_once(&mut flash);
    assert_eq!((back.slot, back.header.version(), back.trial), (Slot::A, 1, false));
    assert_eq!(back.given_up, Some((2, Refusal::ROLLED_BACK)));
    assert_eq!(boot_once(&mut flash).given_up, None, "the rollback is reported only once");
    let mut old = updater(&mut flash, Slot::A);
    assert_eq!(old.rolled_back(), Some(2));
    assert_eq!(old.offer(&mut flash, &image(2)), Err(Refusal::ROLLED_BACK));
    assert_eq!(send(&mut old, &mut flash, &image(3), 256), Ok(3));
}

#[test]
fn all_rolled_back_versions_stay_refused() {
    let mut flash = factory_flash();
    for version in [5, 6] {
        send(&mut updater(&mut flash, Slot::A), &mut flash, &image(version), 256).unwrap();
        (0..ATTEMPTS).for_each(|_| assert_eq!(boot_once(&mut flash).header.version(), version));
        assert_eq!(boot_once(&mut flash).header.version(), 1);
    }
    let mut old = updater(&mut flash, Slot::A);
    for version in [5, 6, 4] {
        assert_eq!(old.offer(&mut flash, &image(version)), Err(Refusal::ROLLED_BACK), "{version}");
    }
    assert_eq!(update(&mut flash, &image(7)).header.version(), 7);
    assert_eq!(updater(&mut flash, Slot::B).rolled_back(), None, "a newer version is running");
}

#[test]
fn offers_are_refused_during_trial() {
    let mut flash = factory_flash();
    send(&mut updater(&mut flash, Slot::A), &mut flash, &image(2), 256).unwrap();
    let running = boot_once(&mut flash).slot;
    let mut new = updater(&mut flash, running);
    let before = flash.clone();
    assert_eq!(new.offer(&mut flash, &image(3)), Err(Refusal::BUSY));
    assert_eq!(flash, before);
    new.confirm(&mut flash).unwrap();
    assert_eq!(new.offer(&mut flash, &image(3)), Ok(0));
}

#[test]
fn invalid_header_is_refused_without_writing_flash() {
    let mut flash = factory_flash();
    update(&mut flash, &image(5));
    let mut device = updater(&mut flash, Slot::B);
    let before = flash.clone();
    let mut unsigned = image(6);
    unsigned[88..HEADER].fill(0);
    let mut altered = image(6);
    altered[51] = 7;
    let large = image_by(&maker(1), HARDWARE, 6, &body(6, 5 * PAGE + 1));
    for (image, refusal) in [
        (unsigned, Refusal::UNSIGNED),
        (altered, Refusal::ALTERED),
        (image_by(&maker(2), HARDWARE, 6, b"x"), Refusal::OTHER_MAKER),
        (image_by(&maker(1), "other-board", 6, b"x"), Refusal::OTHER_HARDWARE),
        (image(5), Refusal::NOT_NEWER),
        (image(4), Refusal::NOT_NEWER),
        (image(1), Refusal::NOT_NEWER),
        (large, Refusal::TOO_LARGE),
        (image(6)[..HEADER - 1].to_vec(), Refusal::INCOMPLETE),
        (b"\x7fELF".to_vec(), Refusal::NOT_AN_IMAGE),
    ] {
        assert_eq!(device.offer(&mut flash, &image), Err(refusal));
        assert_eq!(device.write(&mut flash, 0, b"x"), Err(Refusal::INCOMPLETE), "no data is accepted");
        assert_eq!(device.install(&mut flash), Err(Refusal::INCOMPLETE));
    }
    assert_eq!(flash, before);
    let fits = image_by(&maker(1), HARDWARE, 6, &body(6, 5 * PAGE));
    assert_eq!(
        send(&mut device, &mut flash, &fits, 1_000),
        Ok(6),
        "an image that exactly fills the slot fits"
    );
    assert_eq!(boot_once(&mut flash).header.version(), 6);
}

#[test]
fn an_altered_truncated_or_longer_body_is_never_installed() {
    let mut flash = factory_flash();
    let mut device = updater(&mut flash, Slot::A);
    let mut altered = image(2);
    *altered.last_mut().unwrap() ^= 1;
    assert_eq!(send(&mut device, &mut flash, &altered, 128), Err(Refusal::ALTERED));
    assert_eq!(device.receiving(), None);
    assert_eq!(boot_once(&mut flash).header.version(), 1);

    let good = image(2);
    assert_eq!(device.offer(&mut flash, &good), Ok(0), "the altered image was discarded");
    assert_eq!(device.write(&mut flash, 0, &good[HEADER..good.len() - 1]), Ok(1_699));
    assert_eq!(device.install(&mut flash), Err(Refusal::INCOMPLETE));
    assert_eq!(device.write(&mut flash, 1_699, b"ab"), Err(Refusal::INCOMPLETE), "one byte too many");
    assert_eq!(boot_once(&mut flash).header.version(), 1);
    assert_eq!(send(&mut device, &mut flash, &good, 1), Ok(2), "a valid image still installs");
}

#[test]
fn chunks_at_wrong_offset_are_ignored() {
    let mut flash = factory_flash();
    let mut device = updater(&mut flash, Slot::A);
    let image = image(2);
    let body = &image[HEADER..];
    assert_eq!(device.offer(&mut flash, &image), Ok(0));
    assert_eq!(device.write(&mut flash, 0, &body[..700]), Ok(700));
    assert_eq!(device.write(&mut flash, 0, &body[..700]), Ok(700), "sent twice");
    assert_eq!(device.write(&mut flash, 900, &body[900..950]), Ok(700), "too far");
    assert_eq!(device.write(&mut flash, 700, &[]), Ok(700));
    assert_eq!(device.offer(&mut flash, &image), Ok(700), "the download resumes where it stopped");
    assert_eq!(device.receiving().map(|(header, at)| (header.version(), at)), Some((2, 700)));
    assert_eq!(device.write(&mut flash, 700, &body[700..]), Ok(1_700));
    assert_eq!(device.install(&mut flash), Ok(2));
}

#[test]
fn download_resumes_at_incomplete_page_after_power_cut() {
    let mut flash = factory_flash();
    let image = image(2);
    let body = &image[HEADER..];
    for (sent, kept) in [(0, 0), (511, 0), (512, 512), (700, 512), (1_699, 1_536), (1_700, 1_700)] {
        let mut before = updater(&mut flash, Slot::A);
        let wanted = before.offer(&mut flash, &image).unwrap() as usize;
        before.write(&mut flash, u32::try_from(wanted).unwrap(), &body[wanted..sent]).unwrap();
        assert_eq!(updater(&mut flash, Slot::A).offer(&mut flash, &image), Ok(kept), "{sent}");
    }
    assert_eq!(updater(&mut flash, Slot::A).install(&mut flash), Err(Refusal::INCOMPLETE), "not offered");
    assert_eq!(send(&mut updater(&mut flash, Slot::A), &mut flash, &image, 9), Ok(2));
}

#[test]
fn new_offer_replaces_partial_or_installed_image() {
    let mut flash = factory_flash();
    let mut device = updater(&mut flash, Slot::A);
    device.offer(&mut flash, &image(2)).unwrap();
    device.write(&mut flash, 0, &image(2)[HEADER..][..600]).unwrap();
    assert_eq!(send(&mut device, &mut flash, &image(3), 500), Ok(3));
    assert!(device.is_installed());
    assert_eq!(device.offer(&mut flash, &image(4)), Ok(0));
    assert!(!device.is_installed(), "the boot record must not refer to the slot being overwritten");
    assert_eq!(boot_once(&mut flash).header.version(), 1);
    assert_eq!(send(&mut device, &mut flash, &image(4), 500), Ok(4));
    assert_eq!(boot_once(&mut flash).header.version(), 4);
}

#[test]
fn installed_image_can_be_offered_again() {
    let mut flash = factory_flash();
    let mut device = updater(&mut flash, Slot::A);
    assert_eq!(send(&mut device, &mut flash, &image(2), 500), Ok(2));
    assert_eq!(send(&mut device, &mut flash, &image(2), 500), Ok(2));
    assert_eq!(boot_once(&mut flash).header.version(), 2);
}

/// Slot B runs version 5 and slot A holds version 1. After a bit flip in B, A boots and versions below 5 are still
/// refused.
#[test]
fn corrupt_image_falls_back_without_allowing_downgrade() {
    let mut flash = factory_flash();
    update(&mut flash, &image(5));
    let slot = layout().slot_range(Slot::B).start as usize;
    for address in (slot..slot + HEADER).chain(slot + PAGE..slot + PAGE + 1_700).step_by(17) {
        let mut damaged = flash.clone();
        damaged.flip(address, 1 << (address % 8));
        let back = boot_once(&mut damaged);
        assert_eq!((back.slot, back.header.version(), back.trial), (Slot::A, 1, false), "{address:#x}");
        assert!(back.given_up.is_some());
        assert_eq!(boot_once(&mut damaged).given_up, None, "slot A is now the confirmed slot");
        let mut device = updater(&mut damaged, Slot::A);
        assert_eq!(device.offer(&mut damaged, &image(4)), Err(Refusal::NOT_NEWER));
        assert_eq!(send(&mut device, &mut damaged, &image(5), 700), Ok(5));
        assert_eq!(boot_once(&mut damaged).header.version(), 5);
    }
}

#[test]
fn corrupt_pending_image_is_not_booted() {
    let mut flash = factory_flash();
    send(&mut updater(&mut flash, Slot::A), &mut flash, &image(2), 256).unwrap();
    let slot = layout().slot_range(Slot::B).start as usize;
    flash.flip(slot + PAGE + 77, 4);
    let back = boot_once(&mut flash);
    assert_eq!((back.header.version(), back.given_up), (1, Some((2, Refusal::ALTERED))));
    let mut device = updater(&mut flash, Slot::A);
    assert_eq!(device.offer(&mut flash, &image(2)), Ok(0), "a damaged download restarts from the beginning");
    assert_eq!(send(&mut device, &mut flash, &image(2), 256), Ok(2));
}

#[test]
fn nothing_boots_if_both_images_are_corrupt() {
    let mut flash = factory_flash();
    update(&mut flash, &image(2));
    for slot in [Slot::A, Slot::B] {
        flash.flip(layout().slot_range(slot).start as usize + PAGE, 1);
    }
    assert_eq!(boot(&mut flash, &layout(), &trust()), Ok(None));
    assert_eq!(boot(&mut Flash::new(19), &layout(), &trust()), Ok(None), "an empty flash does not boot");
}

/// Booting an image that was rolled back is better than booting none.
#[test]
fn only_valid_image_boots_even_if_rolled_back() {
    let mut flash = factory_flash();
    send(&mut updater(&mut flash, Slot::A), &mut flash, &image(2), 256).unwrap();
    (0..=ATTEMPTS).for_each(|_| assert!(boot_once(&mut flash).header.version() > 0));
    flash.flip(layout().slot_range(Slot::A).start as usize + PAGE, 1);
    assert_eq!(boot_once(&mut flash).header.version(), 2);
}

/// After losing either or both copies of the boot record, a confirmed image still boots and an unconfirmed one is still
/// rolled back.
#[test]
fn lost_boot_record_preserves_version_and_rollback() {
    let record = layout().record.map(|range| range.start as usize + 8);
    let lost = |flash: &Flash, copies: &[usize]| {
        let mut flash = flash.clone();
        copies.iter().for_each(|copy| flash.flip(record[*copy], 0x10));
        flash
    };
    for copies in [&[0][..], &[1], &[0, 1]] {
        let mut confirmed = factory_flash();
        update(&mut confirmed, &image(2));
        let mut confirmed = lost(&confirmed, copies);
        let boot = boot_once(&mut confirmed);
        assert_eq!(boot.header.version(), 2, "{copies:?}");
        let mut device = updater(&mut confirmed, boot.slot);
        device.confirm(&mut confirmed).unwrap();
        assert_eq!(device.offer(&mut confirmed, &image(2)), Err(Refusal::NOT_NEWER), "{copies:?}");
        assert_eq!(boot_once(&mut confirmed).header.version(), 2);

        let mut trial = factory_flash();
        send(&mut updater(&mut trial, Slot::A), &mut trial, &image(2), 256).unwrap();
        boot_once(&mut trial);
        let mut trial = lost(&trial, copies);
        let tried = (0..2 * ATTEMPTS).filter(|_| boot_once(&mut trial).header.version() == 2).count();
        assert!(tried <= usize::from(ATTEMPTS), "{copies:?}: {tried}");
        assert_eq!(boot_once(&mut trial).header.version(), 1);
    }
}

/// After a fallback, both copies of the boot record hold the minimum version, so losing one does not allow a downgrade.
#[test]
fn minimum_version_survives_loss_of_one_record_copy() {
    let mut flash = factory_flash();
    update(&mut flash, &image(5));
    let slot = layout().slot_range(Slot::B).start as usize;
    flash.flip(slot + PAGE, 1);
    assert_eq!(boot_once(&mut flash).header.version(), 1);
    for copy in layout().record {
        let mut flash = flash.clone();
        flash.flip(copy.start as usize, 1);
        let boot = boot_once(&mut flash);
        assert_eq!(updater(&mut flash, boot.slot).offer(&mut flash, &image(4)), Err(Refusal::NOT_NEWER));
    }
}

#[test]
fn invalid_update_layout_is_rejected() {
    let page = u32::try_from(PAGE).unwrap();
    let good = layout();
    let with = |change: fn(&mut Layout, u32)| {
        let mut layout = good.clone();
        change(&mut layout, page);
        boot(&mut Flash::new(19), &layout, &trust())
    };
    assert_eq!(with(|_, _| {}), Ok(None));
    assert_eq!(
        with(|layout, page| layout.slots[0].end = layout.slots[0].start + page),
        Err(LayoutError::Ranges)
    );
    assert_eq!(with(|layout, _| layout.slots[0].start += 4), Err(LayoutError::Ranges));
    assert_eq!(with(|layout, page| layout.slots[0].end += 2 * page), Err(LayoutError::Ranges), "overlap");
    assert_eq!(with(|layout, page| layout.record[1] = 19 * page..20 * page), Err(LayoutError::Ranges));
    assert_eq!(with(|layout, _| layout.record[0].end = layout.record[0].start), Err(LayoutError::Ranges));
    let mut small = RamFlash::<128, 4>::new(64);
    assert_eq!(boot(&mut small, &good, &trust()), Err(LayoutError::Geometry));
    assert!(LayoutError::Geometry.to_string().contains("flash driver"));
}

/// Covers flash word sizes from one byte to a whole block.
#[test]
fn update_works_with_every_flash_word_size() {
    fn run<const WORD: usize>() {
        let mut flash = RamFlash::<PAGE, WORD>::new(64);
        let page = u32::try_from(PAGE).unwrap();
        let layout = Layout {
            slots: [0..20 * page, 20 * page..40 * page],
            record: [40 * page..41 * page, 41 * page..42 * page],
        };
        factory(&mut flash, &layout, &trust(), &image(1)).unwrap();
        let first = boot(&mut flash, &layout, &trust()).unwrap().unwrap();
        let mut device = Updater::open(&mut flash, layout.clone(), trust(), first.slot).unwrap();
        let image = image(2);
        assert_eq!(device.offer(&mut flash, &image), Ok(0));
        assert_eq!(device.write(&mut flash, 0, &image[HEADER..]), Ok(1_700));
        assert_eq!(device.install(&mut flash), Ok(2));
        assert_eq!(boot(&mut flash, &layout, &trust()).unwrap().unwrap().header.version(), 2, "{WORD}");
    }
    run::<1>();
    run::<8>();
    run::<32>();
    run::<256>();
}

#[test]
fn factory_install_rejects_unbootable_images() {
    let mut flash = Flash::new(19);
    let mut install = |image: &[u8]| factory(&mut flash, &layout(), &trust(), image);
    assert_eq!(install(&image_by(&maker(2), HARDWARE, 1, b"x")), Err(Refusal::OTHER_MAKER));
    assert_eq!(install(&image_by(&maker(1), "other", 1, b"x")), Err(Refusal::OTHER_HARDWARE));
    assert_eq!(install(&image(1)[..400]), Err(Refusal::INCOMPLETE));
    assert_eq!(install(&image_by(&maker(1), HARDWARE, 1, &body(1, 6 * PAGE))), Err(Refusal::TOO_LARGE));
    assert!(vec![0_u8; 5 * PAGE].len() < MAX_BODY as usize);
    assert_eq!(install(&image(1)), Ok(1));
    let text = format!("{:?}", boot_once(&mut flash));
    assert!(text.contains("test-board version 1"), "{text}");
}
