//! The actor of a request. Every change in the ward names one.

use std::{fmt, net::IpAddr, str::FromStr};

use serde::{Deserialize, Serialize};
use thiserror::Error;
use tokio::net::unix::UCred;

/// What somebody is at this gateway. What they may do stands in one table, in `rights`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Owns the data folder, and so may do everything. Nobody is made one.
    Owner,
    /// Answers for patients.
    Doctor,
    /// Watches over patients.
    Nurse,
    /// Looks after devices and the gateway.
    Technician,
    /// Says who works here, and where everything is kept.
    Administrator,
    /// A program that may have its own values scored, and sees nothing of the ward. Only a token is one.
    Scorer,
    /// Has not shown who they are, and may do nothing.
    Stranger,
}

impl Role {
    /// What members of the staff can be.
    pub const OF_STAFF: [Self; 4] = [Self::Nurse, Self::Doctor, Self::Technician, Self::Administrator];

    /// Reads what a token can be.
    ///
    /// # Errors
    /// If the text names no role that a token can have.
    pub fn of_token(typed: &str) -> Result<Self, String> {
        if typed.trim().eq_ignore_ascii_case("scorer") {
            return Ok(Self::Scorer);
        }
        typed.parse().map_err(|error| match error {
            NoRole::Auditor => error.to_string(),
            NoRole::Other => format!("{error}; for POST /predict it is scorer"),
        })
    }

    /// Whether they treat patients, and so can be asked to come to one.
    #[must_use]
    pub const fn is_clinical(self) -> bool {
        match self {
            Self::Doctor | Self::Nurse => true,
            Self::Owner | Self::Technician | Self::Administrator | Self::Scorer | Self::Stranger => false,
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// What was typed is no role that somebody can have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum NoRole {
    /// Who wants one for an auditor would else make them an administrator.
    #[error(
        "an auditor needs no account: give them a file (gateway audit export --out FILE) and, apart from it, the fingerprint of the key (gateway keys list alert)"
    )]
    Auditor,
    /// Anything else.
    #[error("a role is nurse, doctor, technician or administrator")]
    Other,
}

impl FromStr for Role {
    type Err = NoRole;

    fn from_str(typed: &str) -> Result<Self, NoRole> {
        let typed = typed.trim().to_ascii_lowercase();
        let none = if typed.starts_with("audit") { NoRole::Auditor } else { NoRole::Other };
        Self::OF_STAFF.into_iter().find(|role| role.to_string() == typed).ok_or(none)
    }
}

/// The way by which somebody asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Via {
    /// A process of this machine, over the control socket.
    Process(i32),
    /// A browser, by its address.
    Browser(IpAddr),
    /// A chat of Telegram, by its number.
    Chat(i64),
    /// The program itself: the demo, a test.
    Program,
}

/// The author of a request, with their role and interface.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Actor {
    person: String,
    role: Role,
    via: Via,
    /// Whether they are signed in at the owner's terminal: what is done there has their name and role, and the terminal's rights.
    #[serde(skip)]
    is_at_terminal: bool,
}

impl Actor {
    const fn new(person: String, role: Role, via: Via) -> Self {
        Self { person, role, via, is_at_terminal: false }
    }

    /// A process at the control socket. Only the owner of the data folder and root are let in there.
    pub fn process(caller: &UCred) -> Self {
        let person = if caller.uid() == 0 { "root".into() } else { format!("uid {}", caller.uid()) };
        Self::new(person, Role::Owner, via(caller))
    }

    /// A staff member or an access token that has been authenticated.
    pub fn authenticated(name: &str, role: Role, via: Via) -> Self {
        Self::new(name.to_owned(), role, via)
    }

    /// A process at the control socket at which this member of the staff is signed in.
    pub fn at_terminal(name: &str, role: Role, caller: &UCred) -> Self {
        Self { is_at_terminal: true, ..Self::authenticated(name, role, via(caller)) }
    }

    /// The owner of the data folder before a browser, under the name that they had at the control socket.
    pub fn owner(person: &str, source: IpAddr) -> Self {
        Self::new(person.to_owned(), Role::Owner, Via::Browser(source))
    }

    /// A screen at which people answer by name; it may no more than who is signed in there.
    pub fn screen(role: Role, source: IpAddr) -> Self {
        Self { role, ..Self::stranger(source) }
    }

    /// Somebody before a browser.
    pub fn stranger(source: IpAddr) -> Self {
        Self::new(format!("browser at {source}"), Role::Stranger, Via::Browser(source))
    }

    /// A program that holds the gateway itself.
    #[must_use]
    pub fn program(name: &str) -> Self {
        Self::new(name.to_owned(), Role::Owner, Via::Program)
    }

    /// Whether a member of the staff of this name would be taken for somebody else.
    pub fn is_taken(name: &str) -> bool {
        let name = name.to_lowercase();
        name == "root" || ["uid ", "token ", "browser "].iter().any(|taken| name.starts_with(taken))
    }

    /// Whether both are the same person, whichever way they came.
    pub fn is_person_of(&self, other: &Self) -> bool {
        self.person == other.person
    }

    /// Whether it is a member of the staff: neither the owner, nor a token, nor just whoever stands at a screen.
    pub fn is_member(&self) -> bool {
        self.role() != Role::Owner && !Self::is_taken(&self.person)
    }

    /// Whose rights they have.
    #[must_use]
    pub const fn role(&self) -> Role {
        if self.is_at_terminal { Role::Owner } else { self.role }
    }
}

pub fn via(caller: &UCred) -> Via {
    Via::Process(caller.pid().unwrap_or_default())
}

impl fmt::Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.person)
    }
}
