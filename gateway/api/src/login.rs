//! Authentication of callers: the owner of the data directory, staff by PIN, and programs by bearer token (API key).
//! Rate limiting with account lockout slows PIN guessing. Browser sessions are in `browser`.

use std::{
    collections::{BTreeMap, VecDeque},
    net::IpAddr,
    sync::Mutex,
    time::Duration,
};

use crypto::sha256;
use gateway_model::{
    actor::{Actor, Via, via},
    control::Login,
    errors::ErrorCode,
    journal::{JournalEvent, StaffStep},
    pin,
    text::shell_text,
};
use gateway_store::staff::{ApiToken, Member, key, token_name};
use gateway_ward::Ward;
use host::{entropy::random_bytes, exit::ExitError, lock};
use protocol::time::{Monotonic, Now, Readable, UnixMillis};
use serde::{Deserialize, Serialize};
use tokio::{net::unix::UCred, task::spawn_blocking};

use crate::Api;

/// Number of wrong PINs from one source that locks an account for that source.
const MAX_ATTEMPTS: u8 = 5;
/// Limits on wrong PINs from browsers: per account across all addresses, and (below) per address across all accounts.
const MAX_FAILURES_PER_ACCOUNT: u32 = 25;
const MAX_FAILURES_PER_ADDRESS: u32 = 100;
/// Duration of a lockout, which limits brute-force PIN guessing.
const LOCKOUT: Duration = Duration::from_secs(15 * 60);
/// Maximum number of account and source pairs that are tracked.
const MAX_TRACKED: usize = 1_000;
/// Prefix of every access token, so that a leaked token is easy to recognise.
const TOKEN_PREFIX: &str = "vitalward_";

/// The origin of a sign-in attempt. Wrong PINs lock an account for that origin only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Source {
    /// A local user, by uid.
    User(u32),
    /// A browser, by network address.
    Browser(IpAddr),
}

/// The lockout key: whether the account exists, the hash of its name, and the origin of the attempt.
type Account = (bool, String, Source);

/// The name of the stored record of [`Attempts`].
pub(crate) const FAILED_PINS: &str = "failed PINs";

/// Names are hashed because they are stored, and an unknown name may be long or a mistyped PIN.
fn name_hash(name: &str) -> String {
    hex::encode(sha256("account name", &[key(name).as_bytes()]))
}

/// The number of recent failed PIN attempts per account, and when that count expires.
#[derive(Debug, Default)]
pub(crate) struct Attempts(BTreeMap<Account, (u8, Monotonic)>);

impl Attempts {
    /// Counts an attempt as failed. The caller clears the count if the PIN is correct.
    ///
    /// # Errors
    /// The remaining lockout time, if the account is locked for this source.
    fn begin(&mut self, account: &Account, now: Monotonic) -> Result<(), Duration> {
        self.0.retain(|_, (_, until)| *until > now);
        let (_, name, source) = account;
        if matches!(source, Source::Browser(_)) {
            let wrong = |is: &dyn Fn(&Account) -> bool| -> u32 {
                self.0.iter().filter(|(tried, _)| is(tried)).map(|(_, (wrong, _))| u32::from(*wrong)).sum()
            };
            let everywhere = wrong(&|(_, tried, from)| tried == name && matches!(from, Source::Browser(_)));
            if everywhere >= MAX_FAILURES_PER_ACCOUNT
                || wrong(&|(_, _, from)| from == source) >= MAX_FAILURES_PER_ADDRESS
            {
                return Err(LOCKOUT);
            }
        }
        if self.0.len() >= MAX_TRACKED && !self.0.contains_key(account) {
            // Evict unknown names first, so that a flood of them cannot reset the counts of real accounts.
            let oldest = self.0.iter().min_by_key(|((is_known, ..), (_, until))| (*is_known, *until));
            let oldest = oldest.map(|(account, _)| account.clone());
            oldest.and_then(|oldest| self.0.remove(&oldest));
        }
        let (wrong, until) = self.0.entry(account.clone()).or_insert((0, now));
        if *wrong >= MAX_ATTEMPTS {
            return Err(until.since(now));
        }
        (*wrong, *until) = (*wrong + 1, now + LOCKOUT);
        Ok(())
    }

    /// Clears an account's failed attempts after its PIN was changed.
    pub(crate) fn reset(&mut self, name: &str) {
        let name = name_hash(name);
        self.0.retain(|(_, account, _), _| *account != name);
    }

    /// Queues the attempts for storage, with wall-clock expiry times.
    pub(crate) fn save(&self, ward: &Ward) {
        let now = ward.now();
        let stored =
            self.0.iter().map(|(account, (wrong, until))| (account, wrong, now.wall + until.since(now.mono)));
        let content = serde_json::json!(stored.collect::<Vec<_>>()).to_string();
        ward.personnel().save_sign_in_record(FAILED_PINS.into(), content);
    }

    /// Decodes stored attempts. A clock that was set back cannot lengthen a lockout beyond [`LOCKOUT`].
    pub(crate) fn load(content: &str, now: Now) -> serde_json::Result<Self> {
        let stored: Vec<(Account, u8, UnixMillis)> = serde_json::from_str(content)?;
        let loaded = stored.into_iter().map(|(account, wrong, until)| {
            (account, (wrong.min(MAX_ATTEMPTS), now.mono + until.since(now.wall).min(LOCKOUT)))
        });
        Ok(Self(loaded.collect()))
    }

    /// Number of attempts left before the account is locked.
    fn left(&self, account: &Account) -> u8 {
        MAX_ATTEMPTS - self.0.get(account).map_or(0, |(wrong, _)| *wrong)
    }
}

/// Which processes have presented which staff members' PINs, newest first.
#[derive(Debug, Default)]
pub(crate) struct VerifiedLogins(Mutex<VecDeque<(Via, String)>>);

impl VerifiedLogins {
    fn insert(&self, via: Via, name: &str) {
        let (mut all, new) = (lock(&self.0), (via, key(name)));
        all.retain(|known| *known != new);
        all.push_front(new);
        all.truncate(MAX_TRACKED);
    }

    fn has(&self, via: Via, name: &str) -> bool {
        lock(&self.0).contains(&(via, key(name)))
    }
}

impl Api {
    /// Identifies the user of a console that reports a signed-in name. The name is accepted if that process presented
    /// the member's PIN earlier; otherwise the caller is the owner. This never checks a PIN or fails, so PIN guessing
    /// and lockouts cannot delay an emergency broadcast.
    pub(crate) fn console_actor(&self, caller: &UCred, name: &str) -> Actor {
        match self.ward.personnel().member(name).filter(|member| self.proved.has(via(caller), &member.name)) {
            Some(member) => Actor::at_terminal(&member.name, member.role, caller),
            None => Actor::process(caller),
        }
    }

    /// Authenticates a caller on the control socket. Without a login the caller is the owner of the data directory, the
    /// only user who can connect.
    ///
    /// # Errors
    /// An [`ExitError`] coded `wrong_pin`, `locked`, `no_such_staff` or `token_expired`.
    pub async fn who(&self, caller: &UCred, login: Option<&Login>) -> Result<Actor, ExitError> {
        match login {
            None => Ok(Actor::process(caller)),
            Some(Login::Token { token }) => Ok(token_actor(&self.access(token)?.0, via(caller))),
            Some(Login::Pin { name, pin }) => {
                let member =
                    self.verify_pin(&Actor::process(caller), Source::User(caller.uid()), name, pin).await?;
                self.proved.insert(via(caller), &member.name);
                Ok(Actor::authenticated(&member.name, member.role, via(caller)))
            }
        }
    }

    /// Looks up an access token, and returns its access rights and its hash.
    pub(crate) fn access(&self, token: &str) -> Result<(ApiToken, [u8; 32]), ExitError> {
        let hash = token_hash(token.trim());
        let access = self.ward.personnel().access(&hash).ok_or_else(|| {
            let message = "this token is expired, revoked or mistyped; create a new one: gateway token create --role ROLE --expires 30d";
            ErrorCode::TokenExpired.error(message)
        })?;
        Ok((access, hash))
    }

    /// Verifies a staff member's PIN. If the attempt locks the account, the journal names `by` as the cause.
    pub(crate) async fn verify_pin(
        &self,
        by: &Actor,
        source: Source,
        name: &str,
        pin: &str,
    ) -> Result<Member, ExitError> {
        // Verify one PIN at a time, so that parallel guesses gain no extra attempts and use no extra memory.
        let mut tries = self.tries.lock().await;
        let member = self.ward.personnel().member(name);
        let account =
            (member.is_some(), name_hash(member.as_ref().map_or(name, |member| &member.name)), source);
        tries.begin(&account, self.ward.now().mono).map_err(|left| locked(name, left))?;
        let kept = member.as_ref().and_then(|member| member.pin.clone());
        let typed = pin.to_owned();
        let is_right =
            spawn_blocking(move || pin::matches_hash(&typed, kept.as_ref())).await.unwrap_or(false);
        let member = match member {
            Some(member) if is_right => {
                if tries.0.remove(&account).is_some_and(|(attempts, _)| attempts > 1) {
                    tries.save(&self.ward);
                }
                return Ok(member);
            }
            // Only local users learn that a name is unknown, so that browsers cannot enumerate staff.
            None if matches!(source, Source::User(_)) => {
                let message = format!("no staff member is called {name}; gateway staff lists all staff");
                return Err(ErrorCode::NoSuchStaff.error(message));
            }
            member => member,
        };
        tries.save(&self.ward);
        let left = tries.left(&account);
        drop(tries);
        match left {
            0 => {
                self.ward.await_journal().await;
                if let Some(Member { name: who, .. }) = member {
                    let by = by.clone();
                    self.ward.log_event(JournalEvent::Staff { step: StaffStep::Locked {}, who, by });
                }
                Err(locked(name, LOCKOUT))
            }
            left => {
                let message = format!(
                    "wrong PIN for {name} (tries left: {left}, then the account is locked here for {}). Try again, or ask an administrator to reset the PIN: gateway staff pin {}",
                    Readable(LOCKOUT),
                    shell_text(name)
                );
                Err(ErrorCode::WrongPin.error(message))
            }
        }
    }
}

fn locked(name: &str, left: Duration) -> ExitError {
    let message = format!(
        "too many wrong PINs for {name} from here; wait {}, or ask an administrator to reset the PIN: gateway staff pin {}",
        Readable(left),
        shell_text(name)
    );
    ErrorCode::Locked.error(message)
}

/// Generates an access token and the hash to store for it.
pub(crate) fn new_token() -> (String, [u8; 32]) {
    let token = TOKEN_PREFIX.to_owned() + &hex::encode(random_bytes::<32>());
    let hash = token_hash(&token);
    (token, hash)
}

pub(crate) fn token_actor(access: &ApiToken, via: Via) -> Actor {
    Actor::authenticated(&token_name(access), access.role, via)
}

fn token_hash(token: &str) -> [u8; 32] {
    sha256("access token", &[token.as_bytes()])
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use gateway_console::client::Client;
    use gateway_model::{
        actor::Role,
        request::Request,
        view::{MemberView, TokenView},
    };
    use host::control::{ControlClient, ControlSocket};
    use tokio::net::UnixStream;

    use super::*;
    use crate::fixtures::api;

    const PIN: &str = "4071";

    fn caller() -> UCred {
        UnixStream::pair().unwrap().0.peer_cred().unwrap()
    }

    fn pin(name: &str, pin: &str) -> Login {
        Login::Pin { name: name.into(), pin: pin.into() }
    }

    async fn add(api: &Api, name: &str, role: Role) {
        let request = Request::AddStaff {
            name: name.into(),
            role: role.to_string(),
            pin: Some(PIN.into()),
            again: false,
        };
        api.carry_out(request, &Actor::program("a test")).await.unwrap();
    }

    async fn code(api: &Api, login: &Login) -> Option<String> {
        let who = api.who(&caller(), Some(login)).await;
        who.err().map(|stop| stop.code().unwrap_or_default().to_owned())
    }

    #[tokio::test]
    async fn five_wrong_pins_lock_that_account_and_no_other() {
        let folder = tempfile::tempdir().unwrap();
        let api = api(folder.path()).await;
        add(&api, "Nurse A", Role::Nurse).await;
        add(&api, "Nurse B", Role::Nurse).await;
        let by = api.who(&caller(), Some(&pin("nurse a", PIN))).await.unwrap();
        assert_eq!((by.to_string().as_str(), by.role()), ("Nurse A", Role::Nurse));
        for _ in 1..MAX_ATTEMPTS {
            assert_eq!(code(&api, &pin("Nurse A", "4072")).await.as_deref(), Some("wrong_pin"));
        }
        assert_eq!(code(&api, &pin("Nurse A", PIN)).await, None, "the correct PIN resets the count");
        for _ in 1..MAX_ATTEMPTS {
            assert_eq!(code(&api, &pin("Nurse A", "4072")).await.as_deref(), Some("wrong_pin"));
        }
        assert_eq!(code(&api, &pin("NURSE A", "")).await.as_deref(), Some("locked"));
        assert_eq!(code(&api, &pin("Nurse A", PIN)).await.as_deref(), Some("locked"));
        assert_eq!(code(&api, &pin("Nurse B", PIN)).await, None);
        let renewed = Request::ChangePin { name: "nurse a".into(), pin: Some("5082".into()) };
        api.carry_out(renewed, &Actor::program("a test")).await.unwrap();
        assert_eq!(code(&api, &pin("Nurse A", "5082")).await, None);
        assert_eq!(code(&api, &pin("Nurse C", PIN)).await.as_deref(), Some("no_such_staff"));
        api.ward.write_journal().await.unwrap();
        let locked = |event: &JournalEvent| matches!(event, JournalEvent::Staff { step: StaffStep::Locked {}, who, .. } if who == "Nurse A");
        let entries = api.ward.audit().journal(9).await.unwrap();
        assert_eq!(entries.iter().filter(|entry| locked(&entry.happening)).count(), 1);
    }

    #[test]
    fn lockout_is_per_source_timed_and_bounded_in_memory() {
        let mut tries = Attempts::default();
        let of = |name: &str, source| (true, name.to_owned(), source);
        let (here, elsewhere) = (of("a", Source::User(1)), of("a", Source::User(2)));
        let at = |seconds: u64| Monotonic(seconds * 1_000);
        for second in 0..5 {
            tries.begin(&here, at(second)).unwrap();
        }
        assert_eq!(tries.begin(&here, at(64)), Err(LOCKOUT - Duration::from_secs(60)));
        assert!(tries.begin(&elsewhere, at(64)).is_ok());
        assert!(tries.begin(&here, at(903)).is_err() && tries.begin(&here, at(904)).is_ok());
        assert_eq!(tries.left(&here), 4);
        for source in 0..2_000 {
            tries.begin(&of("b", Source::User(source)), at(905)).unwrap();
        }
        assert_eq!(tries.0.len(), MAX_TRACKED);
        // Attempts from many browsers add up, and a flood of unknown names does not reset a real account's count.
        let mut tries = Attempts::default();
        let browser = |last: u8| Source::Browser([192, 0, 2, last].into());
        for last in 0..25 {
            tries.begin(&of("a", browser(last)), at(0)).unwrap();
        }
        for source in 0..2_000 {
            tries.begin(&(false, source.to_string(), Source::User(source)), at(1)).unwrap();
        }
        assert!(tries.begin(&of("a", browser(99)), at(2)).is_err());
        assert!(tries.begin(&of("b", browser(99)), at(2)).is_ok() && tries.begin(&here, at(2)).is_ok());
        for name in 0..99 {
            tries.begin(&(false, name.to_string(), browser(99)), at(3)).unwrap();
        }
        assert!(
            tries.begin(&of("c", browser(99)), at(3)).is_err(),
            "an address that tries many names is locked out"
        );
    }

    #[tokio::test]
    async fn token_grants_its_role_until_revoked_or_expired() {
        let folder = tempfile::tempdir().unwrap();
        let api = api(folder.path()).await;
        let owner = Actor::program("a test");
        let create = |valid_ms| Request::CreateToken {
            role: "nurse".into(),
            valid_ms,
            label: Some("corridor".into()),
        };
        let created: TokenView =
            serde_json::from_value(api.carry_out(create(60_000), &owner).await.unwrap()).unwrap();
        let token = created.token.clone().unwrap();
        assert!(!format!("{created:?}").contains(&token));
        let login = Login::Token { token: token.clone() };
        let by = api.who(&caller(), Some(&login)).await.unwrap();
        assert_eq!((by.to_string().as_str(), by.role()), ("token 1 (corridor)", Role::Nurse));
        let listed = api.carry_out(Request::Tokens {}, &owner).await.unwrap();
        assert!(listed.to_string().contains("corridor") && !listed.to_string().contains(&token));
        api.carry_out(Request::RevokeToken { number: 1 }, &owner).await.unwrap();
        assert_eq!(code(&api, &login).await.as_deref(), Some("token_expired"));
        let created = api.carry_out(create(1), &owner).await.unwrap();
        let token = created["token"].as_str().unwrap().to_owned();
        let login = Login::Token { token };
        let refused = loop {
            if let Some(code) = code(&api, &login).await {
                break code;
            }
        };
        assert_eq!(refused, "token_expired");
        let refused = api.carry_out(create(u64::MAX), &owner).await.unwrap_err();
        assert_eq!(refused.code(), Some("usage"));
    }

    #[tokio::test]
    async fn nurse_must_be_on_duty_for_a_patient_to_discharge() {
        let folder = tempfile::tempdir().unwrap();
        let api = api(folder.path()).await;
        add(&api, "Nurse A", Role::Nurse).await;
        add(&api, "Technician", Role::Technician).await;
        let nurse = api.who(&caller(), Some(&pin("Nurse A", PIN))).await.unwrap();
        let person =
            |name: &str| gateway_model::person::Details { name: Some(name.into()), ..Default::default() };
        for name in ["Patient A", "Patient B"] {
            api.carry_out(Request::Admit { patient: None, person: person(name) }, &nurse).await.unwrap();
        }
        let duty = || Request::Duty { name: "nurse a".into(), on: true, patient: Some("p001".into()) };
        let discharge = |id: &str| Request::Discharge { patient: id.into() };
        for request in [discharge("P001"), duty()] {
            let refused = api.carry_out(request, &nurse).await.unwrap_err();
            assert_eq!(refused.code(), Some("not_allowed"));
            assert!(refused.to_string().contains("gateway duty \"Nurse A\" on --patient P001"), "{refused}");
        }
        api.carry_out(duty(), &Actor::program("a test")).await.unwrap();
        assert!(api.carry_out(discharge("P002"), &nurse).await.is_err());
        api.carry_out(discharge("p001"), &nurse).await.unwrap();
        let technician = api.who(&caller(), Some(&pin("technician", PIN))).await.unwrap();
        let refused = api.carry_out(discharge("P002"), &technician).await.unwrap_err();
        assert!(refused.to_string().ends_with("may only be done by: nurse or doctor"), "{refused}");
    }

    #[tokio::test]
    async fn login_is_optional_on_the_control_socket() {
        let folder = tempfile::tempdir().unwrap();
        let api = Arc::new(api(folder.path()).await);
        add(&api, "Nurse A", Role::Nurse).await;
        let socket = ControlSocket::bind(folder.path()).unwrap();
        let serving = tokio::spawn(socket.serve(api));
        let mut client = Client::connect(folder.path()).await.unwrap();
        let staff: Vec<MemberView> = client.request(&Request::Staff {}).await.unwrap();
        assert_eq!(staff[0].name, "Nurse A");
        client.request_as::<Vec<MemberView>>(&pin("Nurse A", PIN), &Request::Staff {}).await.unwrap();
        let stop = client.request_as::<()>(&pin("Nurse A", PIN), &Request::Stop {}).await.unwrap_err();
        assert_eq!(stop.code(), Some("not_allowed"));

        // Send raw JSON lines, as a script would.
        let mut caller = ControlClient::connect("gateway", folder.path()).await.unwrap();
        let mut refused = async |line: &str| {
            let line: serde_json::Value = serde_json::from_str(line).unwrap();
            caller.request::<serde_json::Value>(&line).await.err().map(|stop| stop.to_string())
        };
        assert_eq!(refused(r#"{"verb":"staff"}"#).await, None);
        assert_eq!(
            refused(r#"{"login":{"name":"Nurse A","pin":"4071"},"verb":"people","all":true}"#).await,
            None
        );
        let unknown = refused(r#"{"verb":"staff","log_in":{}}"#).await.unwrap();
        assert!(unknown.starts_with("no request: unknown field `log_in`"), "{unknown}");
        let half = refused(r#"{"verb":"staff","login":{"name":"Nurse A"}}"#).await.unwrap();
        assert!(half.contains("a login must have either a name and a PIN, or a token"), "{half}");
        let watching = refused(r#"{"verb":"watch","login":{"name":"Nurse A","pin":"1"}}"#).await.unwrap();
        assert!(watching.starts_with("wrong PIN for Nurse A"), "{watching}");
        serving.abort();
    }

    #[tokio::test]
    async fn console_actions_name_the_signed_in_user_despite_lockout() {
        let folder = tempfile::tempdir().unwrap();
        let api = Arc::new(api(folder.path()).await);
        add(&api, "Cleo", Role::Technician).await;
        let serving = tokio::spawn(ControlSocket::bind(folder.path()).unwrap().serve(Arc::clone(&api)));
        let mut client = Client::connect(folder.path()).await.unwrap().signed_in(Some("Cleo".into()));
        // A technician may not admit patients, so success shows that the console keeps the owner's permissions.
        let mut admitted_by = async || {
            let person = gateway_model::person::Details { name: Some("A".into()), ..Default::default() };
            let admit = Request::Admit { patient: None, person };
            client.request::<serde_json::Value>(&admit).await.unwrap();
            api.ward.write_journal().await.unwrap();
            let mut events =
                api.ward.audit().journal(9).await.unwrap().into_iter().map(|entry| entry.happening);
            let newest = events.find(|event| matches!(event, JournalEvent::Patient { .. })).unwrap();
            let by = &serde_json::to_value(newest).unwrap()["by"];
            ["person", "role"].map(|field| by[field].as_str().unwrap().to_owned())
        };
        assert_eq!(admitted_by().await[1], "owner", "a name without a verified PIN is ignored");
        assert_eq!(code(&api, &pin("Cleo", PIN)).await, None);
        for _ in 0..MAX_ATTEMPTS {
            code(&api, &pin("Cleo", "4072")).await;
        }
        let guessing = api.tries.lock().await;
        assert_eq!(
            admitted_by().await,
            ["Cleo", "technician"],
            "neither a lockout nor a pending PIN check blocks the console"
        );
        drop(guessing);
        api.carry_out(Request::RemoveStaff { name: "Cleo".into() }, &Actor::program("a test")).await.unwrap();
        assert_eq!(admitted_by().await[1], "owner");
        serving.abort();
    }

    #[test]
    fn debug_shows_neither_pin_nor_token() {
        let token = Login::Token { token: "vitalward_4071".into() };
        assert!(!format!("{:?} {token:?}", pin("Nurse A", PIN)).contains(PIN));
    }
}
