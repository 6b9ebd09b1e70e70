//! CLI login credentials, and hidden input of secrets.

use std::io::{self, IsTerminal, Write};

use crossterm::{
    event::{self, Event, KeyCode, KeyEvent, KeyEventKind, KeyModifiers},
    terminal::{disable_raw_mode, enable_raw_mode},
};
use gateway_model::{control::Login, exit};
use host::{exit::ExitError, file};
use zeroize::Zeroizing;

use super::CommonArgs;

impl CommonArgs {
    /// The caller's PIN or token, or `None` to act as the owner of the data directory.
    pub(super) fn login(&self) -> Result<Option<Login>, ExitError> {
        if let Some(login) = self.login.get() {
            return Ok(login.clone());
        }
        let login = match &self.who {
            Some(name) => {
                let pin = secret(&format!("PIN of {name}"))?;
                Some(Login::Pin { name: name.clone(), pin: pin.to_string() })
            }
            None => gateway_console::client::token_from_environment(),
        };
        Ok(self.login.get_or_init(|| login).clone())
    }
}

/// Reads a secret: from a hidden prompt on a terminal, or else from the next line of standard input.
pub(super) fn secret(what: &str) -> Result<Zeroizing<String>, ExitError> {
    let input = io::stdin();
    if input.is_terminal() {
        return prompt_hidden(&format!("{what}: "));
    }
    let why = match file::read_line(&mut input.lock()) {
        Ok(line) if !line.trim().is_empty() => return Ok(line.into()),
        Ok(_) => "the line is missing or empty".into(),
        Err(error) => format!("the input cannot be read: {error}"),
    };
    Err(exit::usage(format!("{what} is expected on standard input, and {why}")))
}

/// Prompts on the terminal without echoing the input.
pub(super) fn prompt_hidden(question: &str) -> Result<Zeroizing<String>, ExitError> {
    let failed =
        |error: io::Error| exit::failed(format!("cannot read hidden input from this terminal: {error}"));
    let mut out = io::stderr();
    // Disable echo before printing the prompt, so that even the first keystrokes are hidden.
    enable_raw_mode().map_err(failed)?;
    write!(out, "{question}").and_then(|()| out.flush()).ok();
    let typed = read_raw_line();
    disable_raw_mode().map_err(failed)?;
    writeln!(out).ok();
    typed.map_err(failed)?.ok_or_else(|| exit::failed("nothing was done"))
}

/// Reads one line in raw mode. Returns `None` if the user cancels.
fn read_raw_line() -> io::Result<Option<Zeroizing<String>>> {
    const MAX_BYTES: usize = 1_024;
    let mut line = Zeroizing::new(String::with_capacity(MAX_BYTES));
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
            KeyCode::Char(typed) if !with_control && line.len() + typed.len_utf8() <= MAX_BYTES => {
                line.push(typed);
            }
            _ => {}
        }
    }
}
