//! Backward compatibility: re-exports items of the `gateway-*` crates under their paths from earlier releases. New code
//! imports from those crates.

#![expect(deprecated, reason = "deprecated items are also re-exported for compatibility")]

pub mod api {
    pub use gateway_api::Api;
    pub use gateway_model::{
        actor::{Actor as By, Role, Via},
        arguments::Assignment,
        control::Login,
        person::Details,
        request::Request,
    };
    pub mod scorers {
        pub use gateway_api::scorers::ScoreSettings;
    }
}

pub mod backup {
    pub use gateway_replication::backup::{Backup, BackupError, BackupFailure as Trouble};
    pub mod restore {
        pub use gateway_replication::backup::restore::{
            BackupSource as Found, Restored, RestoredClient as LetIn,
        };
    }
}

pub mod bridge {
    pub mod central_settings {
        pub use gateway_integrations::central_settings::CentralSettings;
    }

    pub mod channel_settings {
        pub use gateway_integrations::channel_settings::{
            ChannelSettings, MailSettings, NtfySettings, TelegramSettings, WebhookSettings,
        };
    }

    pub mod mqtt {
        pub mod settings {
            pub use gateway_integrations::mqtt::settings::MqttSettings;
        }
    }
}

pub mod console {
    pub use gateway_console::{Closed, run, run_with};
    pub mod observed {
        pub use gateway_console::observed::ObservationArgs as Typed;
    }
}

pub mod control {
    pub use gateway_model::{
        control::{ControlRequest as Asked, Login},
        request::Request,
    };
    pub use host::control::Reply;
    pub mod client {
        pub use gateway_console::client::{Client, NOT_YOURS, Target, Watch};
    }

    pub mod server {
        pub use gateway_api::socket::Server;
    }
}

pub mod fhir {
    pub use gateway_model::arguments::Kind;
    pub use gateway_reports::fhir::Resources;
}

pub mod happening {
    pub use gateway_model::journal::{
        AccessStep, AuditStep, BackupStep, ChannelStep, Client, ConsultationStep, Heart,
        JournalEvent as Happening, KeyStep, LegacyStep, Provisioning, ProvisioningStep,
        ReplicaStep as SecondStep, StaffStep, Stay, Step, ViewedData as Shown,
    };
}

pub mod keyfile {
    pub use gateway_store::keyfile::{
        DatabaseKey, Password, Protection, SealMethod as Guard, Token, WRONG_SECRET, check,
        has_unjournalled_change as is_untold, mark_journalled as is_told, obtain, required_secret as wanted,
        rotate, takes_secret, unlock,
    };
}

pub mod load {
    pub use gateway_model::load::Load;
}

pub mod net {
    pub mod connection {
        pub use gateway_ingest::{connection::serve, context::Context};
    }

    pub mod legacy {
        pub mod settings {
            pub use gateway_ingest::legacy::settings::LegacySettings;
        }
    }

    pub mod limits {
        pub use gateway_model::limits::{
            ConnectionSlot as Place, Limits, MAX_CONNECTIONS, MAX_UNAUTHENTICATED as MAX_STRANGERS,
            MAX_UNAUTHENTICATED_PER_SOURCE as MAX_STRANGERS_PER_SOURCE, descriptor_limit,
            raise_descriptor_limit,
        };
    }

    pub mod listener {
        pub use gateway_ingest::listener::Port;
    }

    pub mod tls {
        pub use gateway_ingest::tls::{HandshakeInfo as Agreed, channel, server_config};
        pub use gateway_ward::identity::new_identity;
    }
}

pub mod person {
    pub use gateway_model::person::{Details, InvalidDetails as Unfit, LONGEST_STANDBY, Order, Person};
}

pub mod pin {
    pub use gateway_model::pin::{Hash, InvalidPin as Unfit, Pin, matches_hash as is_right};
}

pub mod proof {
    pub use gateway_reports::proof::{
        Discrepancy as Wrong, Entry, Fingerprint, InvalidFingerprint as NoFingerprint,
        KeyedReceipt as Proved, MAX_FILE, NotProved, Received, Verdict, verify, write,
    };
}

pub mod record {
    pub use gateway_reports::record::{
        Decimals, Entry, Head, HtmlWriter as Paper, Lines, Part, Table, Writer,
    };
}

pub mod recovery {
    pub use gateway_store::recovery::{InvalidRecoveryKey as NoRecoveryKey, RecoveryKey, WORDS};
}

pub mod second {
    pub use gateway_model::settings::is_replica_dir as follows;
    pub use gateway_replication::{PORT, recoded};

    pub use crate::replication::ReplicaRunner as Following;
}

pub mod store {
    pub use gateway_model::storage::StoreHealth;
    pub use gateway_store::{
        Integrity, ReadTx as View, Store, StoreError, TimePause as Stillness, WriteTx as Ledger,
        key_opens as fits, rekey,
    };
    pub mod alarms {
        pub use gateway_store::alarms::Episode;
    }

    pub mod alerts {
        pub use gateway_store::alerts::{
            AlertProgress, ReceiptOutcome, RecipientProgress, RecipientReceipts as Signed,
        };
    }

    pub mod attachments {}

    pub mod audit {
        pub use gateway_model::{
            arguments::Filter,
            view::{AuditSlot as Place, Dispute},
        };
        pub use gateway_store::compat::{AuditEntry, AuditEvent};
    }

    pub mod certificates {
        pub use gateway_store::certificates::{IssuedCertificate as Issued, Origin, Stage};
    }

    pub mod clients {
        pub use gateway_store::clients::{BindingState as Standing, Computer, EnrolledClient};
    }

    pub mod copy {
        pub use gateway_store::copy::{BackupDatabase as Copy, BackupOutcome as Brought, BackupRecord};
    }

    pub mod drawn {
        pub use gateway_store::hourly_trends::PendingTrendHour as Undrawn;
    }

    pub mod drills {
        pub use gateway_model::view::reach::LastDrill;
        pub use gateway_store::drills::DrillRecord;
    }

    pub mod erasure {
        pub use gateway_model::view::Amounts;
        pub use gateway_store::erasure::Erasure;
    }

    pub mod grants {}

    pub mod history {
        pub use gateway_store::history::{ArrivedSample as Came, SampleSegment as Stretch};
    }

    pub mod hospital {}

    pub mod identity {
        pub use gateway_model::certificate::{Certificate, Certificates};
        pub use gateway_store::identity::StoredIdentity;
    }

    pub mod journal {
        pub use gateway_model::{arguments::Stream, journal::Entry};
        pub use gateway_store::journal::Chain;
    }

    pub mod keys {
        pub use gateway_model::arguments::{KeyName, NoSuchKey};
        pub use gateway_store::keys::{KeyMaterial, OwnKey, Pins};
    }

    pub mod legacy {}

    pub mod lives {
        pub use gateway_store::incarnations::{CopiedFile, Incarnations as Lives};
    }

    pub mod messages {}

    pub mod observations {
        pub use gateway_store::observations::ObservationRecord as Observed;
    }

    pub mod offers {
        pub use gateway_store::offers::Offer;
    }

    pub mod patients {}

    pub mod record {
        pub use gateway_store::record::{SampleScan as Walk, Span};
    }

    pub mod retention {
        pub use gateway_store::retention::RetentionPolicy as Keep;
    }

    pub mod staff {
        pub use gateway_store::staff::{ApiToken as Access, Duty, Member, key};
    }

    pub mod tokens {
        pub use gateway_store::tokens::TokenRecord;
    }

    pub mod upkeep {
        pub use gateway_store::maintenance::StorageStats as Figures;
    }

    pub mod vitals {
        pub use gateway_store::vitals::{Appended, StoredSample, SwitchedOn};
    }

    pub mod wearables {
        pub use gateway_model::view::wearables::PublishedImage;
    }
}

pub mod unrecorded {
    pub use gateway_model::storage::Unrecorded;
    pub use gateway_store::unrecorded::{UnsavedWrites as Left, UnsavedWritesFile as Note};
}

pub mod ward {
    pub use ::alarms;
    pub use gateway_ward::Ward;
    pub mod access {}

    pub mod alerts {
        pub use gateway_model::arguments::{
            DEFAULT_ALERT_LIFETIME as LIFE, DEFAULT_ANNOUNCEMENT_LIFETIME as MESSAGE_LIFE,
        };
        pub use gateway_ward::alerts::{
            AlertError, AlertRequest, DEFAULT_EMERGENCY_LIFETIME as LIFE_TYPED,
            MAX_ALERT_LIFETIME as LONGEST_LIFE, MESSAGE_LIFE_TYPED,
        };
    }

    pub mod answering {
        pub use gateway_ward::alarm_responses::AlarmError;
    }

    pub mod consultation {
        pub use gateway_ward::consultation::ConsultError;
    }

    pub mod erasure {
        pub use gateway_model::view::ErasureView;
        pub use gateway_ward::erasure::EraseError;
    }

    pub mod event {
        pub use gateway_model::event::{
            Beds, Latest, MeasurementView, NO_BEAT, QuantityView, ReadingView, SampleView, WardEvent,
            WardSnapshot as Picture, rfc3339,
        };
    }

    pub mod export {
        pub use gateway_ward::export::{Export, ExportScope as Wanted};
    }

    pub mod news2 {
        pub use gateway_model::news2::{
            ADULT, Consciousness, ImplausibleValue as Impossible, LONGEST, NotAcvpu, Part, Risk, Scale,
            Score, Signs, Total,
        };
    }

    pub mod observing {
        pub use gateway_model::observation::{BadObservation, Observation};
    }

    pub mod pairing {
        pub use gateway_model::arguments::PAGE;
        pub use gateway_ward::pairing::{
            Invitation, MAX_OFFER_LIFETIME as LONGEST_OFFER, OFFER_LIFETIME, PAIRING_TRIES, PeopleError,
        };
    }

    pub mod people {
        pub use gateway_ward::{
            pairing::{Invitation, OFFER_LIFETIME, PAIRING_TRIES as OFFER_TRIES, PeopleError},
            people::StayError,
        };
    }

    pub mod rehearsal {
        pub use gateway_model::backtest::{BacktestAlarm as Spell, BacktestResult as Rehearsed};
        pub use gateway_ward::backtest::{BacktestInput as Bed, rehearse};
    }

    pub mod staff {
        pub use gateway_ward::staff::StaffError;
    }

    pub mod view {
        pub use gateway_model::view::{
            AccessView, AddedChannel, AlarmCourse, AlarmList, AlarmView, AlertKind, AlertReport,
            AttachmentView, BacktestAlarmView as SpellView, BacktestView as RehearsalView, BackupView,
            BedCallsView, CallsView, CentralStatus, CertificateView, ChannelKind, ChannelTest, ChannelView,
            ClinicView, ClockSet, Compacted, Computer, ConditionCallsView, ConversationView, CopyProgress,
            CountView, Coverage, DeviceView, DrillView, DroppedView, DutyView, EcgView, EntryView,
            EpisodeView, GrantView, HoldView, Holder, HospitalStatus, HoursKind, HoursView, ImageView,
            ImportView, JobView, JournalProof, KeyImportView, KeyState, KeyView, LastDrillView,
            LegacyDeviceView, LegacyList, LegacyStatus, LimitsView, ManifestView, MemberView, MessageKind,
            MessageState, MessageView, Missing, MonitoringView, MqttStatus, News2View,
            NoVitalsReason as Without, NotPaired, ObservedView, OfferView, OnDuty, OwnKeyView, OwnLimit,
            PartView, PatientView, PersonView, PieceView, ProvisioningAction as Offered, ReachView, Reading,
            RecoveryKeyView, RefusalView, ReplicaProgress as SecondProgress, ReplicaState as SecondState,
            ReplicaView as SecondView, ResetView, RhythmStatus, RhythmView, RotationView, Row, RuleView,
            SettingsView, ShiftView, ShiftsView, SignTrend, SpotView, Status, StatusView, StepView,
            TokenView, Trend, TrendView, UpdateView, WaveformAsked, WearableView,
            WebInterfaceView as PagesView,
        };
    }

    pub mod wearables {
        pub use gateway_ward::wearables::WearableError;
    }
}
