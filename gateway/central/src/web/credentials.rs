//! Reads a request's credentials and client address, and verifies the shared token. No I/O.

use std::{net::IpAddr, path::Path};

use axum::http::{HeaderMap, header};
use protocol::time::UnixMillis;
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use crate::{settings::secret, tokens::SESSION};

pub(super) const COOKIE: &str = "vitalward-central";
/// Minimum length of the shared token, long enough to resist guessing without a rate limit.
const MIN_TOKEN_LEN: usize = 24;
/// Maximum session cookies checked per request, because each may cost a database query.
const MAX_COOKIES: usize = 4;

pub(crate) enum Credential {
    Token(String),
    Session(String),
}

impl Credential {
    pub(crate) fn from_headers(headers: &HeaderMap) -> Vec<Self> {
        let text = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let token =
            text(header::AUTHORIZATION).strip_prefix("Bearer ").map(|token| Self::Token(token.into()));
        let cookies = text(header::COOKIE)
            .split(';')
            .filter_map(|one| one.trim().strip_prefix(COOKIE)?.strip_prefix('='));
        token
            .into_iter()
            .chain(cookies.take(MAX_COOKIES).map(|cookie| Self::Session(cookie.into())))
            .collect()
    }

    pub(crate) fn from_form(form: &[u8]) -> Self {
        let field = form_urlencoded::parse(form).find(|(key, _)| key == "token");
        Self::Token(field.map(|(_, token)| token.trim().to_owned()).unwrap_or_default())
    }

    pub(super) fn secret(&self) -> &str {
        let (Self::Token(secret) | Self::Session(secret)) = self;
        secret
    }
}

/// Returns the address that the reverse proxy appended to `X-Forwarded-For`. The client controls all earlier entries.
pub(crate) fn forwarded_address(headers: &HeaderMap) -> Option<IpAddr> {
    let last = headers.get_all("x-forwarded-for").iter().next_back()?;
    String::from_utf8_lossy(last.as_bytes()).rsplit(',').next()?.trim().parse().ok()
}

/// The token in `token_file`. Its sessions are stateless: they survive a restart, and end when the token changes.
pub(crate) struct SharedToken(pub(crate) Zeroizing<String>);

impl SharedToken {
    /// The name in the access log. No individual token can have it.
    pub(super) const NAME: &str = "(shared)";

    pub(super) fn read(path: &Path) -> Result<Self, String> {
        let token = secret("token_file", path)?;
        match token.len() {
            MIN_TOKEN_LEN.. => Ok(Self(token)),
            _ => Err(format!("token_file must contain {MIN_TOKEN_LEN} random characters or more")),
        }
    }

    /// Returns the cookie for a session that starts at `now`.
    pub(super) fn open_session(&self, now: UnixMillis) -> String {
        self.cookie(now.0 / 1_000 + SESSION.as_secs())
    }

    pub(crate) fn accepts(&self, credential: &Credential, now: UnixMillis) -> bool {
        match credential {
            Credential::Token(token) => constant_time_eq(token, &self.0),
            Credential::Session(cookie) => {
                let until = cookie.split_once('.').and_then(|(until, _)| until.parse::<u64>().ok());
                until.is_some_and(|until| {
                    until > now.0 / 1_000 && constant_time_eq(cookie, &self.cookie(until))
                })
            }
        }
    }

    fn cookie(&self, until: u64) -> String {
        let tag = crypto::sha256("central pass", &[self.0.as_bytes(), &until.to_be_bytes()]);
        format!("{until}.{}", hex::encode(tag))
    }
}

fn constant_time_eq(shown: &str, right: &str) -> bool {
    let [shown, right] = [shown, right].map(|text| crypto::sha256("central compare", &[text.as_bytes()]));
    shown.ct_eq(&right).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_session_ends_after_twelve_hours_or_with_its_token() {
        let [token, changed] = ["old", "new"].map(|text| SharedToken(text.to_owned().into()));
        let session = Credential::Session(token.open_session(UnixMillis(0)));
        assert!(token.accepts(&session, UnixMillis(43_199_999)));
        assert!(
            !token.accepts(&session, UnixMillis(43_200_000)) && !changed.accepts(&session, UnixMillis(0))
        );
    }

    #[test]
    fn only_the_last_forwarded_address_counts() {
        let mut headers = HeaderMap::new();
        for value in ["192.0.2.1", "192.0.2.2, 192.0.2.3"] {
            headers.append("x-forwarded-for", value.parse().unwrap());
        }
        assert_eq!(forwarded_address(&headers), Some([192, 0, 2, 3].into()));
    }
}
