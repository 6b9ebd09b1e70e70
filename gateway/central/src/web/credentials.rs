//! Reads a request's credentials and client address, and verifies the shared token. No I/O.

use std::{net::IpAddr, path::Path};

use axum::http::{HeaderMap, header};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use crate::settings::secret;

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

/// The token in `token_file`. Its sessions are stored like those of individual tokens.
pub(crate) struct SharedToken(pub(crate) Zeroizing<String>);

impl SharedToken {
    /// The name in the access log. No individual token can have it.
    pub(crate) const NAME: &str = "(shared)";

    pub(super) fn read(path: &Path) -> Result<Self, String> {
        let token = secret("token_file", path)?;
        match token.len() {
            MIN_TOKEN_LEN.. => Ok(Self(token)),
            _ => Err(format!("token_file must contain {MIN_TOKEN_LEN} random characters or more")),
        }
    }

    pub(crate) fn accepts(&self, credential: &Credential) -> bool {
        matches!(credential, Credential::Token(token) if constant_time_eq(token, &self.0))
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
    fn shared_token_accepts_no_cookie_without_the_database() {
        let token = SharedToken("right".to_owned().into());
        let credentials = [
            Credential::Token("right".into()),
            Credential::Token("wrong".into()),
            Credential::Session("right".into()),
        ];
        assert_eq!(credentials.map(|credential| token.accepts(&credential)), [true, false, false]);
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
