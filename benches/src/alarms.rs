//! Measures alarm latency and the CPU cost of monitoring, using a real gateway and wearables on loopback.

use std::{fmt::Write, thread, time::Duration};

use gateway::ward::alarms::{Condition, EscalationTimes, Priority, Step};
use gateway_console::client::Client;
use gateway_model::{
    actor::Actor,
    event::WardEvent,
    journal::JournalEvent,
    request::Request,
    storage::StoreHealth,
    view::{AlarmList, AlarmView, Status},
};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    signal::unix::{SignalKind, signal},
    sync::{
        broadcast::error::RecvError,
        mpsc::{Receiver, channel},
    },
    time::sleep,
};

use crate::{clinic::Clinic, flood::Flood};

/// The scale of the alarm benchmark.
#[derive(Debug, Clone, Copy)]
pub struct Size {
    /// Number of patients, each with one wearable.
    pub patients: usize,
    /// Number of patients who go into asystole.
    pub hearts: usize,
    /// Duration of the measurement without alarms, in seconds.
    pub seconds: u32,
}

/// What else burdens the gateway while alarms are timed.
#[derive(PartialEq, Eq)]
enum Stress {
    None,
    FullDisk,
    Flood,
}

/// How far samples are backdated. Asystole must last several seconds to raise an alarm; backdating makes the alarm
/// start as soon as the sample arrives.
pub(crate) const SAMPLE_BACKDATE: Duration = Duration::from_secs(4);
/// Time without data after which the no-data alarm becomes high priority in this benchmark.
const NO_DATA_ESCALATION: Duration = Duration::from_secs(15);
/// Capacity of the queues of observed events.
const EVENTS: usize = 10_000;
/// The signal that a process receives when a write exceeds its file size limit.
const SIGXFSZ: i32 = 25;

/// Runs the alarm benchmark and returns Markdown tables.
#[must_use]
pub fn measure(size: Size) -> String {
    let mut table =
        String::from("| asystole alarm latency | median | p99 | worst | goal |\n|---|---:|---:|---:|---|\n");
    for (stress, name) in
        [(Stress::None, ""), (Stress::FullDisk, ", disk full"), (Stress::Flood, ", portal flooded")]
    {
        let clinic = Clinic::open(size.patients, SAMPLE_BACKDATE);
        let flood = clinic.gateway().portal().filter(|_| stress == Stress::Flood).map(Flood::start);
        let begin = clinic.clock.elapsed();
        let [state, screen, echo] =
            measure_asystole_latency(&clinic, size.hearts, stress == Stress::FullDisk);
        for (what, times, goal) in [
            ("from sample to alarm", state, "median 1 ms"),
            ("from sample to alarm on a screen", screen, "p99 50 ms"),
            ("TCP echo of the same size", echo, ""),
        ] {
            let [median, p99, worst] = [50, 99, 100].map(|percent| format_ms(percentile(&times, percent)));
            writeln!(table, "| {what}{name} | {median} | {p99} | {worst} | {goal} |").unwrap();
        }
        if let Some(flood) = flood {
            let rate = f64::from(*flood.answered.borrow()) / (clinic.clock.elapsed() - begin).as_secs_f64();
            writeln!(table, "| the flood: {rate:.0} answered requests a second | | | | |").unwrap();
        }
    }
    table += "\n| gateway CPU time | per second | of which evaluating patients |\n|---|---:|---:|\n";
    for patients in [size.patients / 10, size.patients] {
        let [all, look] =
            measure_idle_cpu(&Clinic::open(patients, Duration::ZERO), size.seconds).map(format_ms);
        writeln!(table, "| {patients} patients without alarms | {all} | {look} |").unwrap();
    }
    table += "\n| losing all devices at once | |\n|---|---:|\n";
    for (what, measured) in measure_network_outage(&Clinic::open(size.patients, Duration::ZERO)) {
        writeln!(table, "| {what} | {measured} |").unwrap();
    }
    table
}

pub(crate) fn percentile(times: &[Duration], percent: usize) -> Duration {
    let mut times = times.to_vec();
    times.sort_unstable();
    times[(times.len() * percent).div_ceil(100) - 1]
}

pub(crate) fn format_ms(time: Duration) -> String {
    format!("{:.2} ms", time.as_secs_f64() * 1e3)
}

/// Reports the start time of each asystole alarm, with the number raised so far.
fn watch_asystole_alarms(clinic: &Clinic) -> Receiver<(Duration, usize)> {
    let (mut events, clock) = (clinic.gateway().ward().subscribe(), clinic.clock);
    let (sender, receiver) = channel(EVENTS);
    thread::spawn(move || {
        let mut stopped = 0;
        loop {
            match events.blocking_recv() {
                Ok(WardEvent::Happened(JournalEvent::Alarm {
                    condition: Condition::NoHeartbeat,
                    step: Step::Began {},
                    ..
                })) => {
                    stopped += 1;
                    sender.blocking_send((clock.elapsed(), stopped)).ok();
                }
                Ok(_) | Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            }
        }
    });
    receiver
}

/// Reports each alarm list that a console receives, with its arrival time. The initial snapshot counts as an empty
/// list.
fn watch_screen(clinic: &Clinic) -> Receiver<(Duration, AlarmList)> {
    let (folder, clock) = (clinic.gateway().facts().data_dir.clone(), clinic.clock);
    let (sender, receiver) = channel(EVENTS);
    thread::spawn(move || {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
            let mut events = Client::connect(&folder).await.unwrap().watch(true).await.unwrap();
            while let Some(event) = events.next().await {
                let alarms = match event {
                    WardEvent::Alarms(alarms) => alarms,
                    WardEvent::Picture(_) => AlarmList::default(),
                    _ => continue,
                };
                sender.send((clock.elapsed(), alarms)).await.ok();
            }
        });
    });
    receiver
}

/// Triggers asystoles and returns three sets of latencies: sample to alarm, sample to screen, and a TCP echo of equal
/// size.
fn measure_asystole_latency(clinic: &Clinic, hearts: usize, is_disk_full: bool) -> [Vec<Duration>; 3] {
    let (mut ward, mut screen) = (watch_asystole_alarms(clinic), watch_screen(clinic));
    let echo = clinic.echo();
    clinic.run(async {
        screen.recv().await.unwrap();
        let limit = getrlimit(Resource::Fsize);
        if is_disk_full {
            // Install a handler so that SIGXFSZ does not terminate the process.
            drop(signal(SignalKind::from_raw(SIGXFSZ)).unwrap());
            setrlimit(Resource::Fsize, Rlimit { current: Some(0), ..limit }).unwrap();
            // Wait until every wearable's samples are blocked on the full disk.
            sleep(Duration::from_secs(3)).await;
            let mut client = Client::connect(&clinic.gateway().facts().data_dir).await.unwrap();
            let status: Status = client.request(&Request::Status {}).await.unwrap();
            assert_ne!(
                status.storage,
                StoreHealth::Ok,
                "the gateway must report a storage failure while the disk is full"
            );
        }
        let mut echo = TcpStream::connect(echo).await.unwrap();
        echo.set_nodelay(true).unwrap();
        let mut times = [const { Vec::new() }; 3];
        for heart in 0..hearts {
            // Spread the asystoles across the gateway's one-second cycle.
            sleep(Duration::from_millis(heart as u64 * 37 % 97)).await;
            let (sent, bytes) = clinic.stop_heart(heart).await;
            let begun = loop {
                let (at, stopped) = ward.recv().await.unwrap();
                if stopped > heart {
                    break at;
                }
            };
            let seen = loop {
                let (at, AlarmList { alarms, .. }) = screen.recv().await.unwrap();
                let is_stopped = |alarm: &&AlarmView| alarm.condition == Condition::NoHeartbeat;
                if alarms.iter().filter(is_stopped).count() > heart {
                    break at;
                }
            };
            let mut bytes = vec![7; bytes];
            let begin = clinic.clock.elapsed();
            echo.write_all(&bytes).await.unwrap();
            echo.read_exact(&mut bytes).await.unwrap();
            let took = [begun - sent, seen - sent, clinic.clock.elapsed() - begin];
            times.iter_mut().zip(took).for_each(|(times, time)| times.push(time));
        }
        setrlimit(Resource::Fsize, limit).unwrap();
        times
    })
}

/// Returns the gateway's CPU time per second without alarms, and the part spent evaluating all patients.
fn measure_idle_cpu(clinic: &Clinic, seconds: u32) -> [Duration; 2] {
    const LOOKS: u32 = 100;
    clinic.run(async {
        sleep(Duration::from_secs(2)).await;
        let begin = Clinic::cpu_time();
        sleep(Duration::from_secs(1) * seconds).await;
        let second = (Clinic::cpu_time() - begin) / seconds;
        // Each request for the alarm list makes the gateway evaluate all patients.
        let mut client = Client::connect(&clinic.gateway().facts().data_dir).await.unwrap();
        let (begin, since) = (Clinic::cpu_time(), clinic.clock.elapsed());
        for _ in 0..LOOKS {
            let alarms: Vec<AlarmView> =
                client.request(&Request::Alarms { past: None, patient: None }).await.unwrap();
            assert!(alarms.is_empty(), "{alarms:?}");
            // Pause to let the CPU caches go cold, as they do between the gateway's once-per-second evaluations.
            sleep(Duration::from_millis(20)).await;
        }
        let looks = (Clinic::cpu_time() - begin)
            .saturating_sub(second.mul_f64((clinic.clock.elapsed() - since).as_secs_f64()));
        [second, looks / LOOKS]
    })
}

/// Simulates a network switch failure: all wearables go silent at once without closing their connections.
fn measure_network_outage(clinic: &Clinic) -> [(&'static str, String); 5] {
    let times = EscalationTimes {
        unwatched_ms: u64::try_from(NO_DATA_ESCALATION.as_millis()).unwrap(),
        ..EscalationTimes::default()
    };
    let mut screen = watch_screen(clinic);
    clinic.run(async {
        clinic
            .gateway()
            .ward()
            .monitoring()
            .set_alarm_times(times, &Actor::program("a bench"))
            .await
            .unwrap();
        screen.recv().await.unwrap();
        sleep(Duration::from_secs(2)).await;
    });
    // This thread no longer drives the wearables, so their connections stay open but silent.
    let lost = clinic.clock.elapsed();
    let (cpu, mut waits) = (Clinic::cpu_time(), Vec::new());
    let (mut all, mut high) = (None, None);
    let (mut lists, mut bytes) = (0, 0);
    let asking = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    asking.block_on(async {
        let mut client = Client::connect(&clinic.gateway().facts().data_dir).await.unwrap();
        while (clinic.clock.elapsed() - lost) < NO_DATA_ESCALATION + Duration::from_secs(15) {
            let begin = clinic.clock.elapsed();
            client.request::<EscalationTimes>(&Request::AlarmTimes { times: None }).await.unwrap();
            waits.push(clinic.clock.elapsed() - begin);
            while let Ok((at, list)) = screen.try_recv() {
                if list.alarms.is_empty() {
                    continue;
                }
                lists += 1;
                bytes += serde_json::to_vec(&list).unwrap().len();
                let missed = list.alarms.iter().filter(|alarm| alarm.condition == Condition::NoData);
                if missed.clone().count() == clinic.patients() {
                    all.get_or_insert(at - lost);
                }
                if missed.filter(|alarm| alarm.priority == Priority::High).count() == clinic.patients() {
                    high.get_or_insert(at - lost);
                }
            }
            sleep(Duration::from_millis(10)).await;
        }
    });
    let after = |time: Option<Duration>| {
        time.map_or_else(|| "never".into(), |time| format!("{:.1} s", time.as_secs_f64()))
    };
    [
        ("time until all no-data alarms are on screen", after(all)),
        ("time until all are high priority (configured delay: 15 s)", after(high)),
        (
            "alarm lists sent to the console",
            format!("{lists}, {:.1} MB", f64::from(u32::try_from(bytes).unwrap()) / 1e6),
        ),
        ("slowest API request during the outage", format_ms(percentile(&waits, 100))),
        (
            "gateway CPU time per second",
            format_ms((Clinic::cpu_time() - cpu).div_f64((clinic.clock.elapsed() - lost).as_secs_f64())),
        ),
    ]
}
