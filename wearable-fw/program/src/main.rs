//! The `wearable` program: parses the command line, starts the device, and shows a terminal interface or prints JSON
//! events.

mod cli;

use std::{
    io::{self, IsTerminal, Write},
    process::ExitCode,
};

use anyhow::Context;
use evaluate::cli::EvaluateArgs;
use host::{
    command_line::{log_to_stderr, parse_args},
    events::EventLines,
    exit::{Exit, ExitError, written},
    plain::OutputMode,
    signals::Signals,
    terminal::has_colours,
};
use maker::{factory, firmware};
use wearable::{
    act::SimCommand,
    agent::{self, Device, DeviceError, Pairing, Speed, StopReason},
    bedside,
    ctl::{self, CtlArgs},
    fleet::{self, FleetArgs},
    headless, pico_box,
    scenario::{self, Scenario},
    screen,
};

use self::cli::{Args, Protocol, WearableCommand};

fn main() -> ExitCode {
    let args: Args = match parse_args() {
        Ok(args) => args,
        Err(exit) => return exit,
    };
    let ended = match args.verb {
        Some(WearableCommand::Evaluate(evaluate)) => run_evaluate(evaluate),
        Some(WearableCommand::Firmware(firmware)) => {
            firmware::run(&firmware, &mut io::stdout()).map(|()| Exit::Done)
        }
        Some(WearableCommand::Factory(factory)) => {
            factory::run(&factory, &mut io::stdout()).map(|()| Exit::Done)
        }
        Some(WearableCommand::Ctl(ctl)) => run_ctl(&ctl),
        Some(WearableCommand::Press(press)) => run_ctl(&press.into()),
        Some(WearableCommand::Scenarios) => list_scenarios(),
        Some(WearableCommand::Fleet(fleet)) => run_fleet(fleet),
        None => run(args).map(|()| Exit::Done),
    };
    match ended {
        Ok(exit) => exit.into(),
        Err(error) => host::exit::failed("wearable", error.as_ref()),
    }
}

fn run_evaluate(args: EvaluateArgs) -> anyhow::Result<Exit> {
    let coloured = io::stdout().is_terminal() && has_colours();
    let mut out = io::BufWriter::new(io::stdout().lock());
    let exit = evaluate::run(&args.into_options(coloured), &mut out, &mut io::stderr())?;
    out.flush().context("cannot write the result to standard output")?;
    Ok(exit)
}

fn run_ctl(args: &CtlArgs) -> anyhow::Result<Exit> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().context("cannot start")?;
    runtime.block_on(ctl::run(args, &mut io::stdout()))?;
    Ok(Exit::Done)
}

fn list_scenarios() -> anyhow::Result<Exit> {
    let line =
        |text: String, Scenario { name, title, .. }| text + &format!("{:<14} {title}\n", name.as_str());
    written(io::stdout().write_all(scenario::built_in().fold(String::new(), line).as_bytes()))?;
    Ok(Exit::Done)
}

fn run_fleet(args: FleetArgs) -> anyhow::Result<Exit> {
    log_to_stderr(false);
    let (count, as_json) = (args.count.into(), args.json);
    let config = args.into_config(&mut io::stdin().lock())?;
    let runtime = tokio::runtime::Runtime::new().context("cannot start")?;
    let (tally, ran) = runtime.block_on(Box::pin(fleet::run(config, &mut io::stderr())))?;
    written(io::stdout().write_all(fleet::summary(count, &tally, ran, as_json).as_bytes()))?;
    Ok(fleet::exit_of(count, &tally))
}

fn run(args: Args) -> anyhow::Result<()> {
    let args = args.checked()?;
    let form = args.flags.form();
    log_to_stderr(form == OutputMode::Screen && args.protocol != Protocol::Ascon);
    match args.protocol {
        Protocol::Vitalward => run_wearable(args, form),
        Protocol::Pico => run_pico(args.into_pico()?, form),
        Protocol::Ascon => run_bedside(args, form),
    }
}

fn run_bedside(args: Args, form: OutputMode) -> anyhow::Result<()> {
    let config = args.bedside.into_config(args.pico.keys, args.speed.unwrap_or(Speed::REAL), args.samples)?;
    let lines = if form == OutputMode::Json { EventLines::to_stdout() } else { EventLines::silent() };
    on_this_thread(bedside::run(&config, &lines))
}

fn run_pico(config: pico_box::Config, form: OutputMode) -> anyhow::Result<()> {
    on_this_thread(async { screen::pico_box::show(pico_box::start(config)?, form).await })
}

fn on_this_thread(device: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().context("cannot start")?;
    let ended = runtime.block_on(device);
    // Do not wait for a pending DNS lookup.
    runtime.shutdown_background();
    ended
}

fn run_wearable(args: Args, form: OutputMode) -> anyhow::Result<()> {
    let (headless, emits_samples) = (form == OutputMode::Json, args.tell_samples);
    let (name, data_dir) = args.device()?;
    let pairing = match &args.pair {
        Some(given) => Some(Pairing::Enter(given.read(&mut io::stdin().lock())?)),
        None => args.show_code.then_some(Pairing::Show),
    };
    let mut config = args.into_config(name, data_dir, pairing)?;
    // An interactive user can press the button, so keep running while unpaired.
    config.attended |= !headless;
    let name = config.name.clone();
    let runtime = tokio::runtime::Runtime::new().context("cannot start")?;
    runtime.block_on(async {
        let device = agent::start(config).map_err(to_exit_error)?;
        if headless {
            let lines = EventLines::to_stdout();
            lines.emit(&headless::started(&name, device.id, device.is_new));
            print_events(device, &lines, emits_samples).await
        } else {
            let (StopReason::Stopped | StopReason::Delivered) =
                screen::show(device, form).await?.map_err(to_exit_error)?;
            Ok(())
        }
    })
}

/// Prints events as JSON lines until the device stops. A termination signal stops the device.
async fn print_events(mut device: Device, lines: &EventLines, emits_samples: bool) -> anyhow::Result<()> {
    let mut signals = Signals::listen(false).context("cannot install the termination signal handlers")?;
    loop {
        tokio::select! {
            event = device.events.recv() => match event {
                Some(event) => {
                    let taken = emits_samples.then(|| headless::taken(&event)).flatten();
                    headless::lines(&event).iter().chain(&taken).for_each(|line| lines.emit(line));
                }
                None => break,
            },
            () = signals.next() => device.order(SimCommand::Stop).await,
        }
    }
    let (StopReason::Stopped | StopReason::Delivered) =
        device.task.await.context("the device failed")?.map_err(to_exit_error)?;
    Ok(())
}

/// Converts a device error to a message that includes its causes, with the matching exit status.
fn to_exit_error(error: DeviceError) -> anyhow::Error {
    let exit = error.exit();
    let message = format!("{:#}", anyhow::Error::new(error));
    ExitError::new(exit, message).into()
}
