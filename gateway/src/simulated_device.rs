//! Simulated provisioning, with a SIMULATED wearable and a temporary mock gateway on loopback. The real ward is
//! unaffected.

use std::{net::Ipv4Addr, sync::Arc};

use anyhow::Context;
use gateway_ingest::station::Station;
use gateway_model::{actor::Actor, settings::WebListen, view::JobView};
use gateway_ward::provisioning::ProvisioningPlan;
use host::{
    Clock,
    drive::ClientLink,
    entropy::{random_bytes, system_rng},
};
use protocol::{
    credential::ClientKind,
    endpoint::client::{ClientEndpoint, Event},
    handshake::{Channel, ClientOptions},
    id::{ClientId, DeviceId},
    time::ClockFlag,
};
use provision::{
    device::{Action, Flags, Provisioner, Push},
    failure::Failure,
    message::Identity,
    token::Scan,
};
use tempfile::TempDir;
use tokio::{net::TcpStream, sync::mpsc};

use crate::{app::Gateway, config::Config};

/// Provisions a SIMULATED wearable on a mock gateway, and returns the job's result.
pub(crate) async fn simulate(by: &Actor) -> anyhow::Result<JobView> {
    let (folder, clock) = (TempDir::new()?, Clock::start());
    let mock = Gateway::start(&mock_config(&folder)?, clock).await?;
    let (device, mut pushes) = wearable("SIMULATED", clock)?;
    let scan = Scan::parse(
        &device.act(Action::Start).await?.qr_code_data.context("the simulated device shows no QR code")?,
    )?;
    let testing = tokio::spawn(async move {
        let link = log_in(pushes.recv().await?, clock).await;
        link.inspect_err(|_| device.failed(Failure::ConnectionTest)).ok()
    });
    let station = Station::new(Arc::clone(mock.ward()), mock.facts().clone());
    let done = station.provision(scan.into(), Some(ProvisioningPlan::default()), by).await;
    testing.abort();
    mock.stop().await;
    Ok(JobView { patient: None, ..done? })
}

pub(crate) fn mock_config(folder: &TempDir) -> anyhow::Result<Config> {
    let any = (Ipv4Addr::LOCALHOST, 0).into();
    let usual = Config::new("MOCK".parse()?, folder.path().join("station"));
    Ok(Config { listen: any, wearable_listen: any, web: Some(WebListen::Off), ..usual })
}

/// Creates a simulated wearable with no persistent storage.
pub(crate) fn wearable(serial: &str, clock: Clock) -> anyhow::Result<(Provisioner, mpsc::Receiver<Push>)> {
    let id = Some(ClientId::Wearable(DeviceId::from_random(random_bytes())));
    let identity = Identity { id, serial: serial.parse()?, firmware: env!("CARGO_PKG_VERSION").into() };
    let flags = Flags { provision_listen: Some((Ipv4Addr::LOCALHOST, 0).into()), ..Flags::default() };
    Ok(Provisioner::new(identity, None, None, flags, clock))
}

/// Runs the simulated wearable's connection test: logs in with the configuration that it received.
pub(crate) async fn log_in(push: Push, clock: Clock) -> anyhow::Result<ClientLink<TcpStream>> {
    let Push { granted, configuration, .. } = push;
    let stream = host::net::connect(configuration.address()).await?;
    let terms = ClientOptions::of(ClientKind::Wearable, Channel::Plain, ClockFlag::Unsynced);
    let (identity, gateway) = (granted.identity.into(), granted.gateway);
    let endpoint = ClientEndpoint::connect(identity, gateway, None, terms, clock.now(), &mut system_rng())?;
    let mut link = ClientLink::new(stream, endpoint, clock);
    match link.next_event().await? {
        Event::Established { .. } => Ok(link),
        other => anyhow::bail!("no session: {other:?}"),
    }
}
