//! The user or program that makes a request, with their role. Every change in the ward is attributed to such an actor.

use std::{fmt, net::IpAddr, str::FromStr};

use serde::{Deserialize, Serialize};
use thiserror::Error;
use tokio::net::unix::UCred;

/// A user's role, which determines their permissions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// The owner of the data directory, who has every permission. This role cannot be assigned.
    Owner,
    /// A doctor, who is medically responsible for patients.
    Doctor,
    /// A nurse, who monitors and cares for patients.
    Nurse,
    /// A technician, who maintains devices and the gateway.
    Technician,
    /// An administrator, who manages staff accounts, backups and records.
    Administrator,
    /// A program that may only have its own values scored, with no access to ward data. For access tokens only.
    Scorer,
    /// An unauthenticated caller, who has no permissions.
    Stranger,
}

impl Role {
    /// The roles that staff members can have.
    pub const OF_STAFF: [Self; 4] = [Self::Nurse, Self::Doctor, Self::Technician, Self::Administrator];

    /// Parses the role of an access token.
    ///
    /// # Errors
    /// If the text names no role that a token can have.
    pub fn of_token(typed: &str) -> Result<Self, String> {
        if typed.trim().eq_ignore_ascii_case("scorer") {
            return Ok(Self::Scorer);
        }
        typed.parse().map_err(|error| match error {
            ParseRoleError::Auditor => error.to_string(),
            ParseRoleError::Other => format!("{error}; for POST /predict, use scorer"),
        })
    }

    /// Whether the role treats patients, and so can be called to an alarm.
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

/// The text does not name an assignable role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum ParseRoleError {
    /// An auditor role was requested. Without specific advice, the user might make the auditor an administrator.
    #[error(
        "an auditor needs no account: give them an export of the journal (gateway audit export --out FILE) and, separately, the signing key's fingerprint (gateway keys list alert)"
    )]
    Auditor,
    /// Any other unknown role name.
    #[error("the role must be nurse, doctor, technician or administrator")]
    Other,
}

impl FromStr for Role {
    type Err = ParseRoleError;

    fn from_str(typed: &str) -> Result<Self, ParseRoleError> {
        let typed = typed.trim().to_ascii_lowercase();
        let none = if typed.starts_with("audit") { ParseRoleError::Auditor } else { ParseRoleError::Other };
        Self::OF_STAFF.into_iter().find(|role| role.to_string() == typed).ok_or(none)
    }
}

/// The interface through which a request arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Via {
    /// A local process on the control socket, with its process id.
    Process(i32),
    /// A browser, with its IP address.
    Browser(IpAddr),
    /// A Telegram chat, with its chat id.
    Chat(i64),
    /// A caller in the same process, such as the demo or a test.
    Program,
}

/// The author of a request, with their role and interface.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Actor {
    person: String,
    role: Role,
    via: Via,
    /// Whether the person is signed in at the owner's terminal. Actions there are recorded under their name and role,
    /// but have the owner's permissions.
    #[serde(skip)]
    is_at_terminal: bool,
}

impl Actor {
    const fn new(person: String, role: Role, via: Via) -> Self {
        Self { person, role, via, is_at_terminal: false }
    }

    /// A process on the control socket, which accepts only root and the owner of the data directory.
    pub fn process(caller: &UCred) -> Self {
        let person = if caller.uid() == 0 { "root".into() } else { format!("uid {}", caller.uid()) };
        Self::new(person, Role::Owner, via(caller))
    }

    /// A staff member or an access token that has been authenticated.
    pub fn authenticated(name: &str, role: Role, via: Via) -> Self {
        Self::new(name.to_owned(), role, via)
    }

    /// A staff member who is signed in at a terminal on the control socket.
    pub fn at_terminal(name: &str, role: Role, caller: &UCred) -> Self {
        Self { is_at_terminal: true, ..Self::authenticated(name, role, via(caller)) }
    }

    /// The owner of the data directory using a browser, under the name that they had on the control socket.
    pub fn owner(person: &str, source: IpAddr) -> Self {
        Self::new(person.to_owned(), Role::Owner, Via::Browser(source))
    }

    /// A shared screen where staff respond to alarms by selecting their name. It has at most the permissions of the
    /// signed-in user.
    pub fn screen(role: Role, source: IpAddr) -> Self {
        Self { role, ..Self::anonymous(source) }
    }

    /// An unauthenticated browser user.
    pub fn anonymous(source: IpAddr) -> Self {
        Self::new(format!("browser at {source}"), Role::Stranger, Via::Browser(source))
    }

    /// A program that embeds the gateway, with the owner's permissions.
    #[must_use]
    pub fn program(name: &str) -> Self {
        Self::new(name.to_owned(), Role::Owner, Via::Program)
    }

    /// Whether a name is reserved for system users, tokens or browsers, so that no staff member may have it.
    pub fn is_reserved_name(name: &str) -> bool {
        let name = name.to_lowercase();
        name == "root" || ["uid ", "token ", "browser "].iter().any(|taken| name.starts_with(taken))
    }

    /// Whether two actors are the same person, regardless of interface.
    pub fn is_same_person(&self, other: &Self) -> bool {
        self.person == other.person
    }

    /// Whether the actor is a staff member, rather than the owner, a token or an anonymous user of a screen.
    pub fn is_member(&self) -> bool {
        self.role() != Role::Owner && !Self::is_reserved_name(&self.person)
    }

    /// The role whose permissions apply to the actor.
    #[must_use]
    pub const fn role(&self) -> Role {
        if self.is_at_terminal { Role::Owner } else { self.role }
    }

    /// The address of the browser that made the request, if it came from one.
    #[must_use]
    pub const fn browser(&self) -> Option<IpAddr> {
        if let Via::Browser(source) = self.via { Some(source) } else { None }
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
