//! Who sits before a browser. Who has shown who they are is known from then on by a text that the browser keeps and only this gateway can
//! make: it outlives a restart, and is worth nothing once the person has another PIN or does not work here any more.

use std::{
    collections::BTreeMap,
    fmt,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Mutex,
    time::Duration,
};

use crypto::{identity::SigningKey, sha256};
use gateway_model::{
    actor::{Actor, Via},
    errors::ErrorCode,
    event::WardEvent,
    limits::network_of,
    messages::Language,
    permission::Permission,
    request::Request,
};
use gateway_reports::handover::Style;
use gateway_store::staff::Member;
use gateway_ward::handover;
use hmac::{Hmac, KeyInit, Mac};
use host::{command_line::parse_address, entropy::random_bytes, exit::Stop, lock};
use protocol::{
    id::{DoctorId, GatewayId},
    time::{Monotonic, Now, UnixMillis},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;
use sha2::Sha256;
use tokio::sync::{broadcast, watch};
use zeroize::Zeroizing;

use crate::{
    Api,
    login::{Source, token_actor},
};

/// A page that is open comes back long before this; who closed it signs in again.
const REMEMBERED: Duration = Duration::from_secs(12 * 3_600);
/// After so long without a change by somebody, who wants to make one shows who they are again: the screen may stand in a corridor.
const ATTENDED: Duration = Duration::from_secs(15 * 60);
/// For how long a link works, and how many there are at once.
const LINK: Duration = Duration::from_secs(10 * 60);
const LINKS: usize = 20;
/// Sessions that somebody ended and whose texts would still be good.
const ENDED: usize = 10_000;

/// How somebody shows who they are before a browser.
#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields, expecting = "a link's end, a name with a pin, or a token")]
pub enum Entry {
    /// With the link that `gateway web` prints.
    Link { link: String },
    /// A member of the staff.
    Pin { name: String, pin: String },
    /// A screen on a wall.
    Token { token: String },
}

// By hand: it must not reach a log.
impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Entry(..)")
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum Who {
    /// Under this name.
    Owner(String),
    /// With the PIN of this hash.
    Member(String, [u8; 32]),
    /// The token of this hash.
    Token([u8; 32]),
}

/// Somebody who has shown who they are.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    number: [u8; 16],
    who: Who,
    /// When the page was open last, in milliseconds since 1970.
    seen: u64,
    /// When somebody showed who they are or changed something.
    acted: u64,
    /// Whether the token itself came with this request: a screen keeps only its hash.
    #[serde(skip)]
    is_program: bool,
    /// The alert key of its time: it ends with that.
    #[serde(skip)]
    key: [u8; 32],
}

/// Where browsers are served.
#[derive(Debug, Clone, Default)]
pub struct Served {
    /// Where the gateway listens for them; `None`: nowhere.
    pub listen: Option<SocketAddr>,
    /// Whether those of the clinic's network are to be let in.
    pub wants_network: bool,
    /// Why it is not where it should be.
    pub trouble: Option<String>,
    /// The certificate that vouches for the page's, DER.
    pub authority: Vec<u8>,
}

impl Served {
    /// Where browsers of this machine find the ward.
    pub fn url(&self) -> Option<String> {
        let listen = self.listen?;
        let ip = if listen.ip().is_unspecified() { Ipv4Addr::LOCALHOST.into() } else { listen.ip() };
        Some(format!("https://{}", SocketAddr::new(ip, listen.port())))
    }
}

/// What is known of browsers.
#[derive(Default)]
pub(crate) struct Browsers {
    /// Links that nobody has followed yet, by their hash: whom they sign in, and until when.
    links: Mutex<BTreeMap<[u8; 32], (String, Monotonic)>>,
    /// Sessions that somebody has ended, and when.
    ended: Mutex<BTreeMap<[u8; 16], UnixMillis>>,
    pub(crate) served: watch::Sender<Served>,
}

impl fmt::Debug for Browsers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Browsers").finish_non_exhaustive()
    }
}

fn link_hash(link: &str) -> [u8; 32] {
    sha256("link", &[link.trim().as_bytes()])
}

/// What of a member's PIN stands in a session.
fn pin_hash(member: &Member) -> [u8; 32] {
    sha256("pin of a session", &[member.pin.as_ref().map_or(&[][..], |pin| pin.0.as_bytes())])
}

/// Signs sessions. It follows from the alert key, and so is in every backup.
struct SessionKey(Zeroizing<[u8; 32]>);

impl SessionKey {
    fn of(alert_key: &SigningKey) -> Self {
        Self(Zeroizing::new(sha256("sessions of browsers", &[alert_key.to_secret().expose()])))
    }

    fn mac(&self, text: &[u8]) -> Option<Hmac<Sha256>> {
        let mac = Hmac::<Sha256>::new_from_slice(&*self.0).ok()?;
        Some(mac.chain_update(text))
    }

    /// What the browser keeps.
    fn sign(&self, session: &Session) -> Option<String> {
        let text = postcard::to_allocvec(session).ok()?;
        let mac = self.mac(&text)?.finalize().into_bytes();
        Some(hex::encode(text) + "." + &hex::encode(mac))
    }

    fn read<T: DeserializeOwned>(&self, signed: &str) -> Option<T> {
        let (text, mac) = signed.split_once('.')?;
        let (text, mac) = (hex::decode(text).ok()?, hex::decode(mac).ok()?);
        self.mac(&text)?.verify_slice(&mac).ok()?;
        postcard::from_bytes(&text).ok()
    }
}

impl Browsers {
    pub(crate) fn make_link(&self, person: &str, now: Monotonic) -> String {
        let link = hex::encode(random_bytes::<16>());
        let mut links = lock(&self.links);
        links.retain(|_, (_, until)| *until > now);
        if links.len() >= LINKS {
            let first = links.iter().min_by_key(|(_, (_, until))| *until).map(|(hash, _)| *hash);
            first.and_then(|first| links.remove(&first));
        }
        links.insert(link_hash(&link), (person.to_owned(), now + LINK));
        link
    }
}

impl Api {
    /// Somebody shows who they are.
    ///
    /// # Errors
    /// As [`Self::who`], and coded `link_used`.
    pub async fn enter(&self, entry: &Entry, source: IpAddr) -> Result<Session, Stop> {
        let who = match entry {
            Entry::Link { link } => {
                let found = lock(&self.browsers.links).remove(&link_hash(link));
                let owner = found.filter(|(_, until)| *until > self.ward.now().mono);
                let message = "this link was used or is too old; for another one type: gateway web";
                let (person, _) = owner.ok_or_else(|| ErrorCode::LinkUsed.error(message))?;
                Who::Owner(person)
            }
            Entry::Pin { name, pin } => {
                let (by, source) = (Actor::stranger(source), Source::Browser(network_of(source)));
                let member = self.member(&by, source, name, pin).await?;
                Who::Member(member.name.clone(), pin_hash(&member))
            }
            Entry::Token { token } => Who::Token(self.access(token)?.1),
        };
        let (now, key) = (self.ward.now().wall.0, self.ward.keyring().alert_key().verifying_key().to_bytes());
        Ok(Session { number: random_bytes(), who, seen: now, acted: now, is_program: false, key })
    }

    /// A program shows its token, for one request.
    ///
    /// # Errors
    /// Coded `token_expired`.
    pub async fn enter_once(&self, token: &str, source: IpAddr) -> Result<Session, Stop> {
        Ok(Session { is_program: true, ..self.enter(&Entry::Token { token: token.into() }, source).await? })
    }

    /// Whose session a browser's text is, if it still is one.
    pub fn session(&self, signed: &str) -> Option<Session> {
        let keyring = self.ward.keyring();
        let read = SessionKey::of(keyring.alert_key()).read(signed)?;
        let key = keyring.alert_key().verifying_key().to_bytes();
        Some(Session { key, ..read }).filter(|session| self.is_good(session))
    }

    fn is_good(&self, session: &Session) -> bool {
        let is_recent = self.ward.now().wall.since(UnixMillis(session.seen)) < REMEMBERED;
        // A screen on a wall may have been off for a night.
        (is_recent || matches!(session.who, Who::Token(_)))
            && !lock(&self.browsers.ended).contains_key(&session.number)
            && session.key == self.ward.keyring().alert_key().verifying_key().to_bytes()
    }

    /// Who asks, if they still may.
    pub fn visitor(&self, session: &Session, source: IpAddr) -> Option<Actor> {
        let via = Via::Browser(source);
        match &session.who {
            _ if !self.is_good(session) => None,
            Who::Owner(person) => Some(Actor::owner(person, source)),
            Who::Member(name, pin) => {
                let member = self.ward.personnel().member(name).filter(|member| pin_hash(member) == *pin)?;
                Some(Actor::authenticated(&member.name, member.role, via))
            }
            Who::Token(hash) => self.ward.personnel().access(hash).map(|access| token_actor(&access, via)),
        }
    }

    /// What a browser keeps from now on: its page is open.
    pub fn remember(&self, session: &Session) -> Option<String> {
        let keyring = self.ward.keyring();
        if session.is_program || session.key != keyring.alert_key().verifying_key().to_bytes() {
            return None;
        }
        SessionKey::of(keyring.alert_key()).sign(&Session { seen: self.ward.now().wall.0, ..session.clone() })
    }

    /// Ends a session.
    pub fn leave(&self, session: &Session) {
        let now = self.ward.now().wall;
        let mut ended = lock(&self.browsers.ended);
        ended.retain(|_, since| now.since(*since) < REMEMBERED);
        if ended.len() < ENDED {
            ended.insert(session.number, now);
        }
    }

    /// Does what somebody asked for in a browser.
    ///
    /// # Errors
    /// As [`Self::carry_out`]; coded `not_here` if it is not for browsers, and `show_again` if who wants it has to show who they are again.
    pub async fn carry_out_for(
        &self,
        request: Request,
        session: &mut Session,
        source: IpAddr,
    ) -> Result<Value, Stop> {
        let by = self.visitor(session, source);
        let by = by.ok_or_else(|| ErrorCode::SignedOut.error("you are not signed in any more"))?;
        if !request.is_for_browsers() {
            return Err(ErrorCode::NotHere.error("this is only done on the gateway's own machine"));
        }
        let (is_change, now) = (!request.is_for_any_time(), self.ward.now().wall);
        let is_alone = matches!(session.who, Who::Owner(_)) && self.ward.personnel().staff().is_empty();
        let is_attended =
            now.since(UnixMillis(session.acted)) < ATTENDED && !matches!(session.who, Who::Token(_));
        // A program with an administrator's token reads the journal as AuditEvents.
        let is_change = is_change && !(session.is_program && matches!(request, Request::Fhir { .. }));
        // Keys are rotated with nobody there. No more than that: tokens that were made for walls must not come to change a ward.
        if is_change && session.is_program && request.right() != Permission::Keys {
            let said =
                "over HTTPS a token reads, and looks after keys; for this add a login with name and pin";
            return Err(ErrorCode::ShowAgain.error(said));
        }
        if is_change && !is_attended && !is_alone && !session.is_program {
            return Err(ErrorCode::ShowAgain.error("this screen was left alone for a while: who are you?"));
        }
        // Who is called says so by name, whoever signed in there; and who stands there now may be somebody else.
        let names_another = matches!(&request, Request::TakeAlarm { name: Some(name), .. } | Request::PassAlarm { name: Some(name), .. } if *name != by.to_string());
        let is_somebody = is_attended || is_alone || matches!(session.who, Who::Token(_));
        // What is shown there stays what its person may see.
        let is_nameless = (names_another || !is_somebody) && request.right() != Permission::See;
        let is_by_hand = request.is_by_hand();
        let by = if is_nameless { Actor::screen(by.role(), source) } else { by };
        let done = self.carry_out(request, &by).await?;
        if is_by_hand {
            session.acted = now.0;
        }
        Ok(done)
    }

    /// What the next shift has to know, for somebody who reads it in a browser.
    ///
    /// # Errors
    /// As [`Self::carry_out`].
    pub async fn handover(
        &self,
        session: &Session,
        source: IpAddr,
        time: Duration,
        german: bool,
    ) -> Result<String, Stop> {
        let by = self.visitor(session, source);
        let by = by.ok_or_else(|| ErrorCode::SignedOut.error("you are not signed in any more"))?;
        let span_ms = u64::try_from(time.as_millis()).unwrap_or_default();
        let since = UnixMillis(self.ward.now().wall.0.saturating_sub(span_ms));
        self.allow(&Request::Handover { since_ms: since.0, german }, &by).await?;
        let sees = |patient: &str| self.shows(patient, gateway_model::journal::Shown::Handover, &by);
        Ok(handover::page(&self.ward, sees, since, Language::german_if(german), Style::Linked).await?)
    }

    /// Whose gateway it is.
    pub fn doctor(&self) -> &DoctorId {
        &self.ward.identity().doctor
    }

    /// Which one it is.
    pub fn gateway(&self) -> GatewayId {
        self.ward.identity().gateway
    }

    /// What happened last, the newest first: whoever may see it happen may see that it did.
    pub async fn lately(&self, count: u32, by: &Actor) -> Option<Value> {
        let entries = self.ward.records().recent_events(count, |event| {
            self.sees_happening(by, event) && event.for_nurses(ToString::to_string).is_some()
        });
        serde_json::to_value(entries.await.ok()?).ok()
    }

    pub fn now(&self) -> Now {
        self.ward.now()
    }

    /// What this machine is called, besides its addresses.
    pub fn reached_names(&self) -> Vec<String> {
        let address = self.facts.address.as_deref();
        let address = address.map(|said| parse_address(said).unwrap_or_else(|_| format!("{said}:1")));
        let address =
            address.and_then(|whole| Some(whole.rsplit_once(':')?.0.trim_matches(['[', ']']).to_owned()));
        let machine = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let local = (!machine.contains('.')).then(|| format!("{machine}.local"));
        address.into_iter().chain([machine]).chain(local).filter(|name| !name.is_empty()).collect()
    }

    /// Signals as they come, among all that happens.
    pub fn watch_signals(&self) -> broadcast::Receiver<WardEvent> {
        self.ward.subscribe()
    }

    /// Where browsers are served, and whether those of the network are to be let in.
    pub const fn served(&self) -> &watch::Sender<Served> {
        &self.browsers.served
    }
}

#[cfg(test)]
mod tests {
    use gateway_model::view::PagesView;
    use serde_json::json;

    use super::*;
    use crate::fixtures::api;

    const HERE: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    async fn ask(api: &Api, session: &mut Session, request: Value) -> Result<Value, String> {
        let request: Request = serde_json::from_value(request).unwrap();
        let done = api.carry_out_for(request, session, HERE).await;
        done.map_err(|stop| stop.code().unwrap_or_default().to_owned())
    }

    async fn staffed(api: &Api) -> Session {
        for name in ["Ann", "Ben", "Cleo"] {
            let request = json!({ "verb": "add_staff", "name": name, "role": "nurse", "pin": "4071" });
            let request = serde_json::from_value(request).unwrap();
            api.carry_out(request, &Actor::program("a test")).await.unwrap();
        }
        let entry = Entry::Pin { name: "ann".into(), pin: "4071".into() };
        api.enter(&entry, HERE).await.unwrap()
    }

    #[tokio::test]
    async fn a_session_outlives_a_restart_and_ends_with_the_pin_that_began_it() {
        let folder = tempfile::tempdir().unwrap();
        let api = api(folder.path()).await;
        let session = staffed(&api).await;
        let kept = api.remember(&session).unwrap();
        let again = SessionKey::of(&api.ward.identity().alerts);
        assert!(again.read::<Session>(&kept).is_some());
        for bad in [&kept[2..], &kept[..kept.len() - 2], "", "00.00", &kept.replacen('0', "1", 1)] {
            assert!(again.read::<Session>(bad).is_none(), "{bad}");
        }
        assert_eq!(api.visitor(&session, HERE).map(|by| by.to_string()).as_deref(), Some("Ann"));
        let renew =
            serde_json::from_value(json!({ "verb": "change_pin", "name": "Ann", "pin": "5082" })).unwrap();
        api.carry_out(renew, &Actor::program("a test")).await.unwrap();
        assert!(api.visitor(&session, HERE).is_none());
        let old = Session { seen: session.seen - 12 * 3_600_000, ..staffed_again(&api).await };
        assert!(api.session(&again.sign(&old).unwrap()).is_none(), "nobody had it open for half a day");
    }

    async fn staffed_again(api: &Api) -> Session {
        api.enter(&Entry::Pin { name: "Ann".into(), pin: "5082".into() }, HERE).await.unwrap()
    }

    #[tokio::test]
    async fn a_screen_that_was_left_alone_shows_all_and_changes_nothing_but_who_has_an_alarm() {
        let folder = tempfile::tempdir().unwrap();
        let api = api(folder.path()).await;
        let mut session = staffed(&api).await;
        let admit = || json!({ "verb": "admit", "person": { "name": "A" } });
        assert!(ask(&api, &mut session, admit()).await.is_ok());
        session.acted -= 15 * 60_000;
        assert_eq!(ask(&api, &mut session, admit()).await, Err("show_again".into()));
        assert!(ask(&api, &mut session, json!({ "verb": "patients" })).await.is_ok());
        for duty in ["Ann", "Ben"] {
            let duty = serde_json::from_value(json!({ "verb": "duty", "name": duty, "on": true })).unwrap();
            api.carry_out(duty, &Actor::program("a test")).await.unwrap();
        }
        let call = protocol::help::Help { is_needed: true, ms_ago: 0 };
        api.ward.monitoring().take_help(&"P001".parse().unwrap(), call);
        let take = |name| json!({ "verb": "take_alarm", "alarm": 1, "name": name });
        assert_eq!(ask(&api, &mut session, take("Cleo")).await, Err("pin_needed".into()));
        // Who is not called has to be there: whoever stands before their old page may be anybody.
        let mut theirs =
            api.enter(&Entry::Pin { name: "Cleo".into(), pin: "4071".into() }, HERE).await.unwrap();
        theirs.acted -= 15 * 60_000;
        assert_eq!(ask(&api, &mut theirs, take("Cleo")).await, Err("pin_needed".into()));
        // Cleo signed in here, and Ann is called and comes.
        assert_eq!(ask(&api, &mut theirs, take("Ann")).await.unwrap()["owner"], "Ann");
    }

    #[tokio::test]
    async fn a_link_signs_the_owner_in_once_and_no_browser_can_make_another() {
        let folder = tempfile::tempdir().unwrap();
        let api = api(folder.path()).await;
        let web = || Request::Web { link: true, network: None };
        let owner = Actor::program("root");
        let off = api.carry_out(web(), &owner).await.unwrap_err();
        assert_eq!(off.code(), Some("web_off"));
        api.served().send_modify(|served| served.listen = Some("127.0.0.1:8443".parse().unwrap()));
        let pages: PagesView = serde_json::from_value(api.carry_out(web(), &owner).await.unwrap()).unwrap();
        let link = pages.link.unwrap().split_once('#').unwrap().1.to_owned();
        let entry = Entry::Link { link };
        let mut session = api.enter(&entry, HERE).await.unwrap();
        assert_eq!(api.enter(&entry, HERE).await.unwrap_err().code(), Some("link_used"));
        assert_eq!(
            ask(&api, &mut session, json!({ "verb": "web", "link": true })).await,
            Err("not_here".into())
        );
        assert!(ask(&api, &mut session, json!({ "verb": "staff" })).await.is_ok());
    }
}
