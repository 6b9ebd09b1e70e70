//! Who asks with a verb, and what they type without it being seen.

use std::io::{self, IsTerminal, Write};

use crossterm::{
    event::{self, Event, KeyCode, KeyEvent, KeyEventKind, KeyModifiers},
    terminal::{disable_raw_mode, enable_raw_mode},
};
use gateway_model::{control::Login, exit};
use host::{exit::Stop, file};
use zeroize::Zeroizing;

use super::Common;

/// Holds the token of a program that asks.
const TOKEN: &str = "VITALWARD_TOKEN";

impl Common {
    /// How who asks shows who they are; `None`: as the owner of the data folder.
    pub(super) fn login(&self) -> Result<Option<Login>, Stop> {
        if let Some(login) = self.login.get() {
            return Ok(login.clone());
        }
        let login = match &self.who {
            Some(name) => {
                let pin = secret(&format!("PIN of {name}"))?;
                Some(Login::Pin { name: name.clone(), pin: pin.to_string() })
            }
            None => {
                let token = std::env::var(TOKEN).ok().filter(|token| !token.trim().is_empty());
                token.map(|token| Login::Token { token })
            }
        };
        Ok(self.login.get_or_init(|| login).clone())
    }
}

/// What somebody types unseen, or the next line of standard input.
pub(super) fn secret(what: &str) -> Result<Zeroizing<String>, Stop> {
    let input = io::stdin();
    if input.is_terminal() {
        return unseen(&format!("{what}: "));
    }
    let why = match file::read_line(&mut input.lock()) {
        Ok(line) if !line.trim().is_empty() => return Ok(line.into()),
        Ok(_) => "there is no line for it".into(),
        Err(error) => format!("it cannot be read: {error}"),
    };
    Err(exit::usage(format!("{what} is expected on standard input, and {why}")))
}

/// Asks on the terminal; what is typed does not show.
pub(super) fn unseen(question: &str) -> Result<Zeroizing<String>, Stop> {
    let failed = |error: io::Error| exit::failed(format!("nothing can be typed unseen here: {error}"));
    let mut out = io::stderr();
    // First: what is typed the moment the question stands there must not show either.
    enable_raw_mode().map_err(failed)?;
    write!(out, "{question}").and_then(|()| out.flush()).ok();
    let typed = typed();
    disable_raw_mode().map_err(failed)?;
    writeln!(out).ok();
    typed.map_err(failed)?.ok_or_else(|| exit::failed("nothing was done"))
}

/// A line of keys; `None` if somebody gave it up.
fn typed() -> io::Result<Option<Zeroizing<String>>> {
    const MOST: usize = 1_024;
    let mut line = Zeroizing::new(String::with_capacity(MOST));
    loop {
        let Event::Key(KeyEvent { code, modifiers, kind, .. }) = event::read()? else { continue };
        let with_control = modifiers.contains(KeyModifiers::CONTROL);
        match code {
            _ if kind == KeyEventKind::Release => {}
            KeyCode::Enter => return Ok(Some(line)),
            KeyCode::Char('j') if with_control => return Ok(Some(line)),
            KeyCode::Char('c' | 'd') if with_control => return Ok(None),
            KeyCode::Esc => return Ok(None),
            KeyCode::Backspace => drop(line.pop()),
            KeyCode::Char(typed) if !with_control && line.len() + typed.len_utf8() <= MOST => {
                line.push(typed);
            }
            _ => {}
        }
    }
}
