//! Writes a headless program's events to standard output, one JSON object per line. A slow or closed reader never
//! blocks the program: lines are dropped and their count is reported.

use std::{
    io::{self, Write},
    sync::{
        Arc, Mutex, PoisonError,
        mpsc::{Receiver, SyncSender, TrySendError, sync_channel},
    },
    thread,
    time::Duration,
};

use serde::Serialize;
use serde_json::{Value, json};

/// Maximum number of lines queued for a slow reader.
const WAITING: usize = 4_096;
/// How long to wait at exit for the remaining lines to be written.
const FLUSH_LIMIT: Duration = Duration::from_secs(1);

/// A writer of JSON event lines. Clones share the same output.
#[derive(Debug, Clone)]
pub struct EventLines(Option<Arc<Writer>>);

#[derive(Debug)]
struct Writer {
    queue: Mutex<Queue>,
    /// Closed by the writer thread once it has written all queued lines.
    done: Mutex<Receiver<()>>,
}

#[derive(Debug)]
struct Queue {
    lines: Option<SyncSender<Vec<u8>>>,
    lost: u64,
}

/// Builds the event that reports how many lines were dropped for a slow reader.
#[must_use]
pub fn lines_lost(count: u64) -> Value {
    json!({ "event": "lines_lost", "count": count })
}

impl EventLines {
    /// Creates a writer that prints events to standard output.
    #[must_use]
    pub fn to_stdout() -> Self {
        Self::to(io::stdout())
    }

    fn to(mut out: impl Write + Send + 'static) -> Self {
        let (lines, queue) = sync_channel::<Vec<u8>>(WAITING);
        let (written, done) = sync_channel(0);
        thread::spawn(move || {
            let _closed_at_the_end = written;
            while let Ok(line) = queue.recv() {
                // If the reader closes the pipe, stop writing but keep the program running.
                if out.write_all(&line).and_then(|()| out.flush()).is_err() {
                    return;
                }
            }
        });
        let queue = Mutex::new(Queue { lines: Some(lines), lost: 0 });
        Self(Some(Arc::new(Writer { queue, done: Mutex::new(done) })))
    }

    /// Creates a writer that discards events, for use while a screen is displayed.
    #[must_use]
    pub const fn silent() -> Self {
        Self(None)
    }

    /// Queues an event for output as one JSON line.
    pub fn emit(&self, event: &impl Serialize) {
        let Some(writer) = &self.0 else { return };
        let mut queue = writer.queue.lock().unwrap_or_else(PoisonError::into_inner);
        if queue.lost > 0 && queue.send(&lines_lost(queue.lost)) {
            queue.lost = 0;
        }
        if !queue.send(event) {
            queue.lost += 1;
        }
    }
}

impl Queue {
    /// Queues a line. Returns false if it was dropped because the reader is too slow.
    fn send(&self, event: &impl Serialize) -> bool {
        let (Some(lines), Ok(mut line)) = (&self.lines, serde_json::to_vec(event)) else { return true };
        line.push(b'\n');
        !matches!(lines.try_send(line), Err(TrySendError::Full(_)))
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.queue.get_mut().unwrap_or_else(PoisonError::into_inner).lines = None;
        // Wait for the queued lines to be written, but give up if the reader has stalled.
        self.done.get_mut().unwrap_or_else(PoisonError::into_inner).recv_timeout(FLUSH_LIMIT).ok();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Sender, channel};

    use super::*;

    /// A test sink that blocks each write until permitted, then forwards the bytes.
    struct Reader {
        may_read: Receiver<()>,
        read: Sender<Vec<u8>>,
    }

    impl Write for Reader {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.may_read.recv().map_err(|_| io::ErrorKind::BrokenPipe)?;
            self.read.send(bytes.to_vec()).unwrap();
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn stalled_reader_does_not_block_and_gets_loss_count() {
        let ((allow, may_read), (read, was_read)) = (channel(), channel());
        let lines = EventLines::to(Reader { may_read, read });
        let sent = WAITING + 10;
        for n in 0..sent {
            lines.emit(&json!({ "n": n }));
        }
        for _ in 0..2 * sent {
            allow.send(()).unwrap();
        }
        // Reading two lines frees queue space for the `lines_lost` event and one more line.
        was_read.recv().unwrap();
        was_read.recv().unwrap();
        lines.emit(&json!({ "last": true }));
        drop(lines);
        let rest: Vec<String> = was_read.iter().map(|line| String::from_utf8(line).unwrap()).collect();
        let loss_index = rest.iter().position(|line| line.contains("lines_lost")).unwrap();
        assert!(rest[loss_index + 1].contains("last"), "{:?}", &rest[loss_index..]);
        assert!(rest.len() < sent, "some lines must have been dropped");
    }

    #[test]
    fn last_line_is_flushed_on_drop() {
        let ((allow, may_read), (read, was_read)) = (channel(), channel());
        let lines = EventLines::to(Reader { may_read, read });
        allow.send(()).unwrap();
        lines.emit(&json!({ "event": "stopping" }));
        drop(lines);
        assert_eq!(was_read.try_recv().unwrap(), b"{\"event\":\"stopping\"}\n");
    }
}
