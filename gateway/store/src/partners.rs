//! Stores the gateway's replication peers: its replica and the primary it superseded. The replica reads its own secret
//! from the replicated copy of this table.

use crypto::{Secret, purpose};
use rusqlite::params;

use crate::{ReadTx, Result, WriteTx};

/// A replication peer's role: the replica (`Second`) or the superseded primary (`Former`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Second,
    Former,
}

impl Role {
    const fn name(self) -> &'static str {
        match self {
            Self::Second => "second",
            Self::Former => "former",
        }
    }
}

#[derive(Debug)]
pub struct Partner {
    /// For a replica, the address to connect to. For a superseded primary, the local address on which to listen for it.
    pub address: String,
    pub secret: Secret<purpose::PartnerKey>,
}

impl ReadTx<'_> {
    /// # Errors
    /// If the store fails.
    pub fn partner(&self, role: Role) -> Result<Option<Partner>> {
        self.first("SELECT address, secret FROM partners WHERE role = ?1", [role.name()], |row| {
            Ok(Partner { address: row.get("address")?, secret: Secret::new(row.get("secret")?) })
        })
    }
}

impl WriteTx<'_> {
    /// # Errors
    /// If the store fails.
    pub fn save_partner(&self, role: Role, partner: &Partner) -> Result<()> {
        let sql = "INSERT INTO partners (role, address, secret) VALUES (?1, ?2, ?3)
                   ON CONFLICT (role) DO UPDATE SET address = ?2, secret = ?3";
        self.run(sql, params![role.name(), partner.address, partner.secret.expose()])
    }

    /// # Errors
    /// If the store fails.
    pub fn delete_partner(&self, role: Role) -> Result<()> {
        self.run("DELETE FROM partners WHERE role = ?1", [role.name()])
    }
}
