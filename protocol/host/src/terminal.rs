//! Terminal handling: enters raw mode and the alternate screen, restores the terminal on every exit path, and reads
//! keys on a thread.

use std::{
    io::{self, stdout},
    panic,
    sync::{
        Mutex,
        mpsc::{Receiver, sync_channel},
    },
    thread,
    time::Duration,
};

use crossterm::{
    event::{self, DisableBracketedPaste, EnableBracketedPaste, Event, KeyEvent, KeyEventKind},
    execute,
    terminal::{EnterAlternateScreen, LeaveAlternateScreen, disable_raw_mode, enable_raw_mode},
};
use ratatui::{DefaultTerminal, Frame, Terminal, backend::CrosstermBackend, layout::Size};
use tokio::sync::mpsc;

use crate::ascii;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::FullScreen as Page;

/// Whether to use colours (<https://no-color.org>). Colour is never the only carrier of information.
#[must_use]
pub fn has_colours() -> bool {
    std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// How often the input thread checks whether its receiver has been dropped.
const POLL: Duration = Duration::from_millis(200);

/// An input event from the terminal.
#[derive(Debug, Clone)]
pub enum Input {
    /// A key was pressed or repeats.
    Key(KeyEvent),
    /// Pasted text. Newlines in it do not count as the Enter key.
    Pasted(String),
    /// The terminal was resized and must be redrawn.
    Resized,
}

/// Keeps the terminal in raw mode and on the alternate screen until dropped.
#[derive(Debug)]
pub struct FullScreen {
    terminal: DefaultTerminal,
    faults: Receiver<String>,
}

impl FullScreen {
    /// Enters full-screen mode. A panic on this thread restores the terminal before it is printed. Panics on other
    /// threads are saved for [`Self::fault`], so that they do not corrupt the display.
    ///
    /// # Errors
    /// Fails if the terminal cannot be configured.
    pub fn open() -> io::Result<Self> {
        let (report, faults) = sync_channel(4);
        let report = Mutex::new(report);
        let (own, earlier) = (thread::current().id(), panic::take_hook());
        panic::set_hook(Box::new(move |fault| {
            if thread::current().id() == own {
                restore();
                earlier(fault);
            } else if let Ok(report) = report.lock() {
                // Drop the panic report if the queue is full, because the earliest ones matter most.
                report.try_send(fault.to_string()).ok();
            }
        }));
        enable_raw_mode()?;
        let entered = execute!(stdout(), EnterAlternateScreen, EnableBracketedPaste)
            .and_then(|()| Terminal::new(CrosstermBackend::new(stdout())));
        match entered {
            Ok(terminal) => Ok(Self { terminal, faults }),
            Err(error) => {
                restore();
                Err(error)
            }
        }
    }

    /// Draws a frame, converting it to ASCII if the terminal lacks Unicode.
    ///
    /// # Errors
    /// Fails if writing to the terminal fails.
    pub fn draw(&mut self, render: impl FnOnce(&mut Frame<'_>)) -> io::Result<()> {
        let drawn = self.terminal.draw(|frame| {
            render(frame);
            if ascii::is_ascii_only() {
                for cell in &mut frame.buffer_mut().content {
                    cell.set_char(ascii::cell(cell.symbol()));
                }
            }
        });
        drawn.map(drop)
    }

    /// Returns the terminal's size.
    ///
    /// # Errors
    /// Fails if the terminal cannot be queried.
    pub fn size(&self) -> io::Result<Size> {
        self.terminal.size()
    }

    /// Returns the next unreported panic message from another thread, if any.
    #[must_use]
    pub fn fault(&self) -> Option<String> {
        self.faults.try_recv().ok()
    }
}

impl Drop for FullScreen {
    fn drop(&mut self) {
        // During a panic the hook has already restored the terminal. Doing so again would move the cursor over the
        // panic message.
        if !thread::panicking() {
            restore();
            // Reinstate the default panic hook now that full-screen mode has ended.
            drop(panic::take_hook());
        }
    }
}

fn restore() {
    // Ignore errors, because a closed terminal does not need restoring.
    disable_raw_mode().ok();
    execute!(stdout(), DisableBracketedPaste, LeaveAlternateScreen, crossterm::cursor::Show).ok();
}

/// Reads terminal input on a thread until the receiver is dropped. The channel closes if the terminal does.
#[must_use]
pub fn keys() -> mpsc::Receiver<Input> {
    let (sender, receiver) = mpsc::channel(16);
    thread::spawn(move || {
        while !sender.is_closed() {
            let event = match event::poll(POLL) {
                Ok(false) => continue,
                Ok(true) => event::read(),
                Err(error) => Err(error),
            };
            let input = match event {
                Ok(Event::Key(key)) if key.kind != KeyEventKind::Release => Input::Key(key),
                Ok(Event::Paste(text)) => Input::Pasted(text),
                Ok(Event::Resize(..)) => Input::Resized,
                Ok(_) => continue,
                Err(_) => return,
            };
            if sender.blocking_send(input).is_err() {
                return;
            }
        }
    });
    receiver
}
