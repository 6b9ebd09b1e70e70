//! An HTTPS client for the gateway's web port, based on curl.

use serde_json::Value;

use super::Ward;

/// Gateway options that serve the web interface on a free port.
pub(crate) const WEB: [&str; 2] = ["--web", "127.0.0.1:0"];

pub(crate) struct Https<'a> {
    ward: &'a Ward,
    url: String,
}

impl<'a> Https<'a> {
    pub(crate) fn to(ward: &'a Ward) -> Self {
        Self { ward, url: ward.cli_json(&["web"])["url"].as_str().unwrap().to_owned() }
    }

    /// Returns a request's HTTP status and body. Cookies persist between calls.
    pub(crate) fn curl(&self, path: &str, token: &str, more: &[&str]) -> (u16, String) {
        let mut curl =
            self.ward.spot.command("curl", &["-sSk", "--noproxy", "*", "-m", "15", "-w", "\n%{http_code}"]);
        curl.current_dir(self.ward.spot.path()).args(["-b", "cookies", "-c", "cookies"]);
        curl.stderr(std::process::Stdio::inherit());
        if !token.is_empty() {
            curl.args(["-H", &format!("Authorization: Bearer {token}")]);
        }
        let output = curl.args(more).arg(self.url.clone() + path).output().expect("curl is installed");
        let stdout = String::from_utf8(output.stdout).unwrap();
        let (body, status) = stdout.rsplit_once('\n').unwrap();
        (status.parse().unwrap(), body.to_owned())
    }

    pub(crate) fn post(&self, path: &str, token: &str, body: &Value) -> (u16, Value) {
        let (status, response) =
            self.curl(path, token, &["-H", "content-type: application/json", "-d", &body.to_string()]);
        (status, serde_json::from_str(&response).unwrap_or_else(|_| response.into()))
    }
}

pub(crate) fn token(ward: &Ward, role: &str, expires: &str) -> String {
    ward.cli_json(&["token", "create", "--role", role, "--expires", expires])["token"]
        .as_str()
        .unwrap()
        .to_owned()
}
