//! Authenticates web requests, and signs users in and out.

use std::{net::IpAddr, slice, sync::Arc, time::Duration};

use axum::{
    Extension,
    body::Bytes,
    extract::{Request, State},
    http::{HeaderMap, StatusCode, header},
    middleware::Next,
    response::{Html, IntoResponse, Redirect, Response},
};
use host::entropy::system_rng;
use maud::Markup;

use super::{
    Site,
    credentials::{COOKIE, Credential, SharedToken, forwarded_address},
    pages,
};
use crate::{
    access_log::{self, Action},
    tokens::{self, SESSION},
};

/// An authenticated client.
#[derive(Clone)]
pub(super) struct User {
    pub(super) name: String,
    pub(super) address: IpAddr,
}

impl Site {
    fn client_address(&self, peer: IpAddr, headers: &HeaderMap) -> IpAddr {
        forwarded_address(headers).filter(|_| self.shared.settings.web_behind_proxy).unwrap_or(peer)
    }

    /// Returns the holder of the first valid credential. Logs the attempt if all are invalid.
    async fn authenticate(
        &self,
        credentials: &[Credential],
        address: IpAddr,
    ) -> anyhow::Result<Option<User>> {
        let mut former_holder = None;
        for credential in credentials {
            if self.token.as_ref().is_some_and(|token| token.accepts(credential)) {
                return Ok(Some(User { name: SharedToken::NAME.into(), address }));
            }
            if !credential.secret().starts_with(tokens::PREFIX) {
                continue;
            }
            let found = self.with_database(|db| async move {
                match credential {
                    Credential::Token(token) => tokens::find(&db, token).await,
                    Credential::Session(cookie) => {
                        tokens::find_session(&db, cookie, self.token.as_ref()).await
                    }
                }
            });
            match found.await? {
                Some((name, true)) => return Ok(Some(User { name, address })),
                Some((name, false)) => former_holder = Some(name),
                None => {}
            }
        }
        if !credentials.is_empty() {
            self.log(former_holder.as_deref(), Action::Denied, address).await;
        }
        Ok(None)
    }

    /// Logs an action that reveals no patient data, and may therefore proceed while the database is down.
    async fn log(&self, name: Option<&str>, action: Action<'_>, address: IpAddr) {
        self.with_database(|db| async move { access_log::record(&*db, name, action, Some(address)).await })
            .await
            .ok();
    }

    fn redirect_with_cookie(&self, value: &str, lifetime: Duration) -> Response {
        let secure = if self.shared.settings.web_behind_proxy { "; Secure" } else { "" };
        let cookie = format!(
            "{COOKIE}={value}; Max-Age={}; Path=/; HttpOnly; SameSite=Strict{secure}",
            lifetime.as_secs()
        );
        ([(header::SET_COOKIE, cookie)], Redirect::to("/")).into_response()
    }
}

/// The response if credentials cannot be checked. An open page keeps refreshing, and recovers with the database.
fn unavailable() -> Response {
    let error = "The database is unavailable, so the state of all clinics is unknown.".to_owned();
    (StatusCode::SERVICE_UNAVAILABLE, Html(pages::signed_in_page(&[error], &Markup::default())))
        .into_response()
}

pub(super) async fn guard(
    State(site): State<Arc<Site>>,
    Extension(peer): Extension<IpAddr>,
    mut request: Request,
    next: Next,
) -> Response {
    let credentials = Credential::from_headers(request.headers());
    let address = site.client_address(peer, request.headers());
    match site.authenticate(&credentials, address).await {
        Ok(Some(user)) => {
            request.extensions_mut().insert(user);
            next.run(request).await
        }
        Ok(None) => (StatusCode::UNAUTHORIZED, Html(pages::sign_in_page(None))).into_response(),
        Err(_) => unavailable(),
    }
}

pub(super) async fn sign_in(
    State(site): State<Arc<Site>>,
    Extension(peer): Extension<IpAddr>,
    headers: HeaderMap,
    form: Bytes,
) -> Response {
    let (credential, address) = (&Credential::from_form(&form), site.client_address(peer, &headers));
    let session = async {
        let Some(user) = site.authenticate(slice::from_ref(credential), address).await? else {
            return Ok(None);
        };
        let cookie = site
            .with_database(|db| async move {
                tokens::open_session(&db, credential.secret(), &mut system_rng()).await
            })
            .await?;
        site.log(Some(&user.name), Action::SignIn, address).await;
        anyhow::Ok(Some(cookie))
    };
    let (status, error) = match session.await {
        Ok(Some(cookie)) => return site.redirect_with_cookie(&cookie, SESSION),
        Ok(None) => (StatusCode::UNAUTHORIZED, "Incorrect token."),
        Err(_) => (StatusCode::SERVICE_UNAVAILABLE, "The database is unavailable. Try again later."),
    };
    (status, Html(pages::sign_in_page(Some(error)))).into_response()
}

/// Ends the session. The browser's cookie is removed even if the database is down.
pub(super) async fn sign_out(
    State(site): State<Arc<Site>>,
    Extension(peer): Extension<IpAddr>,
    headers: HeaderMap,
) -> Response {
    let (credentials, address) = (Credential::from_headers(&headers), site.client_address(peer, &headers));
    if let Ok(Some(user)) = site.authenticate(&credentials, address).await {
        let closed = site.with_database(|db| async move {
            for credential in &credentials {
                tokens::close_session(&db, credential.secret()).await?;
            }
            access_log::record(&*db, Some(&user.name), Action::SignOut, Some(address)).await
        });
        closed.await.ok();
    }
    site.redirect_with_cookie("", Duration::ZERO)
}
