//! Audible alarm sounds: the terminal bell, plus a pulse pattern for each priority if a local sound server is running.
//! Playback never blocks or returns an error, because the alarm is also shown as text.

use std::{
    env,
    ffi::OsString,
    fs,
    io::{Cursor, Read},
    iter::repeat_n,
    os::unix::net::UnixStream,
    path::{Path, PathBuf},
    thread,
    time::Duration,
};

use protocol::alert::Priority;
use pulseaudio::{
    AsPlaybackSource, Client, ClientError,
    protocol::{ChannelMap, PlaybackStreamParams, SampleFormat, SampleSpec},
};
use tokio::{runtime::Builder, select, sync::mpsc, time::timeout};

use crate::plain::ring;

/// Maximum number of sounds queued while waiting for the sound server.
const QUEUE: usize = 16;
/// Timeout for a response from the sound server.
const SERVER_TIMEOUT: Duration = Duration::from_secs(2);
/// Playback timeout, longer than any pattern, so that a stalled sound server cannot block the next sound.
const PLAYBACK_TIMEOUT: Duration = Duration::from_secs(8);
/// Audio sample rate, in samples per millisecond.
const RATE: u16 = 48;

/// Plays one alarm sound at a time; a higher priority interrupts a lower one. Playback stops on drop.
#[derive(Debug)]
pub struct Speaker(mpsc::Sender<Priority>);

impl Speaker {
    /// Creates a speaker. It connects for each sound, because the sound server may start later.
    #[must_use]
    pub fn open() -> Self {
        Self::at(Server::find(|name| env::var_os(name)))
    }

    fn at(server: Option<Server>) -> Self {
        let (sender, asked) = mpsc::channel(QUEUE);
        if let Some(server) = server {
            // If the playback thread cannot start, the terminal bell still works.
            thread::Builder::new().name("sound".into()).spawn(move || serve(&server, asked)).ok();
        }
        Self(sender)
    }

    /// Rings the terminal bell and plays this priority's pattern, unless one of equal or higher priority is playing.
    pub fn play(&self, priority: Priority) {
        ring();
        // Drop the sound if the queue is full, which happens only while the sound server is unresponsive.
        self.0.try_send(priority).ok();
    }
}

/// The user's sound server: `PulseAudio`, or `PipeWire` through the same protocol.
#[derive(Debug, PartialEq, Eq)]
struct Server {
    socket: PathBuf,
    /// The path of the cookie file that authenticates this client to the sound server.
    cookie: PathBuf,
}

impl Server {
    /// Locates the sound server from environment variables. Remote servers are ignored.
    fn find(variable: impl Fn(&str) -> Option<OsString>) -> Option<Self> {
        let variable = |name| variable(name).filter(|value| !value.is_empty());
        let inside = |name, path| variable(name).map(|folder| Path::new(&folder).join(path));
        let socket = match variable("PULSE_SERVER") {
            Some(server) => PathBuf::from(server.to_str()?.trim_start_matches("unix:")),
            None => inside("XDG_RUNTIME_DIR", "pulse/native")?,
        };
        let cookie = variable("PULSE_COOKIE")
            .map(PathBuf::from)
            .or_else(|| inside("XDG_CONFIG_HOME", "pulse/cookie"))
            .or_else(|| inside("HOME", ".config/pulse/cookie"))?;
        socket.is_absolute().then_some(Self { socket, cookie })
    }
}

/// Plays requested sounds until the channel closes.
fn serve(server: &Server, mut asked: mpsc::Receiver<Priority>) {
    let Ok(runtime) = Builder::new_current_thread().enable_time().build() else { return };
    runtime.block_on(async {
        let mut next = asked.recv().await;
        while let Some(priority) = next {
            next = select! {
                played = timeout(PLAYBACK_TIMEOUT, play(server, priority)) => {
                    if let Ok(Err(error)) = played {
                        tracing::debug!(%error, "audio playback failed; only the terminal bell sounds");
                    }
                    asked.recv().await
                }
                next = more_urgent(&mut asked, priority) => next,
            };
        }
    });
}

async fn more_urgent(asked: &mut mpsc::Receiver<Priority>, than: Priority) -> Option<Priority> {
    loop {
        let next = asked.recv().await;
        if next.is_none_or(|next| next > than) {
            return next;
        }
    }
}

/// Plays a pulse pattern to its end. Dropping the future stops the sound at once.
async fn play(server: &Server, priority: Priority) -> Result<(), ClientError> {
    /// A placeholder cookie. Sound servers require this length even if they do not authenticate.
    const NO_COOKIE: [u8; 256] = [0; 256];
    let cookie = fs::read(&server.cookie).unwrap_or_else(|_| NO_COOKIE.into());
    let socket = UnixStream::connect(&server.socket)?;
    socket.set_read_timeout(Some(SERVER_TIMEOUT))?;
    socket.set_write_timeout(Some(SERVER_TIMEOUT))?;
    let client = Client::new_unix(c"Vitalward", socket, Some(cookie))?;
    let format = SampleFormat::Float32Le;
    let params = PlaybackStreamParams {
        sample_spec: SampleSpec { format, channels: 1, sample_rate: u32::from(RATE) * 1_000 },
        channel_map: ChannelMap::mono(),
        ..PlaybackStreamParams::default()
    };
    let mut samples = Cursor::new(Pattern::of(priority).samples());
    let more = move |buffer: &mut [u8]| samples.read(buffer).unwrap_or_default();
    let stream = client.create_playback_stream(params, more.as_playback_source()).await?;
    stream.play_all().await
}

/// A pulse pattern modelled on medical alarm signals (IEC 60601-1-8). Higher priorities use more, shorter and
/// higher-pitched pulses.
struct Pattern {
    /// Fundamental frequency in hertz. Three overtones stay below 4 kHz, so that the sound carries on small speakers
    /// and is easy to locate.
    pitch: f32,
    /// How long a pulse is, in milliseconds.
    pulse: u16,
    /// The silence after each pulse, in milliseconds.
    pauses: &'static [u16],
}

impl Pattern {
    const fn of(priority: Priority) -> Self {
        match priority {
            Priority::High => {
                Self { pitch: 880.0, pulse: 120, pauses: &[80, 80, 280, 80, 500, 80, 80, 280, 80, 80] }
            }
            Priority::Medium => Self { pitch: 587.0, pulse: 200, pauses: &[200, 200, 200] },
            Priority::Low => Self { pitch: 392.0, pulse: 250, pauses: &[250] },
        }
    }

    fn samples(&self) -> Vec<u8> {
        let pulse: Vec<f32> = (0..self.pulse * RATE).map(|at| self.sample(at)).collect();
        let silence = |pause: &u16| repeat_n(0.0, usize::from(*pause * RATE));
        let all = self.pauses.iter().flat_map(|pause| pulse.iter().copied().chain(silence(pause)));
        all.flat_map(f32::to_le_bytes).collect()
    }

    /// Computes one audio sample of a pulse, which fades in and out to avoid clicks.
    fn sample(&self, at: u16) -> f32 {
        /// Duration of the fade-in and fade-out, in milliseconds.
        const FADE_MS: u16 = 25;
        let edge = at.min(self.pulse * RATE - at).min(FADE_MS * RATE);
        let loudness = f32::from(edge) / f32::from(FADE_MS * RATE);
        let turns = self.pitch * f32::from(at) / f32::from(RATE) / 1_000.0;
        let tone = |part: f32| (turns * part * std::f32::consts::TAU).sin() / part;
        // Scale the sum of the harmonics to stay below 1 and avoid clipping.
        loudness * [1.0, 2.0, 3.0, 4.0].map(tone).iter().sum::<f32>() / 2.1
    }
}

#[cfg(test)]
mod tests {
    use std::{
        io::{BufRead, BufReader, ErrorKind},
        process::{Child, Command, Stdio},
    };

    use tempfile::TempDir;

    use super::*;

    /// A test sound server with a null sink, and a recorder of its output.
    struct TestSoundServer {
        folder: TempDir,
        daemon: Child,
        recorder: Child,
    }

    /// The recording's sample rate, in samples per millisecond.
    const RECORDED: usize = 8;

    impl TestSoundServer {
        /// Starts the test sound server, or returns `None` if `pulseaudio` is not installed.
        fn start() -> Option<Self> {
            let folder = tempfile::tempdir().unwrap();
            let command = |program: &str| {
                let mut command = Command::new(program);
                for variable in ["HOME", "XDG_RUNTIME_DIR", "XDG_CONFIG_HOME"] {
                    command.env(variable, folder.path());
                }
                for variable in ["PULSE_SERVER", "PULSE_COOKIE", "PULSE_RUNTIME_PATH"] {
                    command.env_remove(variable);
                }
                command
            };
            let daemon = command("pulseaudio")
                .args(["-n", "--daemonize=no", "--use-pid-file=no", "--exit-idle-time=-1", "-v"])
                .args(["--log-target=stderr", "--load=module-null-sink sink_name=room"])
                .arg("--load=module-native-protocol-unix")
                .stderr(Stdio::piped())
                .spawn();
            let mut daemon = match daemon {
                Err(error) if error.kind() == ErrorKind::NotFound => return None,
                daemon => daemon.unwrap(),
            };
            let mut stderr = BufReader::new(daemon.stderr.take().unwrap()).lines().map_while(Result::ok);
            assert!(stderr.any(|line| line.contains("startup complete")), "pulseaudio did not start");
            // Drain the daemon's log so that it does not block on a full pipe.
            thread::spawn(move || stderr.count());
            let recorder = command("parec")
                .args(["--device=room.monitor", "--raw", "--format=s16le", "--channels=1"])
                .args([&format!("--rate={}", RECORDED * 1_000), "--latency-msec=20"])
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            Some(Self { folder, daemon, recorder })
        }

        /// Counts recorded pulses until a silence longer than any gap within a pattern.
        fn pulses(&mut self, play: impl FnOnce(&Speaker)) -> usize {
            let speaker = Speaker::at(Server::find(|name| {
                ["XDG_RUNTIME_DIR", "XDG_CONFIG_HOME"].contains(&name).then(|| self.folder.path().into())
            }));
            let heard = self.recorder.stdout.as_mut().unwrap();
            let mut is_loud = || {
                let mut block = [0; 10 * RECORDED * 2];
                heard.read_exact(&mut block).unwrap();
                block.as_chunks().0.iter().any(|&sample| i16::from_le_bytes(sample).unsigned_abs() > 1_000)
            };
            assert!(!is_loud(), "the recording must be silent before playback");
            play(&speaker);
            let (mut pulses, mut was_loud, mut quiet) = (0, false, 0);
            while quiet < 100 || pulses == 0 {
                assert!(quiet < 3_000, "nothing was heard for half a minute");
                let is_loud = is_loud();
                pulses += usize::from(is_loud && !was_loud);
                quiet = if is_loud { 0 } else { quiet + 1 };
                was_loud = is_loud;
            }
            pulses
        }
    }

    impl Drop for TestSoundServer {
        fn drop(&mut self) {
            for program in [&mut self.recorder, &mut self.daemon] {
                program.kill().ok();
                program.wait().ok();
            }
        }
    }

    #[test]
    fn pulse_count_matches_priority_and_higher_priority_wins() {
        let Some(mut room) = TestSoundServer::start() else {
            return prerequisites::skip("pulseaudio: apt install pulseaudio");
        };
        for (priority, pulses) in [(Priority::High, 10), (Priority::Medium, 3), (Priority::Low, 1)] {
            assert_eq!(room.pulses(|speaker| speaker.play(priority)), pulses, "{priority:?}");
        }
        let both = |first, second| {
            move |speaker: &Speaker| {
                speaker.play(first);
                speaker.play(second);
            }
        };
        assert_eq!(room.pulses(both(Priority::High, Priority::Medium)), 10);
        let began = room.pulses(both(Priority::Low, Priority::High));
        assert!(
            (10..=11).contains(&began),
            "{began} pulses; expected 10, plus at most one from the interrupted sound"
        );
    }

    #[test]
    fn remote_sound_servers_are_ignored() {
        let socket = |server: &str| {
            let found = Server::find(|name| match name {
                "PULSE_SERVER" => Some(server.into()),
                "XDG_RUNTIME_DIR" => Some("/run/user/7".into()),
                _ => Some("/home/x".into()),
            });
            found.map(|found| found.socket.display().to_string())
        };
        assert_eq!(socket("").unwrap(), "/run/user/7/pulse/native");
        assert_eq!(socket("unix:/tmp/native").unwrap(), "/tmp/native");
        assert_eq!(socket("/tmp/native").unwrap(), "/tmp/native");
        for elsewhere in ["tcp:192.0.2.1:4713", "192.0.2.1", "clinic.example", "{id}unix:/tmp/native"] {
            assert_eq!(socket(elsewhere), None, "{elsewhere}");
        }
        assert_eq!(Server::find(|_| None), None);
    }

    #[test]
    fn missing_sound_server_does_not_block_or_fail() {
        let nowhere = tempfile::tempdir().unwrap();
        for speaker in [Speaker::at(None), Speaker::at(Server::find(|_| Some(nowhere.path().into())))] {
            (0..2 * QUEUE).for_each(|_| speaker.play(Priority::High));
        }
    }

    #[test]
    fn pulses_do_not_click_or_clip() {
        for priority in [Priority::High, Priority::Medium, Priority::Low] {
            let pattern = Pattern::of(priority);
            let samples: Vec<f32> = (0..pattern.pulse * RATE).map(|at| pattern.sample(at)).collect();
            let peak = samples.iter().fold(0.0_f32, |peak, sample| peak.max(sample.abs()));
            assert!((0.6..1.0).contains(&peak), "{priority:?}: {peak}");
            let ends = [&samples[..RATE.into()], &samples[samples.len() - usize::from(RATE)..]].concat();
            assert!(ends.iter().all(|sample| sample.abs() < 0.05), "{priority:?}");
        }
    }
}
