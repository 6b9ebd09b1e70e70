//! The released paths of items that are defined in the `gateway-*` crates. New code imports from those crates.

#![expect(deprecated, reason = "deprecated items keep their paths too")]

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
    pub use gateway_replication::backup::{Backup, BackupError, Trouble};
    pub mod restore {
        pub use gateway_replication::backup::restore::{Found, LetIn, Restored};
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
        pub use gateway_console::observed::Typed;
    }
}

pub mod control {
    pub use gateway_model::{
        control::{Asked, Login},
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
        JournalEvent as Happening, KeyStep, LegacyStep, Provisioning, ProvisioningStep, SecondStep, Shown,
        StaffStep, Stay, Step,
    };
}

pub mod keyfile {
    pub use gateway_store::keyfile::{
        DatabaseKey, Guard, Password, Protection, Token, WRONG_SECRET, check, is_told, is_untold, obtain,
        rotate, takes_secret, unlock, wanted,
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
            Limits, MAX_CONNECTIONS, MAX_STRANGERS, MAX_STRANGERS_PER_SOURCE, Place, descriptor_limit,
            raise_descriptor_limit,
        };
    }

    pub mod listener {
        pub use gateway_ingest::listener::Port;
    }

    pub mod tls {
        pub use gateway_ingest::tls::{Agreed, channel, server_config};
        pub use gateway_ward::identity::new_identity;
    }
}

pub mod person {
    pub use gateway_model::person::{Details, LONGEST_STANDBY, Order, Person, Unfit};
}

pub mod pin {
    pub use gateway_model::pin::{Hash, Pin, Unfit, is_right};
}

pub mod proof {
    pub use gateway_reports::proof::{
        Entry, Fingerprint, MAX_FILE, NoFingerprint, NotProved, Proved, Received, Verdict, Wrong, verify,
        write,
    };
}

pub mod record {
    pub use gateway_reports::record::{Decimals, Entry, Head, Lines, Paper, Part, Table, Writer};
}

pub mod recovery {
    pub use gateway_store::recovery::{NoRecoveryKey, RecoveryKey, WORDS};
}

pub mod second {
    pub use gateway_model::settings::follows;
    pub use gateway_replication::{PORT, recoded};

    pub use crate::replication::Following;
}

pub mod store {
    pub use gateway_model::storage::StoreHealth;
    pub use gateway_store::{
        Integrity, ReadTx as View, Stillness, Store, StoreError, WriteTx as Ledger, fits, rekey,
    };
    pub mod alarms {
        pub use gateway_store::alarms::Episode;
    }

    pub mod alerts {
        pub use gateway_store::alerts::{AlertProgress, ReceiptOutcome, RecipientProgress, Signed};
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
        pub use gateway_store::certificates::{Issued, Origin, Stage};
    }

    pub mod clients {
        pub use gateway_store::clients::{Computer, EnrolledClient, Standing};
    }

    pub mod copy {
        pub use gateway_store::copy::{BackupRecord, Brought, Copy};
    }

    pub mod drawn {
        pub use gateway_store::drawn::Undrawn;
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
        pub use gateway_store::history::{Came, Stretch};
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
        pub use gateway_store::observations::Observed;
    }

    pub mod offers {
        pub use gateway_store::offers::Offer;
    }

    pub mod patients {}

    pub mod record {
        pub use gateway_store::record::{Span, Walk};
    }

    pub mod retention {
        pub use gateway_store::retention::Keep;
    }

    pub mod staff {
        pub use gateway_store::staff::{Access, Duty, Member, key};
    }

    pub mod tokens {
        pub use gateway_store::tokens::TokenRecord;
    }

    pub mod upkeep {
        pub use gateway_store::upkeep::Figures;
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
    pub use gateway_store::unrecorded::{Left, Note};
}

pub mod ward {
    pub use ::alarms;
    pub use gateway_ward::Ward;
    pub mod access {}

    pub mod alerts {
        pub use gateway_model::arguments::{LIFE, MESSAGE_LIFE};
        pub use gateway_ward::alerts::{
            AlertError, AlertRequest, LIFE_TYPED, LONGEST_LIFE, MESSAGE_LIFE_TYPED,
        };
    }

    pub mod answering {
        pub use gateway_ward::answering::AlarmError;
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
            Beds, Latest, MeasurementView, NO_BEAT, Picture, QuantityView, ReadingView, SampleView,
            WardEvent, rfc3339,
        };
    }

    pub mod export {
        pub use gateway_ward::export::{Export, Wanted};
    }

    pub mod news2 {
        pub use gateway_model::news2::{
            ADULT, Consciousness, Impossible, LONGEST, NotAcvpu, Part, Risk, Scale, Score, Signs, Total,
        };
    }

    pub mod observing {
        pub use gateway_model::observation::{BadObservation, Observation};
    }

    pub mod pairing {
        pub use gateway_model::arguments::PAGE;
        pub use gateway_ward::pairing::{
            Invitation, LONGEST_OFFER, OFFER_LIFETIME, PAIRING_TRIES, PeopleError,
        };
    }

    pub mod people {
        pub use gateway_ward::{
            pairing::{Invitation, OFFER_LIFETIME, PAIRING_TRIES as OFFER_TRIES, PeopleError},
            people::StayError,
        };
    }

    pub mod rehearsal {
        pub use gateway_model::backtest::{Rehearsed, Spell};
        pub use gateway_ward::backtest::{Bed, rehearse};
    }

    pub mod staff {
        pub use gateway_ward::staff::StaffError;
    }

    pub mod view {
        pub use gateway_model::view::{
            AccessView, AddedChannel, AlarmCourse, AlarmList, AlarmView, AlertKind, AlertReport,
            AttachmentView, BackupView, BedCallsView, CallsView, CentralStatus, CertificateView, ChannelKind,
            ChannelTest, ChannelView, ClinicView, ClockSet, Compacted, Computer, ConditionCallsView,
            ConversationView, CopyProgress, CountView, Coverage, DeviceView, DrillView, DroppedView,
            DutyView, EcgView, EntryView, EpisodeView, GrantView, HoldView, Holder, HospitalStatus,
            HoursKind, HoursView, ImageView, ImportView, JobView, JournalProof, KeyImportView, KeyState,
            KeyView, LastDrillView, LegacyDeviceView, LegacyList, LegacyStatus, LimitsView, ManifestView,
            MemberView, MessageKind, MessageState, MessageView, Missing, MonitoringView, MqttStatus,
            News2View, NotPaired, ObservedView, OfferView, Offered, OnDuty, OwnKeyView, OwnLimit, PagesView,
            PartView, PatientView, PersonView, PieceView, ReachView, Reading, RecoveryKeyView, RefusalView,
            RehearsalView, ResetView, RhythmStatus, RhythmView, RotationView, Row, RuleView, SecondProgress,
            SecondState, SecondView, SettingsView, ShiftView, ShiftsView, SignTrend, SpellView, SpotView,
            Status, StatusView, StepView, TokenView, Trend, TrendView, UpdateView, WaveformAsked,
            WearableView, Without,
        };
    }

    pub mod wearables {
        pub use gateway_ward::wearables::WearableError;
    }
}
