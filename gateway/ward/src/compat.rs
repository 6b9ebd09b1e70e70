//! Deprecated forwarders for programs written against earlier releases.

use std::{collections::BTreeMap, time::Duration};

use alarms::{EscalationTimes, Limits, Profile, Range, Sign};
use crypto::identity::VerifyingKey;
use gateway_model::{
    actor::{Actor, Role},
    arguments::Stream,
    event::SampleView,
    observation::Observation,
    person::Details,
    pin::Hash,
    view::{
        AccessView, AlarmView, AlertReport, Amounts, BacktestView, ClinicView, ClockSet, Compacted,
        ConversationView, DrillView, DutyView, EntryView, EpisodeView, ErasureView, HoldView, ImageView,
        JournalProof, MemberView, MessageView, News2View, ObservedView, OfferView, PatientView, PersonView,
        PieceView, RefusalView, Row, SettingsView, ShiftsView, Status, TokenView, TrendView, WaveformAsked,
        WearableView,
    },
};
use gateway_reports::record::Part;
use gateway_store::StoreError;
use protocol::{
    cadence::Settings,
    credential::ClientKind,
    id::{AlertId, ClientId, MessageId, PatientId},
    pairing::code::Selector,
    time::UnixMillis,
    waveform::Signal,
};

use crate::{
    Ward,
    alarm_responses::AlarmError,
    alerts::{AlertError, AlertRequest},
    consultation::ConsultError,
    erasure::EraseError,
    export::{Export, ExportScope},
    pairing::{Invitation, PeopleError},
    staff::StaffError,
    wearables::WearableError,
};

impl Ward {
    /// The ward's part of the status, without addresses and paths.
    ///
    /// # Errors
    /// [`PeopleError::Store`].
    #[deprecated(note = "send `Request::Status` to the API")]
    pub async fn status(&self) -> Result<Status, PeopleError> {
        Ok(self.overview().status_of(&self.overview().paired().await?))
    }
}

/// Defines deprecated `Ward` methods that forward to the services they have moved to.
macro_rules! forward {
    ($mode:tt $($service:ident: $name:ident $arguments:tt -> $result:ty;)*) => {
        impl Ward { $(forward!(@method $mode $service $name $arguments $result);)* }
    };
    (@method [$($async:ident $await:ident)?] $service:ident $name:ident($($argument:ident: $type:ty),*) $result:ty) => {
        /// # Errors
        /// Fails if the service method that it forwards to fails.
        #[deprecated = concat!("use `ward.", stringify!($service), "().", stringify!($name), "`")]
        pub $($async)? fn $name(&self, $($argument: $type),*) -> $result {
            self.$service().$name($($argument),*)$(.$await)?
        }
    };
}

forward! { []
    admissions: clinic() -> ClinicView;
    personnel: staff() -> Vec<MemberView>;
    personnel: tokens() -> Vec<TokenView>;
    sessions: disconnect_all(by: &Actor) -> usize;
    sessions: refusals(limit: usize) -> Vec<RefusalView>;
    monitoring: alarm_times() -> EscalationTimes;
    monitoring: alarms() -> Vec<AlarmView>;
    monitoring: silence(time: Duration, by: &Actor) -> Duration;
    observations: news2(patient: Option<&PatientId>) -> Result<Vec<News2View>, PeopleError>;
}

forward! { [async await]
    admissions: admit_person(patient: Option<PatientId>, details: Details, by: &Actor) -> Result<PersonView, PeopleError>;
    admissions: discharge(patient: &PatientId, by: &Actor) -> Result<PersonView, PeopleError>;
    admissions: edit_person(patient: &PatientId, details: Details, by: &Actor) -> Result<PersonView, PeopleError>;
    admissions: name_clinic(name: Option<String>, phone: Option<String>, by: &Actor) -> Result<ClinicView, PeopleError>;
    admissions: named(typed: &str) -> Result<PatientId, PeopleError>;
    admissions: people(all: bool) -> Result<Vec<PersonView>, StoreError>;
    admissions: standby(patient: &PatientId, until: Option<UnixMillis>, by: &Actor) -> Result<PersonView, PeopleError>;
    personnel: add_member(name: &str, role: Role, pin: Hash, again: bool, by: &Actor) -> Result<MemberView, StaffError>;
    personnel: change_pin(name: &str, pin: Hash, by: &Actor) -> Result<MemberView, StaffError>;
    personnel: create_token(hash: [u8; 32], role: Role, valid: Duration, label: Option<String>, by: &Actor) -> Result<TokenView, StaffError>;
    personnel: remove_member(name: &str, by: &Actor) -> Result<String, StaffError>;
    personnel: revoke_token(number: u64, by: &Actor) -> Result<u64, StaffError>;
    personnel: set_duty(name: &str, on: bool, patient: Option<PatientId>, by: &Actor) -> Result<DutyView, StaffError>;
    grants: grant(name: &str, patient: &PatientId, is_given: bool, by: &Actor) -> Result<AccessView, StaffError>;
    grants: open_access(patient: &PatientId, by: &Actor) -> Result<AccessView, StaffError>;
    grants: take_emergency_access(patient: &PatientId, reason: &str, by: &Actor) -> Result<AccessView, ConsultError>;
    pairing: cancel_offer(selector: Selector, by: &Actor) -> Result<bool, PeopleError>;
    pairing: invite(invitation: Invitation) -> Result<OfferView, PeopleError>;
    pairing: offers() -> Result<Vec<OfferView>, PeopleError>;
    pairing: revoke(kind: ClientKind, name: &str, by: &Actor) -> Result<ClientId, PeopleError>;
    devices: ask_waveform(name: &str, signal: Signal, seconds: u16, by: &Actor) -> Result<WaveformAsked, WearableError>;
    devices: set(name: &str, settings: Settings, by: &Actor) -> Result<SettingsView, WearableError>;
    devices: set_clock(name: Option<&str>, by: &Actor) -> Result<Vec<ClockSet>, WearableError>;
    updates: firmware() -> Result<Vec<ImageView>, WearableError>;
    updates: publish_firmware(file: &[u8], maker: Option<&VerifyingKey>, only: &[String], by: &Actor) -> Result<ImageView, WearableError>;
    updates: withdraw_firmware(image: u32, by: &Actor) -> Result<u32, WearableError>;
    monitoring: alarm(number: u64) -> Result<EpisodeView, AlarmError>;
    monitoring: limit(patient: &PatientId, profile: Option<Profile>, own: BTreeMap<Sign, Option<Range>>, by: &Actor) -> Result<Limits, AlarmError>;
    monitoring: pass_alarm(number: u64, by: &Actor, name: Option<&str>) -> Result<AlarmView, AlarmError>;
    monitoring: past_alarms(patient: Option<PatientId>, limit: u32) -> Result<Vec<AlarmView>, StoreError>;
    monitoring: rehearse(patients: Vec<PatientId>, since: UnixMillis, profile: Option<Profile>, own: &BTreeMap<Sign, Option<Range>>) -> Result<Vec<BacktestView>, AlarmError>;
    monitoring: set_alarm_times(times: EscalationTimes, by: &Actor) -> Result<EscalationTimes, AlarmError>;
    monitoring: take_alarm(number: u64, by: &Actor, name: Option<&str>) -> Result<AlarmView, AlarmError>;
    observations: observe(patient: &PatientId, observation: Observation, by: &Actor) -> Result<News2View, PeopleError>;
    observations: observed(patient: &PatientId) -> Result<Vec<ObservedView>, PeopleError>;
    observations: order_scale(patient: &PatientId, is_low: bool, by: &Actor) -> Result<News2View, PeopleError>;
    observations: withdraw_observation(patient: &PatientId, number: u64, by: &Actor) -> Result<News2View, PeopleError>;
    broadcasts: alerts(limit: u32) -> Result<Vec<AlertReport>, AlertError>;
    broadcasts: await_receipts(id: AlertId, wait: Duration) -> Result<AlertReport, AlertError>;
    broadcasts: drill(wait: Duration, by: &Actor) -> Result<DrillView, AlertError>;
    broadcasts: proof(typed: &str) -> Result<String, AlertError>;
    broadcasts: raise_alert(request: AlertRequest) -> Result<AlertId, AlertError>;
    broadcasts: report(id: AlertId) -> Result<AlertReport, AlertError>;
    messaging: attach(patient: &PatientId, id: MessageId, size: u64, offset: u32, piece: Vec<u8>) -> Result<u32, ConsultError>;
    messaging: attachment(patient: &PatientId, number: u64, offset: u32, by: &Actor) -> Result<PieceView, ConsultError>;
    messaging: await_delivery(patient: &PatientId, number: u64, wait: Duration) -> Result<MessageView, ConsultError>;
    messaging: messages(patient: &PatientId, last: u32, before: Option<u64>, by: &Actor) -> Result<ConversationView, ConsultError>;
    messaging: needs_no_answer(patient: &PatientId, by: &Actor) -> Result<usize, ConsultError>;
    messaging: send_message(patient: &PatientId, id: MessageId, text: &str, file: Option<String>, by: &Actor) -> Result<u64, ConsultError>;
    messaging: withdraw(patient: &PatientId, number: u64, by: &Actor) -> Result<MessageView, ConsultError>;
    overview: patients() -> Result<Vec<PatientView>, StoreError>;
    overview: wearables() -> Result<Vec<WearableView>, StoreError>;
    records: erase(patient: &PatientId, by: &Actor) -> Result<Amounts, EraseError>;
    records: erasure(patient: &PatientId) -> Result<ErasureView, EraseError>;
    records: export(wanted: ExportScope, by: &Actor) -> Result<(Export, Part), PeopleError>;
    records: export_more(export: &mut Export) -> Result<Part, StoreError>;
    records: shifts() -> Result<ShiftsView, StoreError>;
    records: trend(patient: &PatientId, since: UnixMillis, until: UnixMillis, step: Duration) -> Result<TrendView, PeopleError>;
    records: vitals(patient: &PatientId, before: Option<u64>, last: u32) -> Result<Vec<SampleView>, PeopleError>;
    records: vitals_between(patient: &PatientId, since: UnixMillis, until: (UnixMillis, u64), last: u32) -> Result<Vec<SampleView>, PeopleError>;
    audit: follow(reader: String, stream: Stream, done: Option<u64>, limit: u32, wait: Duration) -> Result<Vec<Row>, StoreError>;
    audit: journal(limit: u32) -> Result<Vec<EntryView>, StoreError>;
    audit: verify_journal() -> Result<JournalProof, StoreError>;
    maintenance: compact() -> Result<Compacted, StoreError>;
    maintenance: hold(patient: &PatientId, held: bool, by: &Actor) -> Result<Vec<HoldView>, PeopleError>;
    maintenance: holds() -> Result<Vec<HoldView>, StoreError>;
}
