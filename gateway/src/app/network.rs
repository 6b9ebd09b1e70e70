//! Applies the stored network settings, at start-up and while the gateway runs. Flags and the configuration file win.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
};

use gateway_api::Api;
use gateway_ingest::listener::Mover;
use gateway_model::{
    actor::Actor, configuration::NetworkSettings, errors::usage, exit, settings::GatewayInfo,
};
use gateway_ward::Ward;
use host::{discovery, exit::ExitError};
use tokio::sync::watch;

use crate::config::{Config, ExtraConfig, parse_public_address};

/// Which network settings a flag or the configuration file has fixed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Network {
    lan_fixed: bool,
    address_fixed: bool,
}

fn listen_address(lan: bool, port: u16) -> SocketAddr {
    (if lan { Ipv4Addr::UNSPECIFIED } else { Ipv4Addr::LOCALHOST }, port).into()
}

fn current(facts: &GatewayInfo) -> NetworkSettings {
    let lan = [facts.patients, facts.wearables].iter().any(|listen| !listen.ip().is_loopback());
    NetworkSettings { lan, address: facts.address.clone() }
}

impl Network {
    /// Completes a configuration with the stored settings that it leaves open.
    pub(super) fn resolve(config: &Config, extra: &ExtraConfig, stored: NetworkSettings) -> (Self, Config) {
        let mut config = config.clone();
        let is_custom = |listen: &SocketAddr| listen.ip() != Ipv4Addr::LOCALHOST;
        let lan_fixed = extra.has_listen || [config.listen, config.wearable_listen].iter().any(is_custom);
        let fixed = Self { lan_fixed, address_fixed: config.address.is_some() };
        for listen in [&mut config.listen, &mut config.wearable_listen].into_iter().filter(|_| !lan_fixed) {
            *listen = listen_address(stored.lan, listen.port());
        }
        config.address = config.address.or(stored.address);
        (fixed, config)
    }

    /// Applies changes to the ports for patients and for wearables. The future never completes.
    pub(super) fn run(self, api: Arc<Api>, ports: [Mover; 2]) -> impl Future<Output = ()> {
        let mut changes = api.configuration.network.receiver();
        self.publish(&api);
        async move {
            while let Some((wanted, by, answer)) = changes.recv().await {
                let outcome = self.change(&api, &ports, wanted, &by).await;
                self.publish(&api);
                answer.send(outcome).ok();
            }
        }
    }

    fn publish(self, api: &Api) {
        api.configuration.view.send_modify(|view| {
            view.network = current(&api.facts.borrow());
            (view.lan_fixed, view.address_fixed) = (self.lan_fixed, self.address_fixed);
        });
    }

    async fn change(
        self,
        api: &Api,
        ports: &[Mover; 2],
        wanted: NetworkSettings,
        by: &Actor,
    ) -> Result<(), ExitError> {
        let (lan, before) = (wanted.lan, current(&api.facts.borrow()));
        let address = wanted.address.filter(|address| !address.trim().is_empty());
        let address = address.as_deref().map(parse_public_address).transpose().map_err(usage)?;
        if self.lan_fixed && lan != before.lan || self.address_fixed && address != before.address {
            return Err(usage("a flag or the configuration file sets this value; change it there"));
        }
        let mut stored: NetworkSettings = api.ward.store().read(|view| view.setting()).await?;
        stored.lan = if self.lan_fixed { stored.lan } else { lan };
        stored.address = if self.address_fixed { stored.address } else { address.clone() };
        let saved = async {
            if lan != before.lan {
                move_ports(api, ports, lan).await?;
            }
            let reach = if lan { "the network" } else { "this machine only" };
            Ok(api
                .ward
                .save_setting(stored, format!("the network settings (devices connect from {reach})"), by)
                .await?)
        };
        let saved: Result<(), ExitError> = saved.await;
        match saved {
            Ok(()) => api.facts.send_modify(|facts| facts.address = address),
            Err(_) if lan != before.lan => move_ports(api, ports, before.lan).await?,
            Err(_) => {}
        }
        saved
    }
}

async fn move_ports(api: &Api, [patients, wearables]: &[Mover; 2], lan: bool) -> Result<(), ExitError> {
    let failed = |error| exit::unavailable(format!("the gateway cannot listen on the new address: {error}"));
    let port = api.facts.borrow().patients.port();
    patients.to(listen_address(lan, port)).await.map_err(failed)?;
    api.facts.send_modify(|facts| facts.patients = listen_address(lan, port));
    let port = api.facts.borrow().wearables.port();
    wearables.to(listen_address(lan, port)).await.map_err(failed)?;
    api.facts.send_modify(|facts| facts.wearables = listen_address(lan, port));
    Ok(())
}

/// Advertises the gateway over mDNS, except while it is superseded, because clients use the first gateway that answers.
/// Never returns.
pub(super) async fn run_mdns(ward: Arc<Ward>, mut facts: watch::Receiver<GatewayInfo>) {
    use gateway_model::journal::JournalEvent::{Replaced, TookOver};
    let (mut events, mut announced) = (ward.subscribe_to_journal(), None);
    loop {
        if ward.failover().replaced_since().is_some() {
            announced = None;
        } else if announced.is_none() {
            let GatewayInfo { patients, wearables, .. } = *facts.borrow_and_update();
            let announcement = discovery::announce(ward.identity().gateway, patients, wearables);
            announced = Some(announcement.inspect_err(|error| {
                tracing::warn!("mDNS is unavailable, so clients will not find this gateway if its address changes: {error}");
            }));
        }
        let failover = async {
            while events.recv().await.is_ok_and(|it| !matches!(it, Replaced { .. } | TookOver { .. })) {}
        };
        tokio::select! {
            () = failover => {}
            Ok(()) = facts.changed() => announced = None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_and_the_file_win_over_stored_settings() {
        let stored = || NetworkSettings { lan: true, address: Some("stored.example".into()) };
        let (mut config, mut extra) =
            (Config::new("D001".parse().unwrap(), "data".into()), ExtraConfig::default());
        let resolved = |config: &Config, extra: &ExtraConfig| {
            let (fixed, all) = Network::resolve(config, extra, stored());
            (fixed.lan_fixed, fixed.address_fixed, all.wearable_listen.to_string(), all.address.unwrap())
        };
        assert_eq!(resolved(&config, &extra), (false, false, "0.0.0.0:7301".into(), "stored.example".into()));
        (extra.has_listen, config.address) = (true, Some("flag.example".into()));
        assert_eq!(resolved(&config, &extra), (true, true, "127.0.0.1:7301".into(), "flag.example".into()));
    }
}
