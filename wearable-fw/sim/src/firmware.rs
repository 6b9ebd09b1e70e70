//! `wearable firmware`: generates keys, and signs and verifies firmware images before a gateway publishes them as
//! over-the-air (OTA) updates. [`protocol::image`] defines the format.

use std::{io::Write, path::PathBuf};

use clap::{Args as Arguments, Subcommand};
use host::{
    entropy::system_rng,
    exit::{Exit, ExitError},
};
use protocol::{
    id::HardwareId,
    image::{self, HEADER, Header, MAX_BODY, MakerId, Refusal},
};
use serde_json::{Value, json};

use crate::maker as key;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::FirmwareCommand as FirmwareVerb;

fn parse_version(text: &str) -> Result<u32, &'static str> {
    text.parse()
        .ok()
        .filter(|version| *version > 0)
        .ok_or("the version must be a whole number of 1 or more, such as 7")
}

/// Arguments of `wearable firmware`.
#[derive(Debug, Clone, Arguments)]
pub struct FirmwareArgs {
    /// The command to run
    #[command(subcommand)]
    pub verb: FirmwareCommand,

    /// Print the result as JSON
    #[arg(long, global = true)]
    pub json: bool,
}

/// The firmware subcommands.
#[derive(Debug, Clone, Subcommand)]
pub enum FirmwareCommand {
    /// Generate a manufacturer key pair: keep FILE secret, and install FILE.pub on devices and gateways
    Keygen {
        /// Output file for the private key; must not exist
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Sign a firmware image
    Sign {
        /// The unsigned firmware image, at most 1 MiB
        image: PathBuf,
        /// The manufacturer's private key
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
        /// ID of the hardware that the image was built for
        #[arg(long, value_name = "ID")]
        hardware: HardwareId,
        /// Firmware version, starting at 1; must be higher than all earlier versions
        #[arg(long, value_name = "N", value_parser = parse_version)]
        version: u32,
        /// Output file for the signed image; must not exist
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Verify a signed image as a device would; exits with status 1 if it is invalid
    Verify {
        /// The signed firmware image
        file: PathBuf,
        /// The manufacturer's public key
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
    },
}

/// Runs a firmware command and prints the result.
///
/// # Errors
/// [`ExitError`] if a file is unusable or the image is invalid.
pub fn run(args: &FirmwareArgs, out: &mut impl Write) -> anyhow::Result<()> {
    let (fields, sentence) = match &args.verb {
        FirmwareCommand::Keygen { out } => {
            let (key, public) = key::generate(out, &mut system_rng())?;
            let (secret, public) = (out.display(), public.display());
            (
                json!({ "maker": MakerId::of(&key).to_string(), "secret": secret.to_string(), "public": public.to_string() }),
                format!(
                    "{secret} signs firmware: keep it secret and back it up, because no update can change a device's key. Install {public} on devices and gateways."
                ),
            )
        }
        FirmwareCommand::Sign { image, key, hardware, version, out } => {
            let key = key::read_secret(key)?;
            let body = key::read_bounded(image, HEADER + MAX_BODY as usize)?;
            if let Ok((signed, _)) = image::split(&body) {
                let message = format!("{} is signed already: {}", image.display(), describe_header(&signed));
                return Err(ExitError::new(Exit::Usage, message).into());
            }
            if body.is_empty() {
                return Err(ExitError::new(Exit::Usage, format!("{} is empty", image.display())).into());
            }
            let header = Header::sign(&body, hardware, *version, &key)
                .map_err(|refusal| ExitError::new(Exit::Usage, format!("{} {refusal}", image.display())))?;
            key::create(out, &[header.bytes().as_slice(), &body].concat(), 0o644)?;
            (fields_of(&header), format!("{}: {}", out.display(), describe_header(&header)))
        }
        FirmwareCommand::Verify { file, key } => {
            let key = key::read_public(key)?;
            let bytes = key::read_bounded(file, HEADER + MAX_BODY as usize)?;
            match verified(&bytes, &key) {
                Ok(header) => {
                    (fields_of(&header), format!("{}: good, {}", file.display(), describe_header(&header)))
                }
                Err(refusal) => {
                    if args.json {
                        writeln!(out, "{}", json!({ "refused": refusal.to_string(), "code": refusal.0 }))?;
                    }
                    return Err(ExitError::new(Exit::Failed, format!("{} {refusal}", file.display())).into());
                }
            }
        }
    };
    let text = if args.json { fields.to_string() } else { sentence };
    writeln!(out, "{text}")?;
    Ok(())
}

fn verified(file: &[u8], key: &crypto::identity::VerifyingKey) -> Result<Header, Refusal> {
    let (header, body) = image::split(file)?;
    header.verify(key)?;
    header.check_body(body)?;
    Ok(header)
}

fn fields_of(header: &Header) -> Value {
    json!({
        "hardware": header.hardware(),
        "version": header.version(),
        "length": header.length(),
        "maker": header.maker().to_string(),
    })
}

fn describe_header(header: &Header) -> String {
    format!(
        "version {} for {}, {} bytes, signed by maker {}",
        header.version(),
        header.hardware(),
        header.length(),
        header.maker()
    )
}
