//! `wearable factory`: makes one device's identity, its manifest and its label.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
};

use anyhow::Context;
use clap::Args as Arguments;
use crypto::{Secret, identity::SigningKey, purpose::StorageKey};
use host::{
    clock::Clock,
    datadir::{self, DataDir},
    entropy::system_rng,
    exit::{Exit, Stop},
    file,
};
use protocol::{
    id::{DeviceId, HardwareId},
    image::Header,
};
pub use provision::manifest::{Manifest, Serial};
use provision::{hotspot::Folder, label::Label, manifest::LONGEST};
use rand_core::Rng;
use serde_json::json;

use crate::{agent, maker as key};
pub use crate::{
    agent::HARDWARE,
    identity::{DEVICE_ID, FLASH, MAKER, STORAGE_KEY},
};

/// What a person typed behind `factory`.
#[derive(Debug, Clone, Arguments)]
#[command(
    override_usage = "maker factory [OPTIONS] --serial <SN-...> --key <FILE> --label <FILE.svg>\n       \
                      maker factory [OPTIONS] --check <FILE.json> --key <FILE>",
    after_help = "The device's folder is --data-dir, else $VITALWARD_HOME or ~/.local/share/vitalward, wearable-SN-...; start the \
                  device with --name SN-... (or its --data-dir). Without --hardware it is a SIMULATED device, and marked so. \
                  It takes firmware that is signed with this key; a simulated device that was not made here takes none."
)]
pub struct FactoryArgs {
    /// The serial number: SN- and up to 24 of A-Z 0-9 -
    #[arg(long, value_name = "SN-...", required_unless_present = "check")]
    pub serial: Option<Serial>,

    /// The maker's private key; with --check, the public one
    #[arg(long, value_name = "FILE")]
    pub key: PathBuf,

    /// Where to write the label (SVG, 62 x 29 mm), which has the hotspot's passphrase; it must not exist
    #[arg(long, value_name = "FILE.svg", required_unless_present = "check")]
    pub label: Option<PathBuf>,

    /// Where to write the signed manifest; it must not exist
    #[arg(long, value_name = "FILE.json")]
    pub manifest: Option<PathBuf>,

    /// What the device is
    #[arg(long, value_name = "ID", default_value = HARDWARE)]
    pub hardware: HardwareId,

    /// The device's folder
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,

    /// Make nothing; check this manifest's signature and show it
    #[arg(long, value_name = "FILE.json", conflicts_with_all = ["serial", "label", "manifest", "data_dir"])]
    pub check: Option<PathBuf>,

    /// One JSON object in place of a sentence
    #[arg(long)]
    pub json: bool,
}

fn described(manifest: &Manifest) -> String {
    let Manifest { serial, device, hardware, made, simulated } = manifest;
    let simulated = if *simulated { "SIMULATED " } else { "" };
    format!(
        "{simulated}device {} ({device}), {hardware}, made {}",
        serial.as_str(),
        wearable_core::clock::utc(*made)
    )
}

/// Makes a device, or checks a manifest, and says so.
///
/// # Errors
/// [`Stop`]: files that cannot be used, or a manifest that is refused.
pub fn run(args: &FactoryArgs, out: &mut impl Write) -> anyhow::Result<()> {
    let (manifest, places) = match (&args.check, &args.serial, &args.label) {
        (Some(path), ..) => (check(path, &args.key)?, "its maker signed that\n".into()),
        (None, Some(serial), Some(label)) => {
            let Made { manifest, folder } = make(args, serial, label)?;
            (manifest, places(args, serial, label, &folder))
        }
        _ => return Err(Stop::new(Exit::Usage, "give --serial and --label, or --check").into()),
    };
    if args.json {
        let fields = json!({
            "serial": manifest.serial,
            "device": manifest.device.to_string(),
            "hardware": manifest.hardware,
            "simulated": manifest.simulated,
        });
        writeln!(out, "{fields}")?;
    } else {
        write!(out, "{}\n{places}", described(&manifest))?;
    }
    Ok(())
}

/// Where everything is, and what to do next.
fn places(args: &FactoryArgs, serial: &Serial, label: &Path, folder: &Path) -> String {
    let label = format!("label     {}\n", label.display());
    let manifest =
        args.manifest.as_ref().map_or_else(String::new, |path| format!("manifest  {}\n", path.display()));
    let folder_line = format!("folder    {}\n", folder.display());
    let place =
        args.data_dir.as_ref().map_or_else(String::new, |_| format!(" --data-dir {}", folder.display()));
    let next = if args.hardware.as_str() == HARDWARE {
        format!(
            "start it  wearable --name {} --provision{place}\n          it shows a QR code for `gateway provision`; with --show-code instead, a code for `gateway pair`\n",
            serial.as_str()
        )
    } else {
        String::new()
    };
    label + &manifest + &folder_line + &next
}

fn check(path: &Path, key: &Path) -> anyhow::Result<Manifest> {
    let bytes = key::read_bounded(path, LONGEST)?;
    // What is no text is no manifest either.
    let text = file::text(&bytes).unwrap_or_default();
    Manifest::verify(text.as_bytes(), &key::read_public(key)?)
        .map_err(|why| Stop::new(Exit::Failed, format!("{} {why}", path.display())).into())
}

/// A device that was just made.
struct Made {
    manifest: Manifest,
    folder: PathBuf,
}

fn make(args: &FactoryArgs, serial: &Serial, label_path: &Path) -> anyhow::Result<Made> {
    let key = key::read_secret(&args.key)?;
    // By components: behind a slash at the end, the workbench's name would be one inside of it.
    let given = datadir::resolve("wearable", serial.as_str(), args.data_dir.as_deref(), true)?;
    let folder: PathBuf = given.components().collect();
    if folder.file_name().is_none() {
        let said = format!(
            "{} has no name of its own; give --data-dir a folder that is to be made",
            given.display()
        );
        return Err(Stop::new(Exit::Usage, said).into());
    }
    for path in args.manifest.iter().map(PathBuf::as_path).chain([label_path]) {
        if path.exists() {
            return Err(key::exists(path).into());
        }
    }
    if fs::read_dir(&folder).is_ok_and(|mut files| files.next().is_some()) {
        let said = format!("{} is a device already; give another --serial or --data-dir", folder.display());
        return Err(Stop::new(Exit::Usage, said).into());
    }
    // Nothing is a device before all of it is there: it is made beside its place and moved there last.
    let dir = workbench(&folder)?;
    let mut random = [0; 16];
    system_rng().fill_bytes(&mut random);
    let manifest = Manifest {
        serial: serial.clone(),
        device: DeviceId::from_random(random),
        hardware: args.hardware.clone(),
        made: Clock::start().now().wall,
        simulated: args.hardware.as_str() == HARDWARE,
    };
    let label = Label {
        kind: "wearable",
        serial: serial.as_str(),
        id: &manifest.device.to_string(),
        hardware: manifest.hardware.as_str(),
        simulated: manifest.simulated,
        hotspot: &Folder::within(dir.path()).make_label(&mut system_rng())?,
    };
    let svg = label.svg().context("the label's text is too long")?;
    let signed = manifest.sign(&key)?;
    if manifest.simulated {
        install_program(&dir, &key, &args.hardware)?;
    }
    let storage: Secret<StorageKey> = Secret::generate(&mut system_rng());
    dir.write(STORAGE_KEY, storage.expose()).map_err(Stop::from)?;
    let public = hex::encode(key.verifying_key().to_bytes());
    dir.write(MAKER, format!("{public}\n").as_bytes()).map_err(Stop::from)?;
    dir.write(DEVICE_ID, format!("{}\n", manifest.device).as_bytes()).map_err(Stop::from)?;
    let papers = [(label_path, svg.as_bytes(), 0o600)];
    let mut papers =
        papers.into_iter().chain(args.manifest.as_deref().map(|path| (path, signed.as_slice(), 0o644)));
    let mut written = Vec::new();
    let placed = papers
        .try_for_each(|(path, bytes, mode)| key::create(path, bytes, mode).map(|()| written.push(path)))
        .and_then(|()| place(dir.path(), &folder));
    if let Err(stop) = placed {
        // Papers of a device that is not there would only be in the way of the next try.
        written.into_iter().for_each(|path| drop(fs::remove_file(path)));
        return Err(stop.into());
    }
    Ok(Made { manifest, folder })
}

/// Where the device is made. What a making that was cut off left there is cleared away.
fn workbench(folder: &Path) -> Result<DataDir, Stop> {
    let mut name = folder.as_os_str().to_owned();
    name.push(".making");
    let dir = DataDir::open(Path::new(&name))?;
    for name in [FLASH, STORAGE_KEY, MAKER, DEVICE_ID] {
        match fs::remove_file(dir.path().join(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                let said = format!("cannot clear {}: {error}", dir.path().display());
                return Err(Stop::new(Exit::Configuration, said));
            }
            _ => {}
        }
    }
    Ok(dir)
}

/// The last step, whole or not at all.
fn place(workbench: &Path, folder: &Path) -> Result<(), Stop> {
    let parent =
        folder.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."));
    fs::rename(workbench, folder).and_then(|()| File::open(parent)?.sync_all()).map_err(|error| {
        Stop::new(Exit::Configuration, format!("cannot place the device in {}: {error}", folder.display()))
    })
}

/// The simulator's own program stands in its flash as a signed image of version 1, so that updates have something to come
/// after and to fall back to.
fn install_program(dir: &DataDir, key: &SigningKey, hardware: &HardwareId) -> anyhow::Result<()> {
    let body = concat!("SIMULATED firmware, vitalward-sim ", env!("CARGO_PKG_VERSION")).as_bytes();
    let header = Header::sign(body, hardware, 1, key)?;
    let image = [header.bytes().as_slice(), body].concat();
    agent::install_first(dir, key.verifying_key(), &image).context("cannot write the flash's file")??;
    Ok(())
}
