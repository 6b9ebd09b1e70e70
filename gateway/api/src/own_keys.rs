//! Requests about the gateway's own keys. They lie with the ward, the pages and the backup; here they make one list.

use gateway_model::{
    actor::By,
    arguments::KeyName,
    errors::ErrorCode,
    event::rfc3339,
    view::{OwnKeyView, RotationView},
};
use host::exit::Stop;

use crate::{Api, LONGEST_WAIT};

impl Api {
    pub(crate) async fn own_keys(&self) -> Result<Vec<OwnKeyView>, Stop> {
        let mut all = self.ward.keys().own_keys().await?;
        let read = self.ward.store().read(|view| Ok((view.backup()?, view.own_keys()?)));
        let (backup, kept) = read.await?;
        let recovery_made = backup.map(|backup| backup.key_made).filter(|made| made.0 > 0).map(rfc3339);
        let authority = self.served().borrow().authority.clone();
        let noted = |name, note: &str| {
            let made = kept.iter().rfind(|key| key.name.as_str() == name).and_then(|key| key.made);
            OwnKeyView { made: made.map(rfc3339), note: Some(note.into()), ..OwnKeyView::named(name) }
        };
        all.extend([
            OwnKeyView {
                fingerprint: (!authority.is_empty())
                    .then(|| gateway_model::certificate::fingerprint(&authority)),
                ..noted("web", "vouches for the pages; gateway web shows it")
            },
            noted("group", "seals broadcasts; also changes by itself"),
            noted("samples", "seal files of samples; one for each patient"),
            noted("database", self.facts.key_protection),
            OwnKeyView { made: recovery_made, ..noted("recovery", "on paper; opens the backup") },
        ]);
        Ok(all)
    }

    pub(crate) async fn rotate_own_keys(
        &self,
        names: &[KeyName],
        without_backup: bool,
        by: &By,
    ) -> Result<RotationView, Stop> {
        if names.is_empty() || names.contains(&KeyName::Database) {
            return Err(gateway_model::errors::usage(
                "name keys that change while the gateway runs; `gateway keys list` lists them",
            ));
        }
        let is_pinned =
            names.iter().any(|name| !matches!(name, KeyName::Web | KeyName::Group | KeyName::Samples));
        let back_up = async || if is_pinned && !without_backup { self.back_up_now().await } else { None };
        if let Some(trouble) = back_up().await {
            let said = format!(
                "no key was changed, because a gateway that came back from a backup without it would be a stranger to its clients. \
                 Now {trouble}. Mend that, or add --without-backup"
            );
            return Err(ErrorCode::BackupFolder.error(said));
        }
        let mut not_backed_up = self.ward.keys().rotate_own_keys(names, by, back_up()).await?;
        if is_pinned && without_backup && self.backup.ask().is_ok() {
            not_backed_up = Some("it was not waited for".into());
        }
        if names.contains(&KeyName::Web) {
            self.served().send_modify(|served| served.authority.clear());
            let mut served = self.served().subscribe();
            let is_shown = served.wait_for(|served| served.listen.is_none() || !served.authority.is_empty());
            tokio::time::timeout(LONGEST_WAIT, is_shown).await.ok();
        }
        Ok(RotationView { not_backed_up })
    }

    /// Why the backup does not have what is so now; `None`: it has, or none is set up.
    async fn back_up_now(&self) -> Option<String> {
        let copy = self.backup.ask().ok()?;
        let backup = self.backup.wait(copy, LONGEST_WAIT).await;
        backup.trouble.or_else(|| (backup.copies < copy).then(|| "the backup is still copying".into()))
    }
}
