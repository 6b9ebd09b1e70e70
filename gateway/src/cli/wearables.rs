//! Commands that list and configure wearables, and publish over-the-air (OTA) firmware updates.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    time::Duration,
};

use clap::{Subcommand, builder::NonEmptyStringValueParser};
use gateway_model::{
    bed::natural_sort_key,
    exit,
    request::{Request, operations as op},
    text::pluralise,
    time,
    view::{ClockSet, ImageView, SettingsView, StatusView, WearableView},
};
use host::{
    exit::{Exit, ExitError},
    file,
};
use protocol::{
    cadence::{Cadence, Interval, IntervalError, Settings},
    image,
};
use serde::Serialize;

use super::{
    CommonArgs,
    ask::{device_names, patient_ids_line, require_confirmation},
    line, now,
    print::{firmware, interval, or_empty},
};

/// Maximum size of a manufacturer's public key file, in bytes.
const MAX_KEY_FILE: usize = 256;
const MAX_IMAGE: usize = image::HEADER + image::MAX_BODY as usize;
const RESTART_WARNING: &str = "Each wearable that installs this image restarts, and measures nothing meanwhile: its bed may get a \"no data\" \
                        alarm, which ends when it measures again. Inform the ward staff";
const NO_WAY_BACK: &str = "A device only installs a HIGHER version than the one it runs: to roll back, have the manufacturer sign the earlier \
                           firmware under a higher version, and publish that";

/// Subcommands of `gateway firmware`.
#[derive(Debug, Subcommand)]
pub enum FirmwareCommand {
    /// Offer a signed firmware image to compatible wearables. They restart to install it, which can raise a "no data"
    /// alarm.
    Publish {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The firmware image, as created by `maker firmware sign`.
        file: PathBuf,
        /// A file with the manufacturer's public key (64 hexadecimal digits); rejects images that it did not sign.
        #[arg(long, value_name = "FILE")]
        key: Option<PathBuf>,
        /// Staged rollout: offer the image only to these wearables, until the gateway restarts. Publish it again without this flag to
        /// offer it to all.
        #[arg(long, value_name = "DEVICE,...", value_delimiter = ',', value_parser = NonEmptyStringValueParser::new())]
        only: Vec<String>,
    },
    /// List the published firmware images.
    List {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Stop offering a firmware image; wearables that installed it keep it.
    Withdraw {
        /// Gateway selection, login and output options.
        #[command(flatten)]
        common: CommonArgs,
        /// The image's number in the IMAGE column of `gateway firmware list`, not its version.
        image: u32,
    },
}

pub(super) async fn list(common: &CommonArgs, is_wide: bool) -> Result<(), ExitError> {
    let mut all = common.call(op::Wearables {}).await?;
    if common.json {
        return super::json(&all);
    }
    // The patient list supplies each device's patient name and latest reading.
    let beds = common.call(op::Patients {}).await?;
    for status in all.iter_mut().filter(|one| one.update_withdrawn).filter_map(|one| one.status.as_mut()) {
        status.update = None;
    }
    let text = super::print::wearables(&all, &beds, now(), is_wide);
    // Ignore errors: a gateway of the first release has neither this request nor unpaired patients.
    let people = common.call(op::People { all: false }).await.unwrap_or_default();
    let without = people.iter().filter(|person| person.wearables.is_empty()).map(|person| &person.id);
    let without = patient_ids_line("without a device: ", without);
    line(&(text.trim_end().to_owned() + &without))
}

/// The intervals given by `--sample` and `--upload`.
#[derive(Debug, Clone, Copy)]
struct RequestedIntervals {
    sample: Option<Interval>,
    upload: Option<Interval>,
}

impl RequestedIntervals {
    fn new(sample: Option<Duration>, upload: Option<Duration>) -> Result<Self, IntervalError> {
        let interval = |typed: Option<Duration>| typed.map(Interval::try_from).transpose();
        let (sample, upload) = (interval(sample)?, interval(upload)?);
        sample.zip(upload).map(|(sample, upload)| Settings::new(sample, upload)).transpose()?;
        Ok(Self { sample, upload })
    }

    /// Applies the requested intervals. An omitted one changes only if needed to keep the sample interval no longer
    /// than the upload interval.
    fn applied_to(self, before: Cadence) -> Cadence {
        let [sample, upload] = [self.sample, self.upload].map(|typed| typed.map(Interval::millis));
        let sample_ms = sample.unwrap_or_else(|| before.sample_ms.min(upload.unwrap_or(u32::MAX)));
        Cadence { sample_ms, upload_ms: upload.unwrap_or_else(|| before.upload_ms.max(sample_ms)) }
    }

    /// Returns a confirmation prompt if the change delays any of these wearables' data.
    fn question(self, all: &[Cadence]) -> Option<String> {
        let is_slowed =
            |before: &&Cadence| self.applied_to(**before).age_by_design() > before.age_by_design();
        let slowed = all.iter().filter(is_slowed).count();
        let all = pluralise(all.len(), "wearable");
        (slowed > 0).then(|| format!("This delays the data from {slowed} of {all}: {SLOWER}. Continue?"))
    }
}

const SLOWER: &str =
    "current firmware still sends abnormal values at once; with older firmware, alarms come later";

/// A wearable's configured intervals. If an earlier version paired it, falls back to those that the device reports.
pub(super) fn cadence_of(wearable: &WearableView) -> Cadence {
    let intervals = wearable.status.as_ref().map(|status| (status.sample_ms, status.upload_ms));
    let can_be_set = |both: &(u32, u32)| [both.0, both.1].iter().all(|ms| Interval::try_from(*ms).is_ok());
    let known = wearable.set.or_else(|| intervals.filter(can_be_set));
    known.map_or(Cadence::UNTOLD, |(sample_ms, upload_ms)| Cadence { sample_ms, upload_ms })
}

/// Finds a wearable by name or UUID prefix.
pub(super) fn find_wearable<'a>(all: &'a [WearableView], typed: &str) -> Option<&'a WearableView> {
    let called = |is: fn(&str, &str) -> bool| {
        all.iter().find(|one| one.name.as_deref().is_some_and(|name| is(name, typed)))
    };
    let called = called(str::eq).or_else(|| called(str::eq_ignore_ascii_case));
    called.or_else(|| all.iter().find(|one| one.id.starts_with(&typed.to_ascii_lowercase())))
}

/// Sets the intervals of one wearable or a comma-separated list. `None` selects all configurable wearables.
pub(super) async fn settings(
    common: &CommonArgs,
    wearable: Option<String>,
    sample: Option<Duration>,
    upload: Option<Duration>,
    yes: bool,
) -> Result<(), ExitError> {
    if sample.or(upload).is_none() {
        let message = "specify what to change: --sample, --upload or both. To see the current intervals: gateway wearables --wide";
        return Err(exit::usage(message));
    }
    let wanted = RequestedIntervals::new(sample, upload).map_err(exit::usage)?;
    let request = |name, before| {
        let Cadence { sample_ms, upload_ms } = wanted.applied_to(before);
        op::Settings { name, sample_ms, upload_ms }
    };
    let called = device_names(common).await;
    let render = |set: &SettingsView| format_settings(set, &called(&set.wearable));
    let mut gateway = common.connect().await?;
    let mut all: Vec<WearableView> = gateway.ask(&Request::Wearables {}).await?;
    if let Some(list) =
        wearable.as_ref().filter(|typed| typed.contains(',') && find_wearable(&all, typed).is_none())
    {
        let unknown = |name| {
            exit::failed(format!("no wearable called {name} is paired and configurable; nothing was changed"))
        };
        let names = list.split(',').map(str::trim).filter(|name| !name.is_empty());
        let find = |name| {
            find_wearable(&all, name).filter(|one| !one.only_sends()).cloned().ok_or_else(|| unknown(name))
        };
        all = names.map(find).collect::<Result<_, _>>()?;
    } else if let Some(wearable) = wearable {
        // An unknown name is passed on, so that the gateway reports the error.
        let before = find_wearable(&all, &wearable).map_or(Cadence::UNTOLD, cadence_of);
        let slower = or_empty(wanted.question(&[before]), |_| format!("\n{SLOWER}"));
        let waits =
            upload.is_none() && wanted.applied_to(before).upload_ms > wanted.applied_to(before).sample_ms;
        let waits = if waits { "\nto receive the device's values sooner, also set --upload" } else { "" };
        let render =
            |set: &SettingsView| if set.kept_live { render(set) } else { render(set) + &slower + waits };
        return common.print(request(wearable, before), render).await;
    }
    all.sort_by_cached_key(|wearable| (natural_sort_key(&wearable.patient), wearable.name.clone()));
    all.retain(|wearable| !wearable.only_sends());
    if let Some(question) = wanted.question(&all.iter().map(cadence_of).collect::<Vec<_>>()) {
        require_confirmation(yes, &question)?;
    }
    let mut done: Vec<SettingsView> = Vec::new();
    for wearable in all {
        let set = gateway.ask(&request(wearable.id.clone(), cadence_of(&wearable)).into()).await?;
        if !common.json {
            line(&render(&set))?;
        }
        done.push(set);
    }
    match (common.json, done.is_empty()) {
        (true, _) => super::json(&done),
        (false, true) => line("no configurable wearable is paired; see: gateway wearables"),
        (false, false) => Ok(()),
    }
}

pub(super) async fn set_clock(common: &CommonArgs, wearable: Option<String>) -> Result<(), ExitError> {
    let called = device_names(common).await;
    let render = |set: &Vec<ClockSet>| {
        let describe = |set: &ClockSet| {
            format!("wearable {} was sent the time {}", called(&set.wearable), time::exactly(&set.time))
        };
        let none =
            "no connected wearable has a clock that needs setting and can be set; see: gateway wearables";
        if set.is_empty() { none.into() } else { set.iter().map(describe).collect::<Vec<_>>().join("\n") }
    };
    common.print(op::SetClock { name: wearable }, render).await
}

fn format_settings(set: &SettingsView, name: &str) -> String {
    let [sample, upload] = [set.sample_ms, set.upload_ms].map(interval);
    let when = if set.kept_live {
        "the device keeps sending live data while its patient's alarms, limits or NEWS2 require it"
    } else if set.told {
        "the change is being sent to the device"
    } else {
        "the change applies after the device's next login"
    };
    format!("wearable {name} will measure every {sample} and send every {upload}; {when}")
}

pub(super) async fn firmware_command(command: FirmwareCommand) -> Result<(), ExitError> {
    match command {
        FirmwareCommand::Publish { common, file: image, key, only } => {
            let image = read(&image, MAX_IMAGE)?;
            let key = key.as_deref().map(read_public_key).transpose()?;
            // Fetch these lists first: an error after publishing would leave it unclear whether the image was
            // published.
            let mut wearables = common.call(op::Wearables {}).await?;
            let tried = common.call(op::Firmware {}).await?;
            let is_for_all = only.is_empty();
            if !is_for_all {
                let ids: Vec<String> = only
                    .iter()
                    .filter_map(|name| Some(find_wearable(&wearables, name)?.id.clone()))
                    .collect();
                wearables.retain(|wearable| ids.contains(&wearable.id));
            }
            // An invalid image or name is passed on, so that the gateway reports the error.
            let offered = image::split(&image)
                .map(|(header, _)| Eligibility::of(header.hardware(), header.version(), &wearables))
                .unwrap_or_default();
            let published = common.call(op::PublishFirmware { image: hex::encode(image), key, only }).await?;
            let offered = if published.behind.is_some() { Eligibility::default() } else { offered };
            if common.json {
                let report =
                    Published { image: &published, offered: offered.fits, not_connected: offered.absent };
                return line(&serde_json::to_string(&report).unwrap_or_default());
            }
            let judged = if published.verified {
                "its signature was checked"
            } else {
                "its signature was not checked here; to check it, publish the image again with --key FILE"
            };
            let ImageView { image, version, hardware, length, .. } = &published;
            line(&format!("image {image}: version {version} for {hardware}, {length} bytes, {judged}"))?;
            if let Some(newer) = published.behind {
                return line(&format!(
                    "HELD BACK: image {newer} has a higher version, and is offered instead. If that image is faulty, stop its rollout: gateway firmware withdraw {newer}. {NO_WAY_BACK}"
                ));
            }
            line(&offered.sentence(hardware, if is_for_all { "here" } else { "that you named" }))?;
            if offered.higher > 0 {
                let wearables = pluralise(offered.higher, "wearable");
                line(&format!("NOT INSTALLED by {wearables} with a higher version. {NO_WAY_BACK}"))?;
            }
            let mut same = tried.iter().filter(|one| (&one.hardware, one.version) == (hardware, *version));
            if let Some(tried) = same.find(|one| one.image != *image) {
                line(&format!(
                    "the new image replaces image {}, which was limited to selected wearables",
                    tried.image
                ))?;
            }
            if offered.fits + offered.unknown > 0 {
                line(RESTART_WARNING)?;
            }
            if offered.fits > 0 {
                line("to follow the update's progress: gateway wearables --wide")?;
            }
            if !is_for_all {
                line(
                    "only these wearables are offered the image, and only until the gateway is restarted. To offer it to all, run the command again without --only",
                )?;
            }
            Ok(())
        }
        FirmwareCommand::List { common } => {
            let called = device_names(&common).await;
            common.print(op::Firmware {}, |images| firmware(images, &called)).await
        }
        FirmwareCommand::Withdraw { common, image } => {
            let all = common.call(op::Firmware {}).await?;
            let known = all.iter().find(|known| known.image == image);
            let meant = all.iter().filter(|other| known.is_none() && other.version == image);
            let meant: Vec<String> = meant
                .map(|one| format!("version {image} for {} is image {}", one.hardware, one.image))
                .collect();
            if !meant.is_empty() {
                let message =
                    format!("there is no image {image}, and nothing was withdrawn; {}", meant.join(", "));
                return Err(exit::failed(message));
            }
            let what = known.map(|known| format!(" (version {} for {})", known.version, known.hardware));
            let next =
                all.iter().filter(|other| other.behind == Some(image)).max_by_key(|other| other.version);
            let next = next.map(|ImageView { image, version, .. }| {
                format!("\nimage {image} (version {version}) is offered instead: only devices below version {version} install it, and restart")
            });
            let wearables = common.call(op::Wearables {}).await?;
            let kept = known.and_then(|known| still_running_line(known, &wearables));
            let kept = kept.map(|kept| format!("{kept}\n{NO_WAY_BACK}"));
            let [what, next, kept] = [what, next, kept].map(Option::unwrap_or_default);
            let render = |image: &u32| format!("image {image}{what} is withdrawn{next}{kept}");
            common.print(op::WithdrawFirmware { image }, render).await
        }
    }
}

/// An output line that names the wearables reported to run this image, if any.
fn still_running_line(image: &ImageView, wearables: &[WearableView]) -> Option<String> {
    let runs = |is: &StatusView| is.hardware == image.hardware && is.firmware_version == image.version;
    let running = wearables.iter().filter(|one| one.status.as_ref().is_some_and(runs));
    let names: Vec<&str> = running.map(WearableView::name_or_id).collect();
    (!names.is_empty()).then(|| format!("\nSTILL RUNNING IT: {}", names.join(", ")))
}

fn read(path: &Path, limit: usize) -> Result<Vec<u8>, ExitError> {
    file::read(path, limit).map_err(|error| exit::in_file(Exit::Usage, path, error))
}

/// Reads a manufacturer's public key file, rejecting a private key.
pub(super) fn read_public_key(path: &Path) -> Result<String, ExitError> {
    let (bytes, path) = (read(path, MAX_KEY_FILE)?, path.display());
    let text = file::text(&bytes)
        .map_err(|why| exit::usage(format!("{path} is not a manufacturer's key: {why}")))?;
    if text.starts_with("secret ") {
        return Err(exit::usage(format!("{path} is the private key; use the public key, {path}.pub")));
    }
    Ok(text.trim().to_owned())
}

/// The `--json` output of `gateway firmware publish`.
#[derive(Serialize)]
struct Published<'a> {
    #[serde(flatten)]
    image: &'a ImageView,
    /// Number of wearables that are offered the image.
    offered: usize,
    /// Number of wearables that are offered the image but are offline.
    not_connected: usize,
}

/// Counts of wearables by eligibility for a firmware image, based on their last status reports.
#[derive(Debug, Default, PartialEq)]
struct Eligibility {
    fits: usize,
    /// Eligible wearables that are offline.
    absent: usize,
    /// Wearables that already run this version or a newer one.
    up_to_date: usize,
    /// Wearables that run a newer version.
    higher: usize,
    /// Wearables that have not reported their status since the gateway started.
    unknown: usize,
    /// Hardware types that do not match the image.
    others: BTreeSet<String>,
}

impl Eligibility {
    fn of(hardware: &str, version: u32, wearables: &[WearableView]) -> Self {
        let mut offered = Self::default();
        // Send-only devices (legacy devices and MQTT monitors) receive no firmware.
        for wearable in wearables.iter().filter(|wearable| !wearable.only_sends()) {
            match &wearable.status {
                None => offered.unknown += 1,
                Some(is) if is.hardware != hardware => {
                    offered.others.insert(is.hardware.clone());
                }
                Some(is) if is.firmware_version >= version => {
                    offered.up_to_date += 1;
                    offered.higher += usize::from(is.firmware_version > version);
                }
                Some(_) => {
                    offered.fits += 1;
                    offered.absent += usize::from(!wearable.connected);
                }
            }
        }
        offered
    }

    fn sentence(&self, hardware: &str, which: &str) -> String {
        let Self { fits, absent, up_to_date, unknown, others, .. } = self;
        let mut text = match (fits, up_to_date) {
            (0, 0) if others.is_empty() => format!("no wearable {which} has reported its hardware yet"),
            (0, 0) => {
                let others = others.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
                format!("no wearable {which} has the hardware {hardware}; found: {others}")
            }
            (0, _) => "all compatible wearables run this version or a newer one".to_owned(),
            (fits, _) => format!("offered to {fits} wearable{}", if *fits == 1 { "" } else { "s" }),
        };
        if *absent > 0 {
            text += &format!(
                ", {absent} of them not connected now: they are offered the image when they reconnect"
            );
        }
        if *fits > 0 && *up_to_date > 0 {
            text += &format!("; {up_to_date} run this version or a higher one, and keep it");
        }
        if *unknown > 0 {
            text += &format!(
                "; {unknown} not seen since the gateway started: they are offered the image when they connect, if it is compatible"
            );
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn wanted(sample: Option<u64>, upload: Option<u64>) -> RequestedIntervals {
        RequestedIntervals::new(sample.map(Duration::from_secs), upload.map(Duration::from_secs)).unwrap()
    }

    const fn every(sample: u32, upload: u32) -> Cadence {
        Cadence { sample_ms: sample * 1_000, upload_ms: upload * 1_000 }
    }

    #[test]
    fn omitted_interval_changes_only_to_stay_valid() {
        assert_eq!(wanted(Some(1), None).applied_to(every(30, 60)), every(1, 60));
        assert_eq!(wanted(None, Some(300)).applied_to(every(30, 60)), every(30, 300));
        assert_eq!(wanted(Some(120), None).applied_to(every(30, 60)), every(120, 120));
        assert_eq!(wanted(None, Some(1)).applied_to(every(30, 60)), every(1, 1));
    }

    #[test]
    fn bulk_change_prompts_only_if_it_slows_a_wearable() {
        let all = [every(1, 1), every(1, 60), every(1, 300)];
        assert!(
            wanted(None, Some(60))
                .question(&all)
                .unwrap()
                .starts_with("This delays the data from 1 of 3 wearables")
        );
        assert_eq!(wanted(None, Some(60)).question(&all[1..]), None);
        assert_eq!(wanted(Some(1), None).question(&all), None);
    }

    #[test]
    fn publishing_reports_which_wearables_get_the_image() {
        let wearable = |hardware: Option<&str>, version: u32, connected: bool| -> WearableView {
            let status = hardware.map(|hardware| {
                json!({
                    "sample_ms": 1, "upload_ms": 1, "reconnects": 0, "waiting": 0, "lost": 0, "firmware": "",
                    "firmware_version": version, "hardware": hardware, "age_ms": 0,
                })
            });
            let view = json!({
                "id": "", "patient": "P001", "connected": connected, "overdue": false, "status": status,
            });
            serde_json::from_value(view).unwrap()
        };
        let describe = |wearables: &[WearableView]| Eligibility::of("x", 7, wearables).sentence("x", "here");
        let others =
            [wearable(Some("z"), 1, true), wearable(Some("y"), 1, false), wearable(Some("y"), 1, true)];
        assert_eq!(describe(&others), "no wearable here has the hardware x; found: y, z");
        let [here, away, newer] =
            [(6, true), (6, false), (7, true)].map(|(v, there)| wearable(Some("x"), v, there));
        assert_eq!(describe(std::slice::from_ref(&here)), "offered to 1 wearable");
        let text = describe(&[here, away, newer.clone(), wearable(None, 0, false)]);
        assert!(
            text.starts_with("offered to 2 wearables, 1 of them not connected now")
                && text.contains("; 1 run this version or a higher one, and keep it; 1 not seen")
        );
        assert_eq!(Eligibility::of("x", 7, &[newer.clone(), wearable(Some("x"), 8, true)]).higher, 1);
        assert!(describe(&[newer]).contains("run this version"));
    }
}
