//! Decides whether to accept a device that has proved its provisioning code, and for which patient. The device stays
//! pending until its first login, as in ordinary pairing. The network exchange is in `ingest::station`.

use gateway_model::{
    actor::Actor,
    errors::ErrorCode,
    journal::{JournalEvent, Provisioning, ProvisioningStep},
    view::ManifestView,
};
use gateway_store::{ReadTx, StoreError, WriteTx, certificates::Origin, offers::Offer};
use host::entropy::system_rng;
use protocol::{
    credential::ClientKind,
    id::{ClientId, DeviceId, KeyId, PatientId},
    pairing::{code::PairingCode, network::NetworkCredentials},
    time::UnixMillis,
};
use provision::{
    configuration::{Configuration, SignedConfiguration},
    failure::Failure,
    manifest::Manifest,
    state::InvalidTransition,
    station::AuthenticatedDevice,
};
use thiserror::Error;

use crate::{
    devices::{described, name_of},
    keyring::NumberedKey,
    pairing::{OFFER_LIFETIME, PeopleError},
    people::StayError,
    services::ProvisioningService,
};

/// An error from provisioning or managing a device.
#[derive(Debug, Error)]
pub enum ProvisionError {
    #[error(transparent)]
    Failed(#[from] Failure),
    #[error(
        "{} No device on this network shows a code with this prefix; if multicast DNS is blocked, scan the QR code. A wearable that has no QR code is paired with `gateway pair --wearable --code`.",
        Failure::CodeInvalid
    )]
    NotFound,
    #[error(
        "cannot search for the device because multicast DNS is off at this gateway; its code may be correct. Scan its QR code or enter the QR code's full text; on the command line, you can also give its address with --at or in the table's address column"
    )]
    NotSought,
    #[error(transparent)]
    NotNow(#[from] InvalidTransition),
    #[error("provisioning is not started or has timed out; start it and choose the device's patient")]
    NotStarted,
    #[error("you have already started provisioning for {}, perhaps in another window. Finish or cancel that first: gateway provision cancel", .0.as_ref().map_or("a new bed", PatientId::as_str))]
    Started(Option<PatientId>),
    #[error(
        "a patient app holds its patient's messages and cannot be reassigned; erase it with a factory reset, then provision it again"
    )]
    ComputerStays,
    #[error("there is no failed provisioning attempt to retry; scan or type the device's code")]
    NothingToRetry,
    #[error("provisioning was cancelled")]
    Cancelled,
    #[error("too many wrong codes; wait a minute")]
    Locked,
    /// The action needs confirmation. The text describes its effect.
    #[error("{0}")]
    Unconfirmed(String),
    #[error(
        "{described} is paired already. To replace it, reset the old device first. If this is the same device, re-provision it, which can also assign a wearable to another patient: gateway provision reprovision {name} [--patient ID]"
    )]
    Paired { described: String, name: String },
    #[error("wrong device: this is {found}, not {wanted}; nothing was changed")]
    OtherDevice { found: String, wanted: String },
    #[error(
        "the computer being provisioned claims to be {0}'s and would receive their messages. If that is correct, cancel and start again with {0} as the patient"
    )]
    Claims(PatientId),
    #[error(
        "this conflicts with a manifest that lists serial number {0} as device {1}; contact the manufacturer. To replace that manifest, import a new one with --key"
    )]
    Manifest(String, DeviceId),
    #[error(
        "the device cannot reach this gateway, which accepts only local connections. To allow network access, run once: gateway --lan"
    )]
    OnlyHere,
    #[error(
        "no device called {0} is paired now (see `gateway provision list`; identify a patient app by its patient's id). If the device is listed as Not Provisioned, set it up as a new device"
    )]
    NoDevice(String),
    /// The device is not paired, for example after a discharge, so it cannot be erased remotely.
    #[error("no device called {0} is paired now, so it cannot be erased from here (`gateway provision list`). {next}", next = gateway_model::text::NEXT_WEARER)]
    NoneToErase(String),
    #[error("the device was paired without a certificate; re-provision it to issue one")]
    NoCertificate,
    #[error(
        "the device is not connected; switch it on first. If it is lost, revoke it: gateway revoke DEVICE --lost"
    )]
    NotConnected,
    #[error(
        "the device's software does not support this command; update it, or do this on the device itself"
    )]
    TakesNoOrders,
    #[error("the device did not answer; try again")]
    NoAnswer,
    #[error(
        "the device is revoked, but did not confirm the erasure; check it before giving it to another patient"
    )]
    PerhapsNotErased,
    #[error(transparent)]
    People(#[from] PeopleError),
    #[error("not done: {0}")]
    Store(#[from] StoreError),
}

impl ProvisionError {
    /// The machine-readable error code.
    pub const fn kind(&self) -> ErrorCode {
        match self {
            Self::NotFound | Self::NotSought | Self::Failed(Failure::CodeInvalid) => {
                ErrorCode::InvalidPairingCode
            }
            Self::Failed(Failure::CodeExpired) => ErrorCode::PairingCodeExpired,
            Self::Failed(Failure::Configuration) => ErrorCode::ConfigurationValidationFailed,
            Self::Failed(Failure::ConnectionTest) => ErrorCode::ConnectionTestFailed,
            Self::Failed(Failure::Certificate) => ErrorCode::CertificateValidationFailed,
            Self::Failed(Failure::Network) => ErrorCode::NetworkError,
            Self::NotNow(_) | Self::Started(_) | Self::NothingToRetry => ErrorCode::NotNow,
            Self::NotStarted => ErrorCode::NotStarted,
            Self::Cancelled => ErrorCode::Cancelled,
            Self::Locked => ErrorCode::Locked,
            Self::Unconfirmed(_) => ErrorCode::Unconfirmed,
            Self::Paired { .. } => ErrorCode::AlreadyPaired,
            Self::OtherDevice { .. } | Self::Claims(_) | Self::ComputerStays | Self::Manifest(..) => {
                ErrorCode::OtherDevice
            }
            Self::OnlyHere => ErrorCode::NotReachable,
            Self::NoDevice(_) | Self::NoneToErase(_) => ErrorCode::Unknown,
            Self::NoCertificate => ErrorCode::NoCertificate,
            Self::NotConnected => ErrorCode::NotConnected,
            Self::TakesNoOrders => ErrorCode::TooOld,
            Self::NoAnswer | Self::PerhapsNotErased => ErrorCode::NoAnswer,
            Self::People(error) => error.kind(),
            Self::Store(_) => ErrorCode::Storage,
        }
    }
}

/// The options that a technician chooses before scanning a device's code.
#[derive(Debug, Clone, Default)]
pub struct ProvisioningPlan {
    /// The patient to assign the device to. `None` creates a new patient and never reuses a current or past one.
    pub patient: Option<PatientId>,
    /// The Wi-Fi credentials to send to a wearable.
    pub network: Option<NetworkCredentials>,
    /// The device being re-provisioned. If set, any other device is rejected.
    pub replaces: Option<ClientId>,
}

/// A device's pending pairing, with the grant and configuration to send to it.
#[derive(Debug)]
pub struct AcceptedDevice {
    pub client: ClientId,
    pub login: KeyId,
    pub patient: PatientId,
    pub grant: Vec<u8>,
    pub configuration: SignedConfiguration,
}

impl ProvisioningService<'_> {
    /// Resolves the patient id entered for provisioning, rejecting a discharged patient.
    ///
    /// # Errors
    /// See [`ProvisionError`] for the possible causes.
    pub async fn patient_to_provision(self, typed: &str) -> Result<PatientId, ProvisionError> {
        let patient = self.ward.admissions().named(typed).await?;
        let id = patient.clone();
        match self.ward.store.read(move |view| view.person(&id)).await? {
            Some(person) if person.discharged.is_some() => {
                Err(PeopleError::from(StayError::Gone { id: patient }).into())
            }
            _ => Ok(patient),
        }
    }

    /// How many devices a patient wears.
    pub fn devices_worn(self, patient: &PatientId) -> usize {
        self.ward.state().devices.worn_by(patient).len()
    }

    /// Stores a device as pending, together with its certificate, and signs its configuration. Returns `applicant` to
    /// the caller whether or not it was accepted.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn accept(
        self,
        applicant: AuthenticatedDevice,
        code: PairingCode,
        plan: ProvisioningPlan,
        server_url: String,
    ) -> Result<(AuthenticatedDevice, Result<AcceptedDevice, ProvisionError>), StoreError> {
        let ward = self.ward.shared();
        let accepted = self.ward.store.write(move |ledger| {
            match ward.provisioning().enrol_applicant(ledger, &applicant, code, plan, server_url) {
                Err(ProvisionError::Store(error)) => Err(error),
                outcome => Ok((applicant, outcome)),
            }
        });
        accepted.await
    }

    fn enrol_applicant(
        self,
        ledger: &WriteTx<'_>,
        applicant: &AuthenticatedDevice,
        code: PairingCode,
        plan: ProvisioningPlan,
        server_url: String,
    ) -> Result<AcceptedDevice, ProvisionError> {
        let (now, enrolment, rng) = (self.ward.now().wall, &applicant.enrolment, &mut system_rng());
        // Cancel any earlier attempt with this code, releasing the new patient id that it reserved.
        ledger.withdraw_code(code, now)?;
        let (client, patient) = resolve_assignment(ledger, applicant, &plan)?;
        let pinned = enrolment.binding(client.clone()).map_err(|_| Failure::CodeInvalid)?;
        let keyring = self.ward.keyring();
        let (granted, pins) = keyring.to_grant(None)?;
        let NumberedKey { n: issuer, key: authority, .. } =
            keyring.authorities.last().ok_or(Failure::Certificate)?;
        let (login, kind) = (pinned.login.key_id(), client.kind());
        let certificate = authority.issue(&client, login, &applicant.key, now, rng)?;
        let room = ledger.person(&patient)?.and_then(|person| person.details.room);
        let configuration = Configuration {
            server_url: server_url.clone(),
            ca_certificate: authority.root().der().to_vec(),
            client_certificate: certificate.der.clone(),
            device_id: client.clone(),
            bed_id: room.unwrap_or_else(|| patient.to_string()),
            // Exceed the device's last configuration timestamp, since its previous gateway's clock may have been
            // ahead.
            timestamp: now.max(UnixMillis(applicant.latest.0.saturating_add(1))),
        }
        .sign(&granted.alerts);
        let network = plan.network.filter(|_| kind == ClientKind::Wearable);
        let grant =
            enrolment.grant(client.clone(), &granted, network, rng).map_err(|_| Failure::Configuration)?;

        let offer = Offer {
            code,
            kind,
            patient: patient.clone(),
            replaces: plan.replaces.is_some(),
            created: now,
            expires: now + OFFER_LIFETIME,
            // Allow no attempts, so that this code cannot be used for ordinary pairing.
            tries_left: 0,
            network: None,
        };
        ledger.create_offer(&offer).map_err(|error| match error {
            StoreError::SelectorTaken => ProvisionError::from(PeopleError::SelectorTaken),
            other => other.into(),
        })?;
        ledger.drop_pending(&client)?;
        let name = (kind == ClientKind::Wearable).then_some(&applicant.identity.serial);
        ledger.enrol_pending(&pinned, name, code.selector, now)?;
        ledger.pin(&client, login, pins)?;
        let origin = Origin {
            device_serial: applicant.identity.serial.to_string(),
            server_url,
            selector: code.selector.to_string(),
            configuration: configuration.hash(),
        };
        ledger.keep_certificate(&certificate, *issuer, &origin)?;
        Ok(AcceptedDevice { client, login, patient, grant, configuration })
    }

    /// Cancels a provisioning code and any pairing made with it that has not logged in yet.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn withdraw_code(self, code: PairingCode) -> Result<(), StoreError> {
        let now = self.ward.now().wall;
        self.ward.store.write(move |ledger| ledger.withdraw_code(code, now)).await
    }

    /// Whether a client may log in with this key.
    ///
    /// # Errors
    /// Fails if the store returns an error.
    pub async fn is_paired_with(self, client: ClientId, login: KeyId) -> Result<bool, StoreError> {
        let paired = self.ward.store.read(move |view| view.client(&client)).await?;
        Ok(paired.is_some_and(|paired| paired.key_id == login))
    }

    /// Imports a manifest, which binds a serial number to one device. Only a manifest verified with the manufacturer's
    /// key may replace a conflicting one.
    ///
    /// # Errors
    /// See [`ProvisionError`] for the possible causes.
    pub async fn import_manifest(
        self,
        manifest: Manifest,
        verified: bool,
        by: &Actor,
    ) -> Result<ManifestView, ProvisionError> {
        let (serial, device, now) =
            (manifest.serial.as_str().to_owned(), manifest.device, self.ward.now().wall);
        let imported = JournalEvent::ManifestImported {
            serial: serial.clone(),
            client: ClientId::Wearable(device),
            verified,
            by: by.clone(),
        };
        let (noted, number) = (imported.clone(), serial.clone());
        let kept = self.ward.store.write(move |ledger| {
            if let Some((serial, device)) = ledger.manifest_against(&number, device)?.filter(|_| !verified) {
                return Ok(Err(ProvisionError::Manifest(serial, device)));
            }
            let is_new = ledger.keep_manifest(&number, device)?;
            ledger.note(&noted, now).map(|()| Ok(is_new))
        });
        let is_new = kept.await??;
        self.ward.publish(imported);
        Ok(ManifestView {
            serial,
            device: device.to_string(),
            simulated: manifest.simulated,
            verified,
            is_new,
        })
    }
}

/// Determines the client id and the patient for a device being provisioned.
fn resolve_assignment(
    view: &ReadTx<'_>,
    applicant: &AuthenticatedDevice,
    plan: &ProvisioningPlan,
) -> Result<(ClientId, PatientId), ProvisionError> {
    let (serial, claimed) = (&applicant.identity.serial, &applicant.identity.id);
    let patient = match (&plan.patient, claimed) {
        (Some(named), Some(ClientId::Patient(own))) if !named.as_str().eq_ignore_ascii_case(own.as_str()) => {
            return Err(ProvisionError::OtherDevice {
                found: format!("{own}'s app"),
                wanted: format!("{named}'s"),
            });
        }
        (Some(named), _) => named.clone(),
        (None, Some(ClientId::Patient(own))) if view.alike(own)?.is_empty() => own.clone(),
        (None, Some(ClientId::Patient(own))) => return Err(ProvisionError::Claims(own.clone())),
        (None, _) => view.free_id()?,
    };
    let person = view.person(&patient)?;
    if person.as_ref().is_some_and(|person| person.discharged.is_some()) {
        return Err(PeopleError::from(StayError::Gone { id: patient }).into());
    }
    let client = match claimed {
        Some(ClientId::Wearable(_)) if plan.patient.is_some() && person.is_none() => {
            return Err(PeopleError::NoPatient(patient).into());
        }
        Some(ClientId::Wearable(device)) => match view.manifest_against(serial.as_str(), *device)? {
            Some((serial, device)) => return Err(ProvisionError::Manifest(serial, device)),
            None => ClientId::Wearable(*device),
        },
        _ => ClientId::Patient(patient.clone()),
    };
    match (&plan.replaces, view.client(&client)?) {
        (Some(replaced), _) if *replaced != client || claimed.is_none() => Err(ProvisionError::OtherDevice {
            found: serial.to_string(),
            wanted: "the device that is being re-provisioned".into(),
        }),
        (None, Some(paired)) => {
            Err(ProvisionError::Paired { described: described(&paired), name: name_of(&paired) })
        }
        _ => Ok((client, patient)),
    }
}

/// Completes provisioning at a client's first login: marks its certificate as installed and returns the final journal
/// events. Uses only the store, because the gateway may have restarted since provisioning began.
pub(crate) fn complete(ledger: &WriteTx<'_>, client: &ClientId) -> Result<Vec<JournalEvent>, StoreError> {
    use ProvisioningStep::{ConfigurationApplied, ConnectionTested, ProvisioningCompleted};
    let Some(installed) = ledger.install_certificate(client, None)? else { return Ok(Vec::new()) };
    let done = |step| {
        let configuration_hash = Some(installed.origin.configuration.clone());
        JournalEvent::Provisioning(Provisioning {
            device: client.to_string(),
            configuration_hash,
            ..Provisioning::new(step, None)
        })
    };
    Ok([ConfigurationApplied, ConnectionTested, ProvisioningCompleted].map(done).into())
}
