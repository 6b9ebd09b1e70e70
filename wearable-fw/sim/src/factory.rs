//! `wearable factory`: creates a device's identity, manifest and label.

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
    exit::{Exit, ExitError},
    file,
};
use protocol::{
    id::{DeviceId, HardwareId},
    image::Header,
};
pub use provision::manifest::{Manifest, Serial};
use provision::{hotspot::HotspotDir, label::Label, manifest::MAX_MANIFEST_BYTES};
use rand_core::Rng;
use serde_json::json;

use crate::{agent, maker as key};
pub use crate::{
    agent::HARDWARE,
    identity::{DEVICE_ID, FLASH, MAKER, STORAGE_KEY},
};

/// Arguments of `wearable factory`.
#[derive(Debug, Clone, Arguments)]
#[command(
    override_usage = "maker factory [OPTIONS] --serial <SN-...> --key <FILE> --label <FILE.svg>\n       \
                      maker factory [OPTIONS] --check <FILE.json> --key <FILE>",
    after_help = "The device is stored in --data-dir, by default wearable-SN-... in $VITALWARD_HOME or ~/.local/share/vitalward. \
                  Start it with --name SN-... (or its --data-dir). Without --hardware, the device is SIMULATED and marked as such. \
                  It accepts firmware signed with --key. Simulated devices created in any other way accept no firmware updates."
)]
pub struct FactoryArgs {
    /// The serial number: SN- and up to 24 of A-Z 0-9 -
    #[arg(long, value_name = "SN-...", required_unless_present = "check")]
    pub serial: Option<Serial>,

    /// The manufacturer's private key, or the public key with --check
    #[arg(long, value_name = "FILE")]
    pub key: PathBuf,

    /// Output file for the label (SVG, 62 x 29 mm), which includes the hotspot passphrase; must not exist
    #[arg(long, value_name = "FILE.svg", required_unless_present = "check")]
    pub label: Option<PathBuf>,

    /// Output file for the signed manifest; must not exist
    #[arg(long, value_name = "FILE.json")]
    pub manifest: Option<PathBuf>,

    /// The device's hardware ID
    #[arg(long, value_name = "ID", default_value = HARDWARE)]
    pub hardware: HardwareId,

    /// The device's data directory
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,

    /// Verify and show this manifest instead of creating a device
    #[arg(long, value_name = "FILE.json", conflicts_with_all = ["serial", "label", "manifest", "data_dir"])]
    pub check: Option<PathBuf>,

    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

fn describe_manifest(manifest: &Manifest) -> String {
    let Manifest { serial, device, hardware, made, simulated } = manifest;
    let simulated = if *simulated { "SIMULATED " } else { "" };
    format!(
        "{simulated}device {} ({device}), {hardware}, made {}",
        serial.as_str(),
        wearable_core::clock::utc(*made)
    )
}

/// Creates a device or verifies a manifest, and prints the result.
///
/// # Errors
/// [`ExitError`] if a file is unusable or the manifest is invalid.
pub fn run(args: &FactoryArgs, out: &mut impl Write) -> anyhow::Result<()> {
    let (manifest, places) = match (&args.check, &args.serial, &args.label) {
        (Some(path), ..) => (check(path, &args.key)?, "the manufacturer's signature is valid\n".into()),
        (None, Some(serial), Some(label)) => {
            let CreatedDevice { manifest, folder } = make(args, serial, label)?;
            (manifest, output_summary(args, serial, label, &folder))
        }
        _ => {
            return Err(ExitError::new(
                Exit::Usage,
                "give --serial and --label to create a device, or --check to verify a manifest",
            )
            .into());
        }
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
        write!(out, "{}\n{places}", describe_manifest(&manifest))?;
    }
    Ok(())
}

/// Lists the created files and the command that starts the device.
fn output_summary(args: &FactoryArgs, serial: &Serial, label: &Path, folder: &Path) -> String {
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
    let bytes = key::read_bounded(path, MAX_MANIFEST_BYTES)?;
    // Treat a binary file as empty, so that it is reported as an invalid manifest.
    let text = file::text(&bytes).unwrap_or_default();
    Manifest::verify(text.as_bytes(), &key::read_public(key)?)
        .map_err(|why| ExitError::new(Exit::Failed, format!("{} {why}", path.display())).into())
}

/// A newly created device.
struct CreatedDevice {
    manifest: Manifest,
    folder: PathBuf,
}

fn make(args: &FactoryArgs, serial: &Serial, label_path: &Path) -> anyhow::Result<CreatedDevice> {
    let key = key::read_secret(&args.key)?;
    // Strip any trailing slash, or the staging directory would be created inside the target directory.
    let given = datadir::resolve("wearable", serial.as_str(), args.data_dir.as_deref(), true)?;
    let folder: PathBuf = given.components().collect();
    if folder.file_name().is_none() {
        let message = format!(
            "{} does not end in a directory name; set --data-dir to the directory to create",
            given.display()
        );
        return Err(ExitError::new(Exit::Usage, message).into());
    }
    for path in args.manifest.iter().map(PathBuf::as_path).chain([label_path]) {
        if path.exists() {
            return Err(key::exists(path).into());
        }
    }
    if fs::read_dir(&folder).is_ok_and(|mut files| files.next().is_some()) {
        let message =
            format!("{} already contains a device; use another --serial or --data-dir", folder.display());
        return Err(ExitError::new(Exit::Usage, message).into());
    }
    // Build the device in a staging directory and rename that last, so that creation is atomic.
    let dir = staging_dir(&folder)?;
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
        hotspot: &HotspotDir::within(dir.path()).make_label(&mut system_rng())?,
    };
    let svg = label.svg().context("the device label's text is too long for a QR code")?;
    let signed = manifest.sign(&key)?;
    if manifest.simulated {
        install_program(&dir, &key, &args.hardware)?;
    }
    let storage: Secret<StorageKey> = Secret::generate(&mut system_rng());
    dir.write(STORAGE_KEY, storage.expose()).map_err(ExitError::from)?;
    let public = hex::encode(key.verifying_key().to_bytes());
    dir.write(MAKER, format!("{public}\n").as_bytes()).map_err(ExitError::from)?;
    dir.write(DEVICE_ID, format!("{}\n", manifest.device).as_bytes()).map_err(ExitError::from)?;
    let papers = [(label_path, svg.as_bytes(), 0o600)];
    let mut papers =
        papers.into_iter().chain(args.manifest.as_deref().map(|path| (path, signed.as_slice(), 0o644)));
    let mut written = Vec::new();
    let placed = papers
        .try_for_each(|(path, bytes, mode)| key::create(path, bytes, mode).map(|()| written.push(path)))
        .and_then(|()| place(dir.path(), &folder));
    if let Err(stop) = placed {
        // Remove the label and manifest, which would otherwise block a retry.
        written.into_iter().for_each(|path| drop(fs::remove_file(path)));
        return Err(stop.into());
    }
    Ok(CreatedDevice { manifest, folder })
}

/// Opens the staging directory and removes leftovers from an interrupted run.
fn staging_dir(folder: &Path) -> Result<DataDir, ExitError> {
    let mut name = folder.as_os_str().to_owned();
    name.push(".making");
    let dir = DataDir::open(Path::new(&name))?;
    for name in [FLASH, STORAGE_KEY, MAKER, DEVICE_ID] {
        match fs::remove_file(dir.path().join(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                let message = format!("cannot clear {}: {error}", dir.path().display());
                return Err(ExitError::new(Exit::Configuration, message));
            }
            _ => {}
        }
    }
    Ok(dir)
}

/// Atomically moves the staging directory to its final path.
fn place(workbench: &Path, folder: &Path) -> Result<(), ExitError> {
    let parent =
        folder.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."));
    fs::rename(workbench, folder).and_then(|()| File::open(parent)?.sync_all()).map_err(|error| {
        ExitError::new(
            Exit::Configuration,
            format!("cannot move the new device's files to {}: {error}", folder.display()),
        )
    })
}

/// Installs a signed placeholder image as version 1, so that updates have a version to replace and roll back to.
fn install_program(dir: &DataDir, key: &SigningKey, hardware: &HardwareId) -> anyhow::Result<()> {
    let body = concat!("SIMULATED firmware, vitalward-sim ", env!("CARGO_PKG_VERSION")).as_bytes();
    let header = Header::sign(body, hardware, 1, key)?;
    let image = [header.bytes().as_slice(), body].concat();
    agent::install_first(dir, key.verifying_key(), &image).context("cannot write the flash file")??;
    Ok(())
}
