//! Tests of the rendered screen at various window sizes.

mod messages;

use std::time::Duration;

use protocol::{
    alert::Priority,
    error::Refusal,
    id::SessionId,
    patient_info::{Names, OwnVitals},
    reading::Reason,
    time::{Monotonic, UnixMillis},
    vitals::KnownQuantity,
};
use ratatui::{Frame, Terminal, backend::TestBackend, style::Color};

use super::{Palette, draw};
use crate::{
    agent::{AgentEvent, AlertNotice, HelpCallStatus, StopReason},
    audit,
    console::{
        fixtures::{NOW, connected, id, later, message, notice, refuse, render_text, screen, stop},
        reading::Page,
        state::{ConfirmPrompt, Screen},
    },
};

const SIZE: (u16, u16) = (80, 24);
const SIZES: [(u16, u16); 5] = [(40, 10), (60, 15), SIZE, (120, 40), (200, 60)];

/// Renders the screen as one line of text, with whitespace collapsed.
fn words(screen: &mut Screen, size: (u16, u16), now: protocol::time::Now) -> String {
    render_text(screen, size, now).split_whitespace().collect::<Vec<_>>().join(" ")
}

fn assert_shows(rendered: &str, parts: &[&str]) {
    for part in parts {
        assert!(rendered.contains(part), "{part:?} is not in\n{rendered}");
    }
}

fn names() -> AgentEvent {
    AgentEvent::Names(Names {
        clinic: "Clinic West".into(),
        phone: "030 1234".into(),
        patient: "Name C".into(),
    })
}

fn waiting() -> AgentEvent {
    let reason = "No connection to 127.0.0.1:7300: Connection refused (os error 111).".to_owned();
    AgentEvent::Waiting { reason, retry: Duration::from_secs(30) }
}

fn vitals(quantities: Vec<protocol::vitals::Quantity>) -> AgentEvent {
    AgentEvent::OwnVitals(OwnVitals { age_ms: Some(2_000), battery: Some(80), simulated: true, quantities })
}

#[test]
fn connected_home_page_has_no_jargon() {
    let mut screen = connected();
    screen.apply_event(&names(), NOW);
    let rendered = words(&mut screen, SIZE, NOW);
    let all_well =
        "You are connected to your clinic. Leave this window open. It rings when there is a message.";
    assert_shows(&rendered, &["Name C", "Clinic West, 030 1234", all_well, "h call for help", "q close"]);
    for jargon in ["epoch", "TLS", "roadcast", "eceipt", "ession", "decrypted", "os error", "gateway", "D001"]
    {
        assert!(!rendered.contains(jargon), "{jargon} in {rendered}");
    }
    screen.open(Page::Details, NOW);
    let details = words(&mut screen, SIZE, NOW);
    assert_shows(
        &details,
        &["P001", "D001", "127.0.0.1:7300", "TLS post-quantum", "7.2", "Ready to decrypt"],
    );
}

#[test]
fn ids_are_shown_when_names_are_unknown() {
    assert_shows(&words(&mut connected(), SIZE, NOW), &["P001", "Clinic D001"]);
}

#[test]
fn device_status_is_shown_in_plain_language() {
    let mut screen = connected();
    assert!(!words(&mut screen, SIZE, NOW).contains("Your device"), "no device has been reported yet");
    let measured = vec![
        KnownQuantity::HEART_RATE.measured(96, 0),
        KnownQuantity::SPO2.measured(97, 0),
        KnownQuantity::BODY_TEMPERATURE.measured(3_683, -2),
    ];
    screen.apply_event(&vitals(measured), NOW);
    let rendered = words(&mut screen, SIZE, later(3_000));
    assert_shows(&rendered, &["Your device worn, battery 80 %, last measured 5 s ago"]);
    assert_shows(&rendered, &["pulse 96 oxygen 97 % temperature 36.8 SIMULATED"]);
    assert_eq!(rendered.matches("SIMULATED").count(), 1);
    screen.apply_event(&vitals(vec![KnownQuantity::SKIN_TEMPERATURE.measured(334, -1)]), NOW);
    assert_shows(&words(&mut screen, SIZE, NOW), &["skin 33.4 °C"]);
    screen.apply_event(&vitals(vec![KnownQuantity::SPO2.reading(Err(Reason::FINGER_OFF))]), NOW);
    assert_shows(&words(&mut screen, SIZE, NOW), &["not worn, or its sensor is off"]);
    let pulse = KnownQuantity::HEART_RATE.measured(96, 0);
    screen.apply_event(&vitals(vec![pulse, KnownQuantity::SPO2.reading(Err(Reason::FINGER_OFF))]), NOW);
    assert_shows(&words(&mut screen, SIZE, NOW), &["one of its sensors is off", "pulse 96 oxygen --"]);
    screen.apply_event(&waiting(), NOW);
    assert!(
        !words(&mut screen, SIZE, NOW).contains("Your device"),
        "the device status is cleared on disconnect"
    );
}

#[test]
fn restore_notice_hides_no_vitals_and_clears_on_discharge() {
    let mut screen = connected();
    screen.apply_event(&vitals(vec![KnownQuantity::HEART_RATE.measured(96, 0)]), NOW);
    let shows_vitals = |screen: &mut Screen| {
        (10..30).filter(|rows| words(screen, (60, *rows), NOW).contains("pulse 96")).count()
    };
    let before = shows_vitals(&mut screen);
    let restored = audit::AuditStatus { verdict: audit::Verdict::Restored, size: 1, named: Vec::new() };
    screen.apply_event(&AgentEvent::Audit(restored), NOW);
    assert_eq!(shows_vitals(&mut screen), before);
    assert_shows(&words(&mut screen, SIZE, NOW), &["pulse 96", "restored from a backup"]);
    stop(&mut screen, StopReason::Revoked, "Off.");
    assert!(!words(&mut screen, SIZE, NOW).contains("restored"));
}

#[test]
fn legacy_device_reading_is_marked_insecure() {
    let (mut screen, mut measured) = (connected(), KnownQuantity::BODY_TEMPERATURE.measured(36_600, -3));
    measured.reading.as_mut().unwrap().method = protocol::reading::Method::INSECURE_LINK;
    screen.apply_event(&vitals(vec![measured]), NOW);
    assert_shows(&words(&mut screen, SIZE, NOW), &["temperature 36.6 (insecure link)"]);
}

#[test]
fn stale_readings_are_not_shown_as_current() {
    let mut screen = connected();
    screen.apply_event(&vitals(vec![KnownQuantity::HEART_RATE.measured(96, 0)]), NOW);
    assert_shows(&words(&mut screen, SIZE, later(10_000)), &["pulse 96"]);
    let since =
        format!("no readings since {}", crate::wording::moment(UnixMillis(NOW.wall.0 - 2_000), NOW.wall));
    let is_old = |rendered: &str| {
        assert_shows(rendered, &[&since]);
        assert!(["pulse", "worn", "SIMULATED"].iter().all(|now| !rendered.contains(now)), "{rendered}");
    };
    is_old(&words(&mut screen, SIZE, later(11_000)));
    // The gateway is still reporting, but the device sends no readings.
    screen.apply_event(&vitals(Vec::new()), NOW);
    is_old(&words(&mut screen, SIZE, later(1_000)));
    let slept = words(&mut screen, SIZE, later(8 * 3_600_000));
    assert!(slept.contains("no readings since") && !slept.contains("battery"), "{slept}");
}

#[test]
fn emergency_shows_how_to_call_for_help() {
    let mut screen = connected();
    screen.apply_event(&AgentEvent::Alert(notice(1, "Fire")), NOW);
    assert_shows(&words(&mut screen, SIZE, NOW), &["E M E R G E N C Y", "h call for help"]);
}

#[test]
fn outage_time_and_phone_are_shown_even_during_emergency() {
    let mut screen = connected();
    screen.apply_event(&names(), NOW);
    screen.apply_event(&waiting(), NOW);
    let parts = [
        "NO CONNECTION to your clinic since",
        "no messages or emergency alerts",
        "Trying again in",
        "call Clinic West: 030 1234",
    ];
    let rendered = words(&mut screen, SIZE, later(4_000));
    assert_shows(&rendered, &parts);
    assert!(!rendered.contains("os error") && rendered.contains("in 26 s"), "{rendered}");
    screen.apply_event(&AgentEvent::Connecting { gateway: String::new() }, later(30_000));
    assert_shows(&words(&mut screen, SIZE, later(30_000)), &["Trying again now."]);
    screen.apply_event(&AgentEvent::Alert(notice(1, "Fire")), NOW);
    for size in [(60, 15), SIZE, (120, 40)] {
        let rendered = words(&mut screen, size, NOW);
        assert_shows(&rendered, &parts[..2]);
        assert_shows(&rendered, &["E M E R G E N C Y", "From Clinic West", "030 1234"]);
    }
    screen.apply_event(&AgentEvent::Alert(notice(2, "Flood")), NOW);
    assert_shows(&words(&mut screen, (40, 12), NOW), &["E M E R G E N C Y", "Fire", "NO CONNECTION"]);
}

/// Builds a screen that lost its connection while the patient's device was sending.
fn cut_off() -> Screen {
    let mut screen = connected();
    screen.apply_event(&names(), NOW);
    screen.apply_event(&vitals(vec![KnownQuantity::HEART_RATE.measured(96, 0)]), NOW);
    screen.apply_event(&AgentEvent::Disconnected { reason: "lost".into(), stays_out: false }, NOW);
    screen.apply_event(&waiting(), NOW);
    screen
}

#[test]
fn device_wearer_is_warned_after_two_minutes_offline() {
    let mut screen = cut_off();
    let early = render_text(&mut screen, SIZE, later(119_000));
    assert!(
        early.contains("NO CONNECTION") && !early.contains("MONITORING") && !early.contains('█'),
        "{early}"
    );
    // Reconnection attempts do not restart the two-minute timer.
    screen.apply_event(&AgentEvent::Connecting { gateway: String::new() }, later(100_000));
    screen.apply_event(&waiting(), later(110_000));
    let parts = ["YOUR CLINIC MAY NOT BE MONITORING YOU", "call Clinic West: 030 1234", "q close"];
    for size in [(40, 14), (60, 15), SIZE, (120, 40)] {
        assert_shows(&words(&mut screen, size, later(120_000)), &parts);
        assert_eq!(
            render_text(&mut screen, size, later(120_000)).contains('█'),
            size.0 >= SIZE.0,
            "{size:?}"
        );
    }
    let long = Names { phone: "+49 30 1234 5678-90".into(), ..Names::default() };
    screen.apply_event(&AgentEvent::Names(long), later(120_000));
    let rendered = render_text(&mut screen, SIZE, later(120_000));
    assert!(rendered.contains('█'), "{rendered}");
    assert_shows(&rendered, &["+49 30 1234 5678-90", "close"]);
    screen.open(Page::Keys, later(130_000));
    assert_shows(&words(&mut screen, SIZE, later(130_000)), &parts[..1]);
    let session = SessionId::from_bytes([2; 16]);
    screen.apply_event(&AgentEvent::Session { session, resumed: true, protected: true }, later(140_000));
    assert!(!words(&mut screen, SIZE, later(140_000)).contains("MONITORING"));
}

#[test]
fn monitoring_warning_sounds_hourly_until_key_press() {
    let mut screen = cut_off();
    screen.open(Page::Keys, NOW);
    render_text(&mut screen, SIZE, NOW);
    assert_eq!(rings(&mut screen, 0..7_000), [(120, Priority::Medium), (3_720, Priority::Medium)]);
    assert_eq!(screen.reading.page, Page::Home, "the home page shows the reason for the sound");
    screen.wakes(later(7_000_000));
    assert_eq!(rings(&mut screen, 7_000..40_000), []);
}

#[test]
fn a_start_during_an_outage_warns_a_patient_who_wears_a_device() {
    let mut screen = screen();
    screen.apply_event(&AgentEvent::Worn(true), NOW);
    screen.apply_event(&waiting(), NOW);
    assert_eq!([119_000, 120_000].map(|ms| screen.is_unmonitored(later(ms))), [false, true]);
}

#[test]
fn no_monitoring_warning_without_device_or_if_gateway_responds() {
    let mut without = connected();
    let mut taken_off = cut_off();
    taken_off.apply_event(&vitals(Vec::new()), NOW);
    let mut refused = cut_off();
    refuse_and_wait(&mut refused, Refusal::Busy);
    without.apply_event(&waiting(), NOW);
    for screen in [&mut without, &mut taken_off, &mut refused] {
        assert_eq!(rings(screen, 0..20_000), []);
        assert!(!words(screen, SIZE, later(20_000_000)).contains("MONITORING"));
    }
}

#[test]
fn every_page_shows_outage_and_new_messages() {
    for page in [Page::Keys, Page::Details, Page::Message(id(1))] {
        let mut screen = connected();
        screen.apply_event(&AgentEvent::Alert(message(1, "Drink enough")), NOW);
        screen.open(page, NOW);
        render_text(&mut screen, SIZE, NOW);
        screen.confirm(NOW, |_| true);
        screen.apply_event(&AgentEvent::Acknowledged(id(1)), NOW);
        assert!(!words(&mut screen, SIZE, NOW).contains("new message"));
        screen.apply_event(&AgentEvent::Alert(message(2, "Your visit is at 10, not at 12.")), NOW);
        screen.apply_event(&waiting(), NOW);
        for size in [(60, 15), SIZE, (120, 40)] {
            assert_shows(&words(&mut screen, size, later(3_600_000)), &["1 new message", "NO CONNECTION"]);
        }
        screen.apply_event(&AgentEvent::Alert(message(3, "Bring your papers.")), NOW);
        assert_shows(&words(&mut screen, SIZE, NOW), &["2 new messages"]);
    }
}

#[test]
fn storage_warning_persists_until_recovery() {
    let mut screen = connected();
    let fault = "This computer cannot store anything (No space left on device (os error 28)).";
    screen.apply_event(&AgentEvent::Storage { fault: Some(fault.into()) }, NOW);
    let expected = "This computer cannot save messages";
    assert_shows(&words(&mut screen, SIZE, NOW), &[expected]);
    screen.apply_event(&AgentEvent::Disconnected { reason: "lost".into(), stays_out: false }, NOW);
    screen.apply_event(&waiting(), NOW);
    assert_shows(&words(&mut screen, SIZE, later(60_000)), &[expected, "NO CONNECTION"]);
    screen.apply_event(&AgentEvent::Storage { fault: None }, later(60_000));
    let again = words(&mut screen, SIZE, later(60_000));
    assert!(again.contains("can store messages again") && !again.contains("cannot save"), "{again}");
    screen.open(Page::Details, later(60_000));
    assert_shows(&words(&mut screen, SIZE, later(60_000)), &["No space left on device"]);
}

/// Simulates a gateway refusal followed by the wait to reconnect.
fn refuse_and_wait(screen: &mut Screen, refusal: Refusal) {
    let reason = refuse(screen, refusal);
    screen.apply_event(&AgentEvent::Waiting { reason, retry: Duration::from_secs(60) }, NOW);
}

const CLOCKS: Refusal = Refusal::Clock { client: NOW.wall, gateway: UnixMillis(0), tolerance_ms: 30_000 };

#[test]
fn refusal_is_shown_only_while_it_applies() {
    let mut screen = connected();
    refuse_and_wait(&mut screen, CLOCKS);
    screen.apply_event(&AgentEvent::Connecting { gateway: String::new() }, NOW);
    let reason = "The clocks of this computer and of your clinic differ by";
    assert_eq!(words(&mut screen, SIZE, NOW).matches(reason).count(), 1);
    screen.apply_event(&waiting(), NOW);
    assert!(!words(&mut screen, SIZE, NOW).contains(reason), "a network error replaces the earlier refusal");
}

#[test]
fn discharge_is_explained_live_and_at_next_start() {
    let (mut running, mut started) = (connected(), connected());
    stop(&mut running, StopReason::Revoked, "To come back, (they run: gateway pair --patient P001).");
    refuse_and_wait(&mut started, Refusal::NotPaired);
    for screen in [&mut running, &mut started] {
        screen.apply_event(&names(), NOW);
        let rendered = words(screen, SIZE, NOW);
        let expected = "If you need help, or this is a mistake, call Clinic West: 030 1234.";
        assert_shows(&rendered, &["Your clinic no longer monitors you", expected]);
        assert!(
            !screen.loses_by_closing() && !rendered.contains("h call") && !rendered.contains("r try"),
            "{rendered}"
        );
        screen.open(Page::Details, NOW);
        assert_shows(&words(screen, SIZE, NOW), &["gateway pair --patient P001"]);
    }
}

#[test]
fn discharge_during_call_shows_phone_and_hides_unusable_keys() {
    let mut screen = connected();
    screen.apply_event(&names(), NOW);
    screen.apply_event(&AgentEvent::Help(HelpCallStatus::Coming { by: "Ann".into() }), NOW);
    stop(&mut screen, StopReason::Revoked, "Off.");
    // The agent still holds the call for help and reports it as undelivered.
    screen.apply_event(
        &AgentEvent::Help(HelpCallStatus::NotReached { phone: "030 1234".into() }),
        later(1_000),
    );
    assert_eq!([1_000, 60_000].map(|at| screen.rings(later(at))), [Some(Priority::High), None]);
    let rendered = words(&mut screen, SIZE, later(60_000));
    assert_shows(&rendered, &["no longer monitors you", "call Clinic West: 030 1234."]);
    screen.open(Page::Keys, later(60_000));
    let rendered = rendered + &words(&mut screen, SIZE, later(60_000));
    for gone in ["NOT REACHED", "Ann", "h call for help", "no help", "r try"] {
        assert!(!rendered.contains(gone), "{gone} in {rendered}");
    }
    screen.call_for_help(later(61_000));
    assert_shows(
        &words(&mut screen, SIZE, later(61_000)),
        &["cannot call for help. Please call Clinic West"],
    );
}

#[test]
fn rejected_client_keeps_call_for_help_while_retrying() {
    let mut screen = connected();
    screen.apply_event(&names(), NOW);
    refuse_and_wait(&mut screen, Refusal::NotPaired);
    let call = screen.call_for_help(NOW);
    assert!(matches!(call, crate::console::input::UiAction::Tell(crate::agent::AgentCommand::Help(true))));
    screen.apply_event(&AgentEvent::Help(HelpCallStatus::Sent), NOW);
    assert_eq!(
        screen.call,
        Some(HelpCallStatus::NotReached { phone: "030 1234".into() }),
        "the call fails at once but can still be cancelled"
    );
}

#[test]
fn connection_errors_avoid_jargon_and_fit_small_window() {
    let render = |act: &dyn Fn(&mut Screen)| {
        let mut screen = connected();
        screen.apply_event(&names(), NOW);
        act(&mut screen);
        let rendered = words(&mut screen, (60, 15), NOW);
        assert_shows(&rendered, &["030 1234.", "q close"]);
        for jargon in ["gateway", "pair", "/", "--", "sudo", "P001", "D001"] {
            assert!(!rendered.contains(jargon), "{jargon} in {rendered}");
        }
    };
    for end in [StopReason::Revoked, StopReason::Displaced, StopReason::Stranger, StopReason::Unreadable] {
        render(&|screen| stop(screen, end, "/home/x: gateway pair --patient P001"));
    }
    let old = Refusal::OldCopy { since: NOW.wall };
    for refusal in [Refusal::NotPaired, CLOCKS, old, Refusal::Version { supported: 2 }, Refusal::Busy] {
        render(&|screen| refuse_and_wait(screen, refusal.clone()));
    }
}

#[test]
fn second_instance_points_to_other_window() {
    let mut screen = screen();
    stop(&mut screen, StopReason::RunsAlready, "/home/x/patient-P001 is in use by another running program");
    let rendered = words(&mut screen, SIZE, NOW);
    assert_shows(&rendered, &["already open in another window, and messages arrive there", "q close"]);
    assert!(
        !rendered.contains("NO MESSAGES") && !rendered.contains("/home") && !rendered.contains("None yet"),
        "{rendered}"
    );
}

#[test]
fn offline_screen_explains_how_to_reconnect() {
    let mut screen = connected();
    for (reason, expected) in [
        ("ended by the doctor", "your clinic ended the connection"),
        ("ended by the patient; the gateway could not be notified", "you paused them"),
    ] {
        screen.apply_event(&AgentEvent::Disconnected { reason: reason.into(), stays_out: true }, NOW);
        assert_shows(&words(&mut screen, (60, 15), NOW), &[expected, "Press r to get them again"]);
    }
}

/// Returns each second in the range at which a sound plays, with its priority.
fn rings(screen: &mut Screen, seconds: std::ops::Range<u64>) -> Vec<(u64, Priority)> {
    seconds.filter_map(|second| Some((second, screen.rings(later(second * 1_000))?))).collect()
}

#[test]
fn hint_is_temporary_and_does_not_hide_key_help() {
    let mut screen = connected();
    let hint = "Busy; press the key again";
    screen.show_hint(hint, NOW);
    assert_shows(&words(&mut screen, SIZE, later(1_000)), &[hint, "q close"]);
    assert!(!words(&mut screen, SIZE, later(6_000)).contains(hint));
    screen.show_hint(hint, NOW);
    screen.apply_event(&AgentEvent::Alert(notice(1, "Fire")), NOW);
    assert!(!words(&mut screen, SIZE, NOW).contains(hint));
}

#[test]
fn code_prompt_explains_how_to_get_a_code() {
    let mut screen = screen();
    screen.apply_event(&AgentEvent::CodeWanted { why: None }, NOW);
    assert_shows(&words(&mut screen, SIZE, NOW), &["Type the code", "Ask your clinic for one."]);
    for (refusal, expected) in [
        (Refusal::CodeWrong { tries_left: 1 }, "1 try is left"),
        (Refusal::CodeUnknown, "if it is the same, ask for a new one."),
        (Refusal::PairedElsewhere { since: NOW.wall, last_seen: None }, "ask your clinic for a new code"),
    ] {
        let reason = refuse(&mut screen, refusal);
        screen.apply_event(&AgentEvent::CodeWanted { why: Some(reason) }, NOW);
        let shown = words(&mut screen, SIZE, NOW);
        assert_shows(&shown, &[expected]);
        assert!(!shown.contains("gateway"), "{shown}");
    }
}

#[test]
fn event_log_merges_repeated_entries() {
    let mut screen = connected();
    let before = screen.log.len();
    for n in 0..5 {
        let reason = format!("The clocks differ by a lot. This computer says {n}.");
        screen.apply_event(&AgentEvent::Refused { reason: reason.clone() }, NOW);
        screen.apply_event(&AgentEvent::Waiting { reason, retry: Duration::ZERO }, NOW);
        screen.apply_event(&AgentEvent::Connecting { gateway: String::new() }, NOW);
    }
    assert_eq!(screen.log.len(), before + 1);
    assert!(screen.log.back().unwrap().1.ends_with("says 4."));
}

#[test]
fn hostile_text_renders_safely_at_any_size() {
    let text = format!("{}\u{1b}[31m \u{7} {}", "Äöü 漢字 ".repeat(100), "x".repeat(500));
    let mut screens = [connected(), connected(), connected(), screen(), connected()];
    let hostile = Names { clinic: text[..150].into(), phone: "\u{1b}[2J".into(), patient: "漢".repeat(60) };
    for screen in &mut screens {
        screen.apply_event(&AgentEvent::Names(hostile.clone()), NOW);
    }
    screens[0].apply_event(&AgentEvent::Alert(notice(1, &text)), NOW);
    screens[1].apply_event(&AgentEvent::Alert(message(1, &text)), NOW);
    screens[2].open(Page::Keys, NOW);
    screens[3].apply_event(&AgentEvent::CodeWanted { why: Some(text) }, NOW);
    screens[4].question = Some(ConfirmPrompt::Close);
    for screen in &mut screens {
        for width in [0, 1, 2, 10, 59, 60, 61, 120] {
            for height in [0, 1, 2, 5, 14, 15, 16, 40] {
                let rendered = render_text(screen, (width, height), NOW);
                assert!(!rendered.contains('\u{1b}') && !rendered.contains('\u{7}'));
            }
        }
    }
}

/// Setting the computer's clock back must not prevent the patient from confirming an alert.
#[test]
fn clock_rollback_does_not_block_confirmation() {
    let mut screen = connected();
    screen.apply_event(&AgentEvent::Alert(notice(1, "Fire")), NOW);
    render_text(&mut screen, SIZE, NOW);
    let back = protocol::time::Now { wall: UnixMillis(0), mono: Monotonic(NOW.mono.0 + 2_000) };
    assert!(screen.reading.confirm(back).is_ok());
}

#[test]
fn call_status_is_shown_large_and_failure_rings_until_key() {
    let mut screen = connected();
    screen.apply_event(&names(), NOW);
    let large = |text: &str, size: (u16, u16)| {
        let rows = super::large_font::write(text, usize::from(size.0) - 2).unwrap();
        rows.first().unwrap().trim_end().to_owned()
    };
    let lost = HelpCallStatus::NotReached { phone: "030 1234".into() };
    let unanswered = HelpCallStatus::Unanswered { phone: "030 1234".into() };
    let coming = HelpCallStatus::Coming { by: "Ann".into() };
    let cases = [
        (HelpCallStatus::Sent, "Calling for help", "CALLING YOUR CLINIC"),
        (lost, "Call", "YOUR CLINIC WAS NOT REACHED. Call 030 1234."),
        (HelpCallStatus::Heard, "Help requested", "HELP REQUESTED."),
        (unanswered, "Call", "NO ONE HAS ANSWERED YET. Call 030 1234."),
        (
            coming,
            "Ann has your call",
            "Ann has your call, and will come or telephone you. If you cannot wait, call",
        ),
    ];
    for (second, (call, letters, words)) in (1..).zip(cases) {
        let now = later(second * 1_000);
        screen.apply_event(&AgentEvent::Help(call.clone()), now);
        for size in [SIZE, (120, 40)] {
            let rendered = render_text(&mut screen, size, now);
            assert!(rendered.contains(&large(letters, size)), "{call:?}\n{rendered}");
            assert_shows(
                &rendered.split_whitespace().collect::<Vec<_>>().join(" "),
                &[words, "x no help needed"],
            );
        }
        let is_lost = matches!(call, HelpCallStatus::NotReached { .. } | HelpCallStatus::Unanswered { .. });
        let expected = if is_lost { Priority::High } else { Priority::Low };
        let rings = screen.rings(now);
        assert_eq!(rings, (call != HelpCallStatus::Sent).then_some(expected), "{call:?}");
    }
    screen.apply_event(&AgentEvent::Help(HelpCallStatus::NotReached { phone: String::new() }), later(10_000));
    assert_eq!(screen.rings(later(10_000)), Some(Priority::High));
    assert_eq!(screen.rings(later(20_000)), Some(Priority::High), "the sound repeats to alert anyone nearby");
    screen.wakes(later(25_000));
    assert_eq!(
        screen.rings(later(31_000)),
        None,
        "a key silences the sound so that the patient can telephone"
    );
    // While an alert is open, the call's status is shown in normal-sized text.
    screen.apply_event(&AgentEvent::Alert(notice(1, "Fire")), later(32_000));
    assert_shows(&words(&mut screen, SIZE, later(32_000)), &["Fire", "NOT REACHED"]);
}
