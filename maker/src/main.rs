//! The `maker` command-line program for device manufacturers.

use std::{io, process::ExitCode};

use anyhow::Context;
use check_device::CheckArgs;
use clap::Parser;
use host::{
    command_line::{log_to_stderr, parse_args},
    exit::Exit,
};
use maker::{
    factory::{self, FactoryArgs},
    firmware::{self, FirmwareArgs},
};

/// For device manufacturers: sign firmware, create device identities, and test devices against faulty gateways
#[derive(Debug, Parser)]
#[command(
    version,
    after_help = "Create a key, a device and a firmware update:\n  \
                  maker firmware keygen --out maker\n  \
                  maker factory --serial SN-000123 --key maker --label label.svg\n  \
                  maker firmware sign app.bin --key maker --hardware vitalward-sim --version 2 --out v2.img"
)]
enum MakerCommand {
    /// Sign and verify firmware images
    Firmware(FirmwareArgs),
    /// Create a device's identity, signed manifest and label
    Factory(FactoryArgs),
    /// Test a wearable against one correct gateway and many faulty ones
    CheckDevice(CheckArgs),
}

fn main() -> ExitCode {
    let command = match parse_args() {
        Ok(command) => command,
        Err(exit) => return exit,
    };
    log_to_stderr(false);
    match execute(command) {
        Ok(exit) => exit.into(),
        Err(error) => host::exit::failed("maker", error.as_ref()),
    }
}

fn execute(command: MakerCommand) -> anyhow::Result<Exit> {
    match command {
        MakerCommand::Firmware(args) => firmware::run(&args, &mut io::stdout()).map(|()| Exit::Done),
        MakerCommand::Factory(args) => factory::run(&args, &mut io::stdout()).map(|()| Exit::Done),
        MakerCommand::CheckDevice(args) => {
            let runtime =
                tokio::runtime::Builder::new_current_thread().enable_all().build().context("cannot start")?;
            Ok(runtime.block_on(args.carry_out())?)
        }
    }
}
