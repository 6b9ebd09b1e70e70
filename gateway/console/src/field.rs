//! A single-line text input with the usual editing keys.

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

/// A single-line text input.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Field {
    text: String,
    /// The cursor's byte offset, always on a character boundary.
    cursor: usize,
    limit: usize,
}

impl Field {
    /// An empty field for at most `limit` bytes.
    pub(crate) const fn new(limit: usize) -> Self {
        Self { text: String::new(), cursor: 0, limit }
    }

    /// A field with `text` in it.
    pub(crate) fn with(limit: usize, text: &str) -> Self {
        Self { text: text.to_owned(), cursor: text.len(), limit }
    }

    /// The entered text, without leading or trailing whitespace.
    pub(crate) fn text(&self) -> &str {
        self.text.trim()
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::new(self.limit);
    }

    /// The text before and after the cursor.
    pub(crate) fn around_cursor(&self) -> (&str, &str) {
        self.text.split_at_checked(self.cursor).unwrap_or((&self.text, ""))
    }

    /// Handles a key press. Returns false if the key is unsupported or the field is full.
    pub(crate) fn press(&mut self, key: KeyEvent) -> bool {
        let (before, after) = self.around_cursor();
        let left = before.chars().next_back().map_or(0, char::len_utf8);
        let right = after.chars().next().map_or(0, char::len_utf8);
        let is_control = key.modifiers.contains(KeyModifiers::CONTROL);
        match key.code {
            KeyCode::Char('u') if is_control => drop(self.text.drain(..std::mem::take(&mut self.cursor))),
            KeyCode::Char('w') if is_control => {
                let start = before.trim_end().rfind(' ').map_or(0, |blank| blank + 1);
                self.text.drain(start..self.cursor);
                self.cursor = start;
            }
            KeyCode::Char('a') if is_control => self.cursor = 0,
            KeyCode::Char('e') if is_control => self.cursor = self.text.len(),
            KeyCode::Home => self.cursor = 0,
            KeyCode::End => self.cursor = self.text.len(),
            KeyCode::Left => self.cursor -= left,
            KeyCode::Right => self.cursor += right,
            KeyCode::Backspace => {
                self.cursor -= left;
                self.text.drain(self.cursor..self.cursor + left);
            }
            KeyCode::Delete => drop(self.text.drain(self.cursor..self.cursor + right)),
            KeyCode::Char(character) if !is_control && !character.is_control() => {
                if self.text.len() + character.len_utf8() > self.limit {
                    return false;
                }
                self.text.insert(self.cursor, character);
                self.cursor += character.len_utf8();
            }
            _ => return false,
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn typed(field: &mut Field, text: &str) -> bool {
        text.chars().all(|c| field.press(KeyEvent::new(KeyCode::Char(c), KeyModifiers::NONE)))
    }

    fn pressed(field: &mut Field, codes: &[KeyCode]) {
        for code in codes {
            field.press(KeyEvent::new(*code, KeyModifiers::NONE));
        }
    }

    fn control(field: &mut Field, letter: char) {
        field.press(KeyEvent::new(KeyCode::Char(letter), KeyModifiers::CONTROL));
    }

    #[test]
    fn field_edits_whole_characters_within_its_byte_limit() {
        use KeyCode::{Backspace, Delete, End, Home, Left, Right};
        let mut field = Field::new(6);
        assert!(typed(&mut field, "äb漢"));
        assert!(!typed(&mut field, "x"), "the field already holds six bytes");
        pressed(&mut field, &[Left, Left, Backspace]);
        assert_eq!((field.text(), field.around_cursor()), ("b漢", ("", "b漢")));
        pressed(&mut field, &[Left, Right, Delete, Delete]);
        assert_eq!(field.text(), "b");
        pressed(&mut field, &[Home, Backspace, End, Right]);
        assert_eq!(field.around_cursor(), ("b", ""));
    }

    #[test]
    fn field_supports_readline_control_keys() {
        let mut field = Field::with(100, "one two three");
        control(&mut field, 'w');
        assert_eq!(field.text(), "one two");
        control(&mut field, 'a');
        typed(&mut field, ">");
        control(&mut field, 'e');
        typed(&mut field, "<");
        assert_eq!(field.text(), ">one two <");
        control(&mut field, 'u');
        assert_eq!(field.text(), "");
    }
}
