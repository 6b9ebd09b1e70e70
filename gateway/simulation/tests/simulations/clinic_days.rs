//! Endurance (soak) tests: runs a clinic for two days and for a week of simulated time.

use std::time::Duration;

use protocol::cadence::Interval;
use rand_chacha::{
    ChaCha20Rng,
    rand_core::{Rng, SeedableRng},
};
use simulation::{Role, Ward};

const HOUR: u64 = 3_600;
/// Seconds between samples: the longest configurable interval, 5 minutes. A week of live vitals would take an hour to
/// simulate. Wearables are offline between samples.
const ROUND: u64 = Interval::LONGEST.millis() as u64 / 1_000;
/// Seconds for which a wearable stays online to upload.
const UPLOAD_WINDOW: u64 = 10;

#[test]
fn two_days_with_4_patients_lose_no_sample_or_alert() {
    simulate_days::<4>(2);
}

#[test]
#[ignore = "slow; .ci/release runs it with -- --ignored"]
fn a_week_with_20_patients_loses_no_sample_or_alert() {
    simulate_days::<20>(7);
}

fn simulate_days<const PATIENTS: usize>(days: u64) {
    let mut ward = Ward::new(7, PATIENTS, PATIENTS);
    let mut rng = ChaCha20Rng::seed_from_u64(7);
    let mut below = |bound: u64| rng.next_u64() % bound;
    let once_a_day = 24 * HOUR / ROUND;
    let rounds = days * once_a_day;
    let mut is_near = [true; PATIENTS];
    let (mut crashes, mut steps) = (0, 0);
    (0..2 * PATIENTS).for_each(|client| ward.sim.switch_off(client));
    for round in 0..rounds {
        let time = round * ROUND % (24 * HOUR);
        // Patients are online for half an hour each morning and evening.
        match time {
            25_200 | 68_400 => (0..PATIENTS).for_each(|patient| ward.sim.come_back(patient)),
            27_000 | 70_200 => (0..PATIENTS).for_each(|patient| ward.sim.switch_off(patient)),
            _ => {}
        }
        (PATIENTS..2 * PATIENTS).for_each(|wearable| ward.sim.measure(wearable, 1));
        if time < 6 * HOUR {
            // The gateway's computer is suspended at night, with no clients connected.
            ward.sim.node.sleep(ROUND * 1_000);
            continue;
        }
        for (n, is_near) in is_near.iter_mut().enumerate() {
            // On average, a wearable is out of range for three hours and then in range for one.
            *is_near ^= below(if *is_near { 12 } else { 36 }) == 0;
            if *is_near {
                ward.sim.come_back(PATIENTS + n);
            }
        }
        if below(once_a_day / 2) == 0 {
            ward.alerts.push(ward.sim.raise("evacuate", None, None));
        }
        if time == 12 * HOUR {
            // Offset the gateway's clock by up to two hours, and correct it a day later.
            let ahead_ms = i64::try_from(below(4 * HOUR)).unwrap() - 2 * HOUR.cast_signed();
            ward.sim.node.set_clock(if steps % 2 == 0 { ahead_ms * 1_000 } else { 0 });
            steps += 1;
        }
        ward.sim.run_for(Duration::from_millis(below(UPLOAD_WINDOW * 1_000)));
        match below(once_a_day) {
            0..12 => ward.sim.cut(usize::try_from(below(2 * PATIENTS as u64)).unwrap()),
            12..24 => ward.sim.swallow(usize::try_from(below(2 * PATIENTS as u64)).unwrap()),
            24 => {
                ward.sim.crash_gateway();
                ward.sim.run_for(Duration::from_secs(below(ROUND / 2)));
                ward.sim.node.start();
                crashes += 1;
            }
            _ => {}
        }
        ward.sim.run_for(Duration::from_secs(UPLOAD_WINDOW));
        (PATIENTS..2 * PATIENTS).for_each(|wearable| ward.sim.switch_off(wearable));
        let next = ward.sim.time().next_multiple_of(ROUND * 1_000);
        ward.sim.run_for(Duration::from_millis(next - ward.sim.time()));
        ward.check();
    }
    ward.sim.node.set_clock(0);
    ward.settle();
    let alerts = ward.alerts.len() as u64;
    assert!(crashes > 0 && steps > 1 && alerts > days, "{crashes} {steps} {alerts}");
    let samples = usize::try_from(rounds).unwrap();
    for client in &ward.sim.clients[PATIENTS..] {
        let Role::Wearable(memory) = &client.role else { panic!("expected a wearable, found a patient") };
        assert_eq!(memory.acked.len(), samples);
    }
    assert_eq!(ward.sim.samples().len(), PATIENTS * samples);
}
