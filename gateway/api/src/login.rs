//! Who asks: the owner of the data folder, a member of the staff with their PIN, or another program with its token. Browsers: `browser`.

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
};
use gateway_store::staff::{Access, Member, key, token_name};
use host::{entropy::random_bytes, exit::Stop, lock};
use protocol::time::{Monotonic, Readable};
use tokio::{net::unix::UCred, task::spawn_blocking};

use crate::Api;

/// Wrong PINs after which an account is locked.
const TRIES: u8 = 5;
/// Wrong ones of one account from all browsers together after which it is locked for them, and of one address for all accounts.
const OF_ACCOUNT: u32 = 25;
const OF_ADDRESS: u32 = 100;
/// For how long.
const LOCKED: Duration = Duration::from_secs(15 * 60);
/// Accounts and sources whose wrong PINs are remembered.
const MOST: usize = 1_000;
/// What a token begins with, so that one that lies about is known for what it is.
const TOKEN: &str = "vitalward_";

/// From where somebody shows who they are: wrong PINs lock an account there, and nowhere else.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    /// A user of this machine.
    User(u32),
    /// A browser.
    Browser(IpAddr),
}

/// Whether somebody has this name, the name, and from where it was tried.
type Account = (bool, String, Source);

/// Who typed wrong PINs lately.
#[derive(Debug, Default)]
pub(crate) struct Attempts(BTreeMap<Account, (u8, Monotonic)>);

impl Attempts {
    /// Counts a try as a wrong one, until it proves right.
    ///
    /// # Errors
    /// For how much longer the account is locked from there.
    fn begin(&mut self, account: &Account, now: Monotonic) -> Result<(), Duration> {
        self.0.retain(|_, (_, last)| now.since(*last) < LOCKED);
        let (_, name, source) = account;
        if matches!(source, Source::Browser(_)) {
            let wrong = |is: &dyn Fn(&Account) -> bool| -> u32 {
                self.0.iter().filter(|(tried, _)| is(tried)).map(|(_, (wrong, _))| u32::from(*wrong)).sum()
            };
            let everywhere = wrong(&|(_, tried, from)| tried == name && matches!(from, Source::Browser(_)));
            if everywhere >= OF_ACCOUNT || wrong(&|(_, _, from)| from == source) >= OF_ADDRESS {
                return Err(LOCKED);
            }
        }
        if self.0.len() >= MOST && !self.0.contains_key(account) {
            // Names that nobody has first: many of them must not wipe out the others.
            let oldest = self.0.iter().min_by_key(|((is_known, ..), (_, last))| (*is_known, *last));
            let oldest = oldest.map(|(account, _)| account.clone());
            oldest.and_then(|oldest| self.0.remove(&oldest));
        }
        let (wrong, last) = self.0.entry(account.clone()).or_insert((0, now));
        if *wrong >= TRIES {
            return Err(LOCKED.saturating_sub(now.since(*last)));
        }
        (*wrong, *last) = (*wrong + 1, now);
        Ok(())
    }

    /// Somebody has a new PIN: wrong ones before mean nothing.
    pub(crate) fn forgive(&mut self, name: &str) {
        self.0.retain(|(_, account, _), _| *account != key(name));
    }

    /// How many are left.
    fn left(&self, account: &Account) -> u8 {
        TRIES - self.0.get(account).map_or(0, |(wrong, _)| *wrong)
    }
}

/// Which process has shown whose PIN, the newest first.
#[derive(Debug, Default)]
pub(crate) struct Proved(Mutex<VecDeque<(Via, String)>>);

impl Proved {
    fn keep(&self, via: Via, name: &str) {
        let (mut all, new) = (lock(&self.0), (via, key(name)));
        all.retain(|known| *known != new);
        all.push_front(new);
        all.truncate(MOST);
    }

    fn has(&self, via: Via, name: &str) -> bool {
        lock(&self.0).contains(&(via, key(name)))
    }
}

impl Api {
    /// Who asks at a terminal that says who is signed in there. The name counts if that process has shown their PIN; else it is the owner.
    /// No PIN is looked at again, and nothing is refused: an emergency must not wait behind somebody's guessing, or fail with a lock.
    pub(crate) fn at_terminal(&self, caller: &UCred, name: &str) -> Actor {
        match self.ward.personnel().member(name).filter(|member| self.proved.has(via(caller), &member.name)) {
            Some(member) => Actor::at_terminal(&member.name, member.role, caller),
            None => Actor::process(caller),
        }
    }

    /// Who asks. Without a login it is the owner of the data folder: nobody else is let in at the socket.
    ///
    /// # Errors
    /// A [`Stop`] coded `wrong_pin`, `locked`, `no_such_staff` or `token_expired`.
    pub async fn who(&self, caller: &UCred, login: Option<&Login>) -> Result<Actor, Stop> {
        match login {
            None => Ok(Actor::process(caller)),
            Some(Login::Token { token }) => Ok(token_actor(&self.access(token)?.0, via(caller))),
            Some(Login::Pin { name, pin }) => {
                let member =
                    self.member(&Actor::process(caller), Source::User(caller.uid()), name, pin).await?;
                self.proved.keep(via(caller), &member.name);
                Ok(Actor::authenticated(&member.name, member.role, via(caller)))
            }
        }
    }

    /// What a token is for, and its hash.
    pub(crate) fn access(&self, token: &str) -> Result<(Access, [u8; 32]), Stop> {
        let hash = token_hash(token.trim());
        let access = self.ward.personnel().access(&hash).ok_or_else(|| {
            let said = "this token has expired, was taken back, or is mistyped; make another one with: gateway token create --role ROLE --expires 30d";
            ErrorCode::TokenExpired.error(said)
        })?;
        Ok((access, hash))
    }

    /// The member of the staff whose PIN this is; `by` typed it, and is told of if it was a wrong one too often.
    pub(crate) async fn member(
        &self,
        by: &Actor,
        source: Source,
        name: &str,
        pin: &str,
    ) -> Result<Member, Stop> {
        // One at a time: whoever tries many at once has no more tries, and takes no more memory.
        let mut tries = self.tries.lock().await;
        let member = self.ward.personnel().member(name);
        let account = (member.is_some(), key(member.as_ref().map_or(name, |member| &member.name)), source);
        tries.begin(&account, self.ward.now().mono).map_err(|left| locked(name, left))?;
        let kept = member.as_ref().and_then(|member| member.pin.clone());
        let typed = pin.to_owned();
        let is_right = spawn_blocking(move || pin::is_right(&typed, kept.as_ref())).await.unwrap_or(false);
        let member = match member {
            Some(member) if is_right => {
                tries.0.remove(&account);
                return Ok(member);
            }
            // A stranger's browser is not told who works here.
            None if matches!(source, Source::User(_)) => {
                let said = format!("nobody here is called {name}; gateway staff lists who works here");
                return Err(ErrorCode::NoSuchStaff.error(said));
            }
            member => member,
        };
        match tries.left(&account) {
            0 => {
                if let Some(Member { name: who, .. }) = member {
                    let by = by.clone();
                    self.ward.happened(JournalEvent::Staff { step: StaffStep::Locked {}, who, by });
                }
                Err(locked(name, LOCKED))
            }
            left => {
                let said = format!(
                    "this is not the PIN of {name} (tries left: {left}, then it is locked here for {}). Try again, or have an administrator make a new one: gateway staff pin {name:?}",
                    Readable(LOCKED)
                );
                Err(ErrorCode::WrongPin.error(said))
            }
        }
    }
}

fn locked(name: &str, left: Duration) -> Stop {
    let said = format!(
        "too many wrong PINs for {name} from here; wait {}, or have an administrator make a new one: gateway staff pin {name:?}",
        Readable(left)
    );
    ErrorCode::Locked.error(said)
}

/// A new token, and what is kept of it.
pub(crate) fn new_token() -> (String, [u8; 32]) {
    let token = TOKEN.to_owned() + &hex::encode(random_bytes::<32>());
    let hash = token_hash(&token);
    (token, hash)
}

pub(crate) fn token_actor(access: &Access, via: Via) -> Actor {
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
    use host::control::{Caller, ControlSocket};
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
        for _ in 1..TRIES {
            assert_eq!(code(&api, &pin("Nurse A", "4072")).await.as_deref(), Some("wrong_pin"));
        }
        assert_eq!(code(&api, &pin("Nurse A", PIN)).await, None, "the right one forgives");
        for _ in 1..TRIES {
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
        let locked = |told: &JournalEvent| matches!(told, JournalEvent::Staff { step: StaffStep::Locked {}, who, .. } if who == "Nurse A");
        let told = api.ward.audit().journal(9).await.unwrap();
        assert_eq!(told.iter().filter(|entry| locked(&entry.happening)).count(), 1);
    }

    #[test]
    fn a_lock_holds_for_fifteen_minutes_for_one_source_and_memory_is_bounded() {
        let mut tries = Attempts::default();
        let of = |name: &str, source| (true, name.to_owned(), source);
        let (here, elsewhere) = (of("a", Source::User(1)), of("a", Source::User(2)));
        let at = |seconds: u64| Monotonic(seconds * 1_000);
        for second in 0..5 {
            tries.begin(&here, at(second)).unwrap();
        }
        assert_eq!(tries.begin(&here, at(64)), Err(LOCKED - Duration::from_secs(60)));
        assert!(tries.begin(&elsewhere, at(64)).is_ok());
        assert!(tries.begin(&here, at(903)).is_err() && tries.begin(&here, at(904)).is_ok());
        assert_eq!(tries.left(&here), 4);
        for source in 0..2_000 {
            tries.begin(&of("b", Source::User(source)), at(905)).unwrap();
        }
        assert_eq!(tries.0.len(), MOST);
        // Many browsers are no way to have many tries, and names that nobody has wipe out nobody's.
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
        assert!(tries.begin(&of("c", browser(99)), at(3)).is_err(), "one address tries names in turn");
    }

    #[tokio::test]
    async fn a_token_is_good_for_its_role_until_it_is_taken_back() {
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
    async fn a_nurse_discharges_only_whom_she_is_on_duty_for() {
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
    async fn a_line_at_the_socket_may_carry_a_login_and_needs_none() {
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

        // As scripts write it.
        let mut caller = Caller::connect("gateway", folder.path()).await.unwrap();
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
        assert!(half.contains("a login has a name and a pin, or a token"), "{half}");
        let watching = refused(r#"{"verb":"watch","login":{"name":"Nurse A","pin":"1"}}"#).await.unwrap();
        assert!(watching.starts_with("this is not the PIN of Nurse A"), "{watching}");
        serving.abort();
    }

    #[tokio::test]
    async fn what_a_terminal_does_has_the_name_of_who_has_signed_in_there_and_is_never_refused_for_it() {
        let folder = tempfile::tempdir().unwrap();
        let api = Arc::new(api(folder.path()).await);
        add(&api, "Cleo", Role::Technician).await;
        let serving = tokio::spawn(ControlSocket::bind(folder.path()).unwrap().serve(Arc::clone(&api)));
        let mut client = Client::connect(folder.path()).await.unwrap().signed_in(Some("Cleo".into()));
        // A technician may admit nobody.
        let mut admitted_by = async || {
            let person = gateway_model::person::Details { name: Some("A".into()), ..Default::default() };
            let admit = Request::Admit { patient: None, person };
            client.request::<serde_json::Value>(&admit).await.unwrap();
            api.ward.write_journal().await.unwrap();
            let mut told =
                api.ward.audit().journal(9).await.unwrap().into_iter().map(|entry| entry.happening);
            let newest = told.find(|told| matches!(told, JournalEvent::Patient { .. })).unwrap();
            let by = &serde_json::to_value(newest).unwrap()["by"];
            ["person", "role"].map(|field| by[field].as_str().unwrap().to_owned())
        };
        assert_eq!(admitted_by().await[1], "owner", "a name alone proves nothing");
        assert_eq!(code(&api, &pin("Cleo", PIN)).await, None);
        for _ in 0..TRIES {
            code(&api, &pin("Cleo", "4072")).await;
        }
        let guessing = api.tries.lock().await;
        assert_eq!(admitted_by().await, ["Cleo", "technician"], "locked, and while PINs wait");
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
