//! The patient portal: the only part of the gateway that is meant to face the internet. It has its own origin and no
//! staff routes. A phone's session is the ordinary patient protocol, carried by a WebSocket
//! (docs/reference/portal.md, decision 62).
//!
//! | topic | module |
//! |---|---|
//! | the `[portal]` section | `settings` |
//! | accepting connections, and limiting those that have not logged in | `listener`, `visitors` |
//! | routes, the app's files, and the WebSocket | `routes`, `app`, `socket` |
//! | certificates | `tls`, `acme` |
//! | Web Push | `push` |

#[cfg(feature = "outbound")]
mod acme;
mod app;
mod listener;
#[cfg(feature = "outbound")]
mod push;
mod routes;
mod settings;
mod socket;
mod tls;
mod visitors;

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex},
};

use gateway_ingest::context::Context;
use gateway_model::exit;
use host::{Boxed, exit::ExitError};
use protocol::replay::ReplayCache;
use tokio::{net::TcpListener, sync::watch, task::JoinSet};

pub use self::settings::{PORT, PortalSettings};
use self::{
    listener::Listener,
    routes::Site,
    settings::{Origin, Security},
    tls::Certificates,
};

/// A portal that is bound to its address.
pub struct Portal {
    /// The address on which the portal listens.
    pub address: SocketAddr,
    listener: Listener,
    /// The tasks that renew the certificate and send push messages.
    upkeep: Vec<Boxed<'static, ()>>,
}

impl std::fmt::Debug for Portal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Portal").field("address", &self.address).finish_non_exhaustive()
    }
}

impl Portal {
    /// Opens the portal, if one is configured. `native` is the context of the gateway's other client ports.
    ///
    /// # Errors
    /// If the settings are invalid or the address is in use. A missing certificate is only a warning, because it must
    /// not prevent monitoring.
    pub async fn open(settings: &PortalSettings, native: &Context) -> Result<Option<Self>, ExitError> {
        let Some((listen, security)) = settings.plan(native.require_post_quantum)? else { return Ok(None) };
        let refused =
            |error| exit::unavailable(format!("the patient portal cannot listen on {listen}: {error}"));
        let socket = TcpListener::bind(listen).await.map_err(refused)?;
        let address = socket.local_addr().map_err(refused)?;
        let origin = settings.url.clone().unwrap_or_else(|| Origin::of_loopback(address));
        let ward = &native.ward;
        let context = Arc::new(Context {
            ward: Arc::clone(ward),
            limits: native.limits.for_portal(),
            replays: Mutex::new(ReplayCache::new(native.clock_tolerance)),
            clock_tolerance: native.clock_tolerance,
            require_post_quantum: native.require_post_quantum,
        });

        let certificates = Arc::new(Certificates::new(&origin.host));
        let mut upkeep: Vec<Boxed<'static, ()>> = Vec::new();
        match &security {
            Security::Plain | Security::Proxy => {}
            Security::Files(files) => {
                let (certificates, ward) = (Arc::clone(&certificates), Arc::clone(ward));
                certificates.read_files(&ward, files.clone()).await;
                upkeep.push(Box::pin(certificates.follow_files(ward, files.clone())));
            }
            #[cfg(feature = "outbound")]
            Security::Acme => {
                upkeep.push(Box::pin(acme::Acme::open(settings, ward, &certificates).await?.run()));
            }
        }
        #[cfg(feature = "outbound")]
        let vapid = {
            let sender = push::Sender::open(settings, &origin, native).await?;
            let key = sender.public_key().to_owned();
            upkeep.push(Box::pin(sender.run()));
            Some(key)
        };
        #[cfg(not(feature = "outbound"))]
        let vapid: Option<String> = None;

        ward.phones().open_portal(origin.to_string(), vapid.is_some());
        let tls = match security {
            Security::Plain | Security::Proxy => None,
            _ => Some(certificates.acceptor(native.require_post_quantum).map_err(exit::failed)?),
        };
        let site = Site::new(settings, origin, security == Security::Proxy, vapid, context);
        Ok(Some(Self { address, listener: Listener::new(socket, tls, site).map_err(refused)?, upkeep }))
    }

    /// Serves phones until the future is dropped. No connection is accepted once `closing` is true. Returns only if
    /// one of its tasks has failed.
    pub async fn serve(self, closing: watch::Receiver<bool>) {
        let mut tasks: JoinSet<()> = self.upkeep.into_iter().collect();
        tasks.spawn(self.listener.serve(closing));
        tasks.join_next().await;
    }
}
