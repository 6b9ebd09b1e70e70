//! `wearable ctl`: the command-line client of the control socket.

use std::{io::Write, path::PathBuf, time::Duration};

use anyhow::Context;
use clap::Args as Arguments;
use host::{
    control::{CONTROL_REPLY_TIMEOUT, ControlClient, answered_within},
    datadir,
    exit::{Exit, ExitError},
};
use protocol::id::WearableName;
use provision::view::View;
use serde_json::{Value, json};

use crate::{
    act::{self, SimCommand, UserInput},
    control::Request,
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::DEFAULT_NAME as FIRST;

/// Selects a running wearable.
#[derive(Debug, Clone, Arguments)]
pub struct Target {
    /// Device name [default: W001 if it exists, otherwise the only running wearable]
    #[arg(long, value_name = "NAME")]
    pub name: Option<WearableName>,

    /// The wearable's data directory
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
}

impl Target {
    /// Returns the wearable's data directory.
    ///
    /// # Errors
    /// [`ExitError`] if it cannot be determined.
    #[deprecated(note = "use `host::datadir::resolve`")]
    pub fn folder(&self) -> Result<PathBuf, ExitError> {
        let name = self.name.as_ref().map_or(DEFAULT_NAME, WearableName::as_str);
        Ok(datadir::resolve("wearable", name, self.data_dir.as_deref(), false)?)
    }

    /// Connects to the selected wearable's control socket.
    async fn connect(&self) -> Result<ControlClient, ExitError> {
        let usual = self.name.as_ref().map_or(DEFAULT_NAME, WearableName::as_str);
        let (name, folder) = match &self.data_dir {
            Some(folder) => (usual.to_owned(), folder.clone()),
            None => {
                let home = datadir::home()?;
                let place = |name: &str| home.join(format!("wearable-{name}"));
                let kept = datadir::existing(&home, "wearable");
                let name = match &self.name {
                    Some(name) => require_known(name.as_str(), &kept)?,
                    None => {
                        let running = kept.iter().filter(|name| datadir::is_in_use(&place(name)));
                        default_target(&running.cloned().collect::<Vec<_>>(), &kept)?
                    }
                };
                let folder = place(&name);
                (name, folder)
            }
        };
        ControlClient::connect("wearable", &folder).await.map_err(|_| {
            let message =
                format!("wearable {name} is not running here; start it with: wearable --name {name}");
            ExitError::new(Exit::Unavailable, message)
        })
    }
}

/// The name of the first wearable on a machine.
pub const DEFAULT_NAME: &str = "W001";

/// Chooses the wearable to control when `--name` is omitted.
fn default_target(running: &[String], kept: &[String]) -> Result<String, ExitError> {
    match (running, kept) {
        // Scripts rely on W001 being the default whenever it exists, even if it is not running.
        ([only], _) | ([], [only]) if !kept.iter().any(|name| name == DEFAULT_NAME) => Ok(only.clone()),
        _ => require_known(DEFAULT_NAME, kept),
    }
}

fn require_known(name: &str, kept: &[String]) -> Result<String, ExitError> {
    if kept.is_empty() || kept.iter().any(|kept| kept == name) {
        return Ok(name.to_owned());
    }
    Err(ExitError::new(
        Exit::Usage,
        format!(
            "no wearable named {name} is stored here; choose a wearable with --name: {}",
            kept.join(", ")
        ),
    ))
}

/// Arguments of `wearable ctl`.
#[derive(Debug, Clone, Arguments)]
#[command(after_help = format!("WORDS:\n  status | watch | words\n{}", act::COMMAND_HELP))]
pub struct CtlArgs {
    /// The wearable to control
    #[command(flatten)]
    pub target: Target,

    /// Print the result of `status` or `provision` as JSON
    #[arg(long)]
    pub json: bool,

    /// The command to run, such as: finger off
    #[arg(value_name = "WORDS", required = true, allow_negative_numbers = true)]
    pub words: Vec<String>,
}

/// Arguments of `wearable press`.
#[derive(Debug, Clone, Arguments)]
pub struct PressArgs {
    /// The wearable to control
    #[command(flatten)]
    pub target: Target,

    /// Seconds to hold the button: 2 opens a pairing window, 10 requests a factory reset
    #[arg(long, value_name = "SECONDS")]
    pub hold: Option<String>,
}

impl From<PressArgs> for CtlArgs {
    fn from(PressArgs { target, hold }: PressArgs) -> Self {
        let words = hold.map_or_else(|| "press".into(), |seconds| format!("hold {seconds}"));
        Self { target, json: false, words: vec!["button".into(), words] }
    }
}

/// Runs a simulator command, `status`, `watch` or `words`.
///
/// # Errors
/// An [`ExitError`] if the command is invalid, the wearable is not running, or it rejects the command.
pub async fn run(args: &CtlArgs, out: &mut (impl Write + Send)) -> anyhow::Result<()> {
    let request = match args.words.join(" ").as_str() {
        "words" => return Ok(writeln!(out, "status | watch | words\n{}", act::COMMAND_HELP)?),
        "status" => Request::Status {},
        "watch" => Request::Watch {},
        words => {
            let what: SimCommand = words.parse().map_err(|unclear: act::ParseCommandError| {
                ExitError::new(Exit::Usage, unclear.to_string())
            })?;
            Request::Do { what }
        }
    };
    let mut wearable = args.target.connect().await?;
    let takes = match request {
        Request::Watch {} => {
            wearable.send(&request).await.context("lost the connection to the wearable")?;
            while let Some(line) = wearable.next_event::<Value>().await {
                writeln!(out, "{line}")?;
                out.flush()?;
            }
            return Ok(());
        }
        Request::Do { what: SimCommand::Person(UserInput::Press(millis)) } => {
            Duration::from_millis(millis.into())
        }
        _ => Duration::ZERO,
    };
    let answer = answered_within(
        "wearable",
        CONTROL_REPLY_TIMEOUT + takes,
        send_request(&mut wearable, &request, args.json),
    );
    Ok(out.write_all(answer.await?.as_bytes())?)
}

/// Sends a request and returns the text to print.
async fn send_request(
    wearable: &mut ControlClient,
    request: &Request,
    json: bool,
) -> Result<String, ExitError> {
    if let Request::Status {} = request {
        let status: Value = wearable.request(request).await?;
        return Ok(if json { format!("{status}\n") } else { text(&status) });
    }
    let done = wearable.request::<()>(request).await;
    if let Request::Do { what: SimCommand::Stop } = request {
        // The wearable may exit before it replies. Either way, wait until it has closed the connection.
        return match done {
            Err(refused) if ExitError::exit_of(&refused) != Exit::Unavailable => Err(refused),
            _ => {
                while wearable.next_event::<Value>().await.is_some() {}
                Ok(String::new())
            }
        };
    }
    done?;
    if let Request::Do { what: SimCommand::Provision(_) } = request {
        let view: View = wearable.request(&Request::Provisioning {}).await?;
        return Ok(if json { json!(view).to_string() } else { view.printed() } + "\n");
    }
    // The command succeeded. The status is optional, because the wearable may have exited after `finish`.
    let status: Option<Value> = wearable.request(&Request::Status {}).await.ok();
    let code = status.as_ref().and_then(|status| status.get("code")).and_then(Value::as_str);
    let window = code.map(|code| format!("; a pairing window is open, enter at the gateway: {code}"));
    Ok(format!("done{}\n", window.unwrap_or_default()))
}

/// Formats a status as one line per non-empty field.
fn text(status: &Value) -> String {
    let fields = status
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(_, value)| !value.is_null() && **value != json!([]));
    fields.fold(String::new(), |text, (name, value)| {
        let value = match value {
            Value::String(text) => text.clone(),
            Value::Bool(is) => if *is { "yes" } else { "no" }.into(),
            other => other.to_string(),
        };
        text + &format!("{:<14} {value}\n", name.replace('_', " "))
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;
    use tokio::{
        io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
        net::UnixListener,
    };

    use super::*;

    #[test]
    fn flags_and_negative_numbers_mix_with_command_words() {
        #[derive(clap::Parser)]
        struct Line {
            #[command(flatten)]
            args: CtlArgs,
        }
        let parse = |line: &str| Line::try_parse_from(line.split(' ')).unwrap().args;
        assert!(parse("ctl status --json").json && parse("ctl --json status").json);
        let args = parse("ctl temperature -0.5 --name W002");
        assert_eq!(
            (args.words.join(" ").as_str(), args.target.name.unwrap().as_str()),
            ("temperature -0.5", "W002")
        );
    }

    #[test]
    fn default_target_is_w001_or_the_only_running_device() {
        let all = ["SN-1", "SN-2", "W001"].map(String::from);
        assert_eq!(default_target(&all[1..2], &all).unwrap(), "W001");
        assert_eq!(default_target(&all[1..2], &all[..2]).unwrap(), "SN-2");
        assert_eq!(default_target(&[], &all[..1]).unwrap(), "SN-1");
        assert_eq!(default_target(&all, &all).unwrap(), "W001");
        assert!(
            default_target(&all[..2], &all[..2]).unwrap_err().to_string().ends_with("--name: SN-1, SN-2")
        );
    }

    #[tokio::test]
    async fn command_that_stops_the_wearable_succeeds() {
        let folder = tempfile::tempdir().unwrap();
        let listener = UnixListener::bind(folder.path().join("control.sock")).unwrap();
        let target = Target { name: None, data_dir: Some(folder.path().to_owned()) };
        let args = CtlArgs { target, json: false, words: vec!["finish".into()] };
        let mut out = Vec::new();
        let wearable = async {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            stream.read_line(&mut String::new()).await.unwrap();
            stream.write_all(b"{\"done\":null}\n").await.unwrap();
        };
        let (done, ()) = tokio::join!(run(&args, &mut out), wearable);
        done.unwrap();
        assert_eq!(out, b"done\n");
    }
}
