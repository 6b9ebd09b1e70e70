//! Parses each recording format into the firmware's units: microvolts, 18-bit sensor counts and mg. A pulse waveform
//! without raw light levels is converted to the counts of a typical finger.

use host::table::{Table, finite};
use wearable::recording::{finger_counts, sensor_counts};

use super::{
    file::{self, Fault},
    score::Series,
    truth::Truth,
};

/// Placeholder saturation for single-wavelength recordings, in units of 0.1 %. It is a normal value and is never
/// scored.
const PLACEHOLDER_SPO2: i32 = 970;

/// One signal, sampled at a constant rate.
#[derive(Debug, Clone, PartialEq)]
pub struct Channel<T> {
    /// The source's sample rate in Hz, unrounded.
    pub rate_hz: f64,
    pub samples: Vec<T>,
}

impl<T> Channel<T> {
    /// Creates a channel from its sample rate and samples.
    pub fn new(rate_hz: f64, samples: impl IntoIterator<Item = T>) -> Self {
        Self { rate_hz, samples: samples.into_iter().collect() }
    }

    /// Returns the channel's duration in seconds.
    #[must_use]
    pub fn seconds(&self) -> f64 {
        self.samples.len() as f64 / self.rate_hz
    }
}

/// A record's signals, in the form that the firmware's sensors deliver.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Signals {
    /// ECG in microvolts.
    pub ecg: Option<Channel<i32>>,
    /// Red and infrared PPG in 18-bit sensor counts.
    pub light: Option<Channel<[i32; 2]>>,
    /// Acceleration along x, y and z in milli-g.
    pub acceleration: Option<Channel<[i32; 3]>>,
    /// Chest impedance in arbitrary units.
    pub impedance: Option<Channel<i32>>,
}

impl Signals {
    /// Returns the duration of the longest channel in seconds.
    #[must_use]
    pub fn seconds(&self) -> f64 {
        let [ecg, impedance] =
            [&self.ecg, &self.impedance].map(|channel| channel.as_ref().map_or(0.0, Channel::seconds));
        let light = self.light.as_ref().map_or(0.0, Channel::seconds);
        let acceleration = self.acceleration.as_ref().map_or(0.0, Channel::seconds);
        ecg.max(light).max(acceleration).max(impedance)
    }
}

/// Creates a channel, rejecting one shorter than a second.
pub(super) fn channel<T>(rate_hz: f64, samples: impl IntoIterator<Item = T>) -> Result<Channel<T>, Fault> {
    let channel = Channel::new(rate_hz, samples);
    if channel.seconds() < 1.0 { Err(Fault::Empty) } else { Ok(channel) }
}

fn int(value: [u8; 2]) -> i32 {
    i16::from_le_bytes(value).into()
}

/// Parses an `nstdb` ECG, stored at 5 microvolts per count.
pub(super) fn noise(bytes: &[u8]) -> Result<Signals, Fault> {
    let samples = file::interleaved::<1>(bytes)?.into_iter().map(|[value]| 5 * int(value));
    Ok(Signals { ecg: Some(channel(360.0, samples)?), ..Signals::default() })
}

/// Parses a `uwoxi` camera recording, scaling 16 bits to 18. Green has the strongest pulse, so it substitutes for
/// infrared.
pub(super) fn camera(bytes: &[u8]) -> Result<Signals, Fault> {
    let counts = |value| 3 * i32::from(u16::from_le_bytes(value));
    let samples =
        file::interleaved::<3>(bytes)?.into_iter().map(|[red, green, _]| [counts(red), counts(green)]);
    Ok(Signals { light: Some(channel(30.0, samples)?), ..Signals::default() })
}

/// Parses a `troika` recording. Its two PPG channels have the same colour, but substitute for red and infrared.
pub(super) fn running(bytes: &[u8]) -> Result<Signals, Fault> {
    let rows: Vec<[i32; 5]> = file::interleaved::<5>(bytes)?.into_iter().map(|row| row.map(int)).collect();
    let first = absorbances(rows.iter().map(|[first, ..]| f64::from(*first)));
    let second = absorbances(rows.iter().map(|[_, second, ..]| f64::from(*second)));
    let light =
        channel(125.0, first.into_iter().zip(second).map(|(first, second)| sensor_counts([first, second])))?;
    let acceleration = channel(125.0, rows.iter().map(|[_, _, x, y, z]| [*x, *y, *z]))?;
    Ok(Signals { light: Some(light), acceleration: Some(acceleration), ..Signals::default() })
}

/// Parses a `bidmc` recording, whose ECG is stored in units of 0.1 microvolt.
pub(super) fn breathing(bytes: &[u8]) -> Result<Signals, Fault> {
    let rows: Vec<[i32; 3]> = file::interleaved::<3>(bytes)?.into_iter().map(|row| row.map(int)).collect();
    Ok(Signals {
        ecg: Some(channel(125.0, rows.iter().map(|[ecg, ..]| ecg / 10))?),
        light: Some(channel(125.0, one_wavelength(rows.iter().map(|[_, pleth, _]| f64::from(*pleth))))?),
        impedance: Some(channel(125.0, rows.iter().map(|[.., resp]| *resp))?),
        ..Signals::default()
    })
}

/// Converts a pulse waveform of arbitrary scale (higher means more blood) to red and infrared sensor counts.
fn one_wavelength(pulse: impl Iterator<Item = f64> + Clone) -> Vec<[i32; 2]> {
    absorbances(pulse).into_iter().map(|pulse| finger_counts(pulse, PLACEHOLDER_SPO2, [0; 2])).collect()
}

/// Normalises a pulse waveform to Q20 fixed-point absorbance with an RMS of 0.7 %, which gives a typical perfusion
/// index of 2 %.
fn absorbances(pulse: impl Iterator<Item = f64> + Clone) -> Vec<i64> {
    const RMS_Q20: f64 = 0.007 * (1 << 20) as f64;
    let count = pulse.clone().count().max(1) as f64;
    let mean = pulse.clone().sum::<f64>() / count;
    let rms = (pulse.clone().map(|value| (value - mean).powi(2)).sum::<f64>() / count).sqrt().max(1.0);
    #[expect(
        clippy::cast_possible_truncation,
        reason = "16-bit values divided by an RMS of at least 1 cannot overflow"
    )]
    let absorbance = |value: f64| ((value - mean) / rms * RMS_Q20) as i64;
    pulse.map(absorbance).collect()
}

/// Parses an `oxiwear` clip: a header such as `# fs_hz=64.1 ref_spo2=95 ref_hr=73`, followed by a CSV table.
pub(super) fn clip(text: &str) -> Result<(Signals, Truth), Fault> {
    // Spreadsheets may pad the header line with separators or quote it.
    let first = text.lines().next().unwrap_or_default().trim_matches(['"', ',', ';', '\t']);
    let header_field = |name: &str| {
        let field = first.split_whitespace().find_map(|field| field.strip_prefix(name)?.strip_prefix('='));
        field.map(|field| finite(1, field)).transpose()
    };
    let rate_hz =
        header_field("fs_hz")?.ok_or_else(|| Fault::Header("does not begin with # fs_hz=".into()))?;
    if !(1.0..=1000.0).contains(&rate_hz) {
        return Err(Fault::Line {
            line: 1,
            what: format!("the sample rate of {rate_hz} Hz is outside the range 1 to 1000 Hz"),
        });
    }
    let rows = Table::parse(text)?.numbers(["red", "ir", "ax_mg", "ay_mg", "az_mg"])?;
    #[expect(clippy::cast_possible_truncation, reason = "saturates")]
    let rows: Vec<[i32; 5]> = rows.into_iter().map(|row| row.map(|value| value.round() as i32)).collect();
    let light = channel(rate_hz, rows.iter().map(|[red, infrared, ..]| [*red, *infrared]))?;
    let acceleration = channel(rate_hz, rows.iter().map(|[_, _, x, y, z]| [*x, *y, *z]))?;
    let seconds = light.seconds();
    let throughout = |value: f64| {
        let times = (0_u32..).map(f64::from).take_while(|time| *time <= seconds);
        Series::new(times.map(|time| (time, value)).collect())
    };
    let truth = Truth {
        spo2: header_field("ref_spo2")?.and_then(throughout),
        pulse_rate: header_field("ref_hr")?.and_then(throughout),
        ..Truth::default()
    };
    Ok((Signals { light: Some(light), acceleration: Some(acceleration), ..Signals::default() }, truth))
}

/// The metadata of a `cinc2015` record, such as `fs=250 channels=['II', 'V', 'PLETH'] scale=1000/unit n=82500 ...`.
pub(super) struct Layout {
    rate_hz: f64,
    per_unit: f64,
    ecg: Option<usize>,
    pleth: Option<usize>,
    samples: usize,
}

impl Layout {
    pub(super) fn parse(text: &str) -> Result<Self, Fault> {
        let wrong = |what: &str| Fault::Header(format!("must specify {what}"));
        let field = |name: &str| {
            let (_, rest) = text.split_once(name)?;
            rest.split([' ', '/', '\n']).next()?.parse::<f64>().ok().filter(|value| value.is_finite())
        };
        let rate = field("fs=").filter(|rate| (1.0..=10_000.0).contains(rate));
        let scale = field("scale=").filter(|scale| (1.0..=1e6).contains(scale));
        let count = field("n=").filter(|count| (1.0..=1e9).contains(count));
        let listed = text.split_once("channels=[").and_then(|(_, rest)| rest.split(']').next());
        let names: Vec<&str> = listed
            .ok_or_else(|| wrong("channels=[...]"))?
            .split(',')
            .map(|name| name.trim_matches([' ', '\'', '"']))
            .collect();
        if names.len() != 3 {
            return Err(Fault::Header(format!("lists {} channels, not 3", names.len())));
        }
        let place = |wanted: &[&str]| names.iter().position(|name| wanted.contains(name));
        Ok(Self {
            rate_hz: rate.ok_or_else(|| wrong("fs= between 1 and 10000"))?,
            per_unit: scale.ok_or_else(|| wrong("scale= between 1 and 1000000"))?,
            #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "1 ..= 10^9")]
            samples: count.ok_or_else(|| wrong("n= between 1 and 10^9"))? as usize,
            ecg: place(&["I", "II", "III", "V", "MCL", "MLII", "ECG"]),
            pleth: place(&["PLETH", "PPG"]),
        })
    }

    pub(super) fn signals(&self, bytes: &[u8]) -> Result<Signals, Fault> {
        let rows: Vec<[i32; 3]> =
            file::interleaved::<3>(bytes)?.into_iter().map(|row| row.map(int)).collect();
        if rows.len() != self.samples {
            let (held, declared) = (rows.len(), self.samples);
            return Err(Fault::Header(format!(
                "contains {held} samples, but its .txt file declares {declared}"
            )));
        }
        let column = |place: usize| rows.iter().map(move |row| row.get(place).copied().unwrap_or(0));
        #[expect(
            clippy::cast_possible_truncation,
            reason = "the cast saturates, and values beyond +-1 V count as clipped anyway"
        )]
        let microvolt = |value: i32| (f64::from(value) * 1000.0 / self.per_unit).round() as i32;
        let ecg = self.ecg.map(|place| channel(self.rate_hz, column(place).map(microvolt))).transpose()?;
        let light = self.pleth.map(|place| one_wavelength(column(place).map(f64::from)));
        let light = light.map(|samples| channel(self.rate_hz, samples)).transpose()?;
        Ok(Signals { ecg, light, ..Signals::default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn points(series: Option<Series>) -> Vec<(f64, f64)> {
        series.unwrap().points().to_vec()
    }

    #[test]
    fn clip_header_provides_reference_values() {
        let rows: String = (0..64).map(|row| format!("{row},90000,80000,1,2,3,-1000\n")).collect();
        let table = format!("t_ms,ir,red,ambient,ax_mg,ay_mg,az_mg\n{rows}");
        let (signals, truth) = clip(&format!("# fs_hz=32 ref_spo2=95 ref_hr=73\n{table}")).unwrap();
        assert_eq!(signals.light.unwrap().samples[0], [80_000, 90_000]);
        assert_eq!(signals.acceleration.unwrap().samples[9], [2, 3, -1000]);
        assert_eq!(points(truth.spo2), [(0.0, 95.0), (1.0, 95.0), (2.0, 95.0)]);
        assert_eq!(clip(&format!("# fs_hz=32\n{table}")).unwrap().1, Truth::default());
        for hostile in
            ["", "#", "# fs_hz=0", "# fs_hz=NaN", "# fs_hz=1e9", "# fs_hz=32 ref_spo2=x", "# fs_hz=900"]
        {
            assert!(clip(&format!("{hostile}\n{table}")).is_err(), "{hostile}");
        }
    }

    #[test]
    fn interleaved_channels_are_split_and_scaled() {
        let bytes = |row: &[i16]| -> Vec<u8> {
            row.iter().flat_map(|value| value.to_le_bytes()).collect::<Vec<u8>>().repeat(400)
        };
        assert_eq!(noise(&bytes(&[-3])).unwrap().ecg.unwrap().samples[0], -15);
        assert_eq!(camera(&bytes(&[7, -1, 5])).unwrap().light.unwrap().samples[0], [21, 3 * 65_535]);
        let worn = running(&bytes(&[1, 2, 30, 40, -1000])).unwrap();
        assert_eq!(worn.acceleration.unwrap().samples[0], [30, 40, -1000]);
        let bed = breathing(&bytes(&[10_000, 5, -7])).unwrap();
        assert_eq!((bed.ecg.unwrap().samples[0], bed.impedance.unwrap().samples[0]), (1000, -7));
        for torn in [&[0_u8; 1][..], &[0; 7], &[0; 999]] {
            assert!(camera(torn).is_err() && running(torn).is_err() && breathing(torn).is_err());
        }
        assert!(matches!(noise(&[0; 100]), Err(Fault::Empty)));
    }

    #[test]
    fn layout_selects_channels_by_name() {
        let text = "fs=250 channels=['II', 'V', 'PLETH'] scale=1000/unit n=500 comments=[]";
        let layout = Layout::parse(text).unwrap();
        let bytes: Vec<u8> = [500_i16, 1, 2].iter().flat_map(|value| value.to_le_bytes()).collect();
        let signals = layout.signals(&bytes.repeat(500)).unwrap();
        assert_eq!(signals.ecg.unwrap().samples[0], 500);
        let light = signals.light.unwrap();
        assert_eq!((light.rate_hz, light.samples.len()), (250.0, 500));
        assert!(layout.signals(&bytes.repeat(499)).unwrap_err().to_string().contains("499"));
        for hostile in [
            "",
            "fs=250 scale=1 n=5",
            "fs=0 channels=['II','V','PLETH'] scale=1 n=5",
            "fs=250 channels=['II'] scale=1 n=5",
            "fs=250 channels=['II','V','PLETH'] scale=NaN n=5",
            "fs=250 channels=['II','V','PLETH'] scale=1 n=1e300",
        ] {
            assert!(Layout::parse(hostile).is_err(), "{hostile}");
        }
    }

    #[test]
    fn pulse_of_any_scale_is_normalised() {
        for scale in [1.0, 30_000.0] {
            let pulse = (0..500).map(|sample| scale * (f64::from(sample) / 10.0).sin());
            let counts = one_wavelength(pulse);
            let swing = |place: usize| {
                let values = counts.iter().map(|sample| f64::from(sample[place]).ln());
                values.clone().fold(f64::MIN, f64::max) - values.fold(f64::MAX, f64::min)
            };
            assert!((0.012..0.030).contains(&swing(1)), "{scale}: {}", swing(1));
        }
        assert_eq!(
            one_wavelength(std::iter::repeat_n(5.0, 3)),
            vec![finger_counts(0, PLACEHOLDER_SPO2, [0; 2]); 3]
        );
    }

    proptest! {
        #[test]
        fn parsers_never_panic_on_arbitrary_bytes(
            bytes in proptest::collection::vec(any::<u8>(), 0..3000),
            words in "(fs=|scale=|n=|channels=\\[|'PLETH'|,|\\]|[0-9e.-]{1,4}| |#|fs_hz=|red,ir,ax_mg,ay_mg,az_mg|\n){0,40}",
        ) {
            for parse in [noise, camera, running, breathing] {
                parse(&bytes).ok();
            }
            clip(&words).ok();
            if let Ok(layout) = Layout::parse(&words) {
                layout.signals(&bytes).ok();
            }
        }
    }
}
