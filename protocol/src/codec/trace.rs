//! Locates the error in a malformed message by decoding it again field by field, to help client developers. Only the
//! gateway uses this, so it is not linked into device firmware.

use core::slice;

use postcard::{Deserializer as Values, Result, de_flavors::Slice};
use serde::de::{DeserializeOwned, DeserializeSeed, Deserializer, SeqAccess, Visitor};

/// Returns the innermost field of `T` that fails to decode, and its byte offset.
pub(super) fn trace<T: DeserializeOwned>(bytes: &[u8]) -> (&'static str, usize) {
    let mut trace = Trace { rest: bytes, field: "body", left: bytes.len() };
    if T::deserialize(&mut trace).is_ok() {
        return ("bytes after the last field", bytes.len() - trace.rest.len());
    }
    (trace.field, bytes.len() - trace.left)
}

struct Trace<'de> {
    rest: &'de [u8],
    field: &'static str,
    /// The number of unread bytes at the start of the current field.
    left: usize,
}

impl<'de> Trace<'de> {
    /// Decodes a value without tracing its inner fields.
    fn whole<T>(&mut self, read: impl FnOnce(&mut Values<'de, Slice<'de>>) -> Result<T>) -> Result<T> {
        let mut values = Values::from_bytes(self.rest);
        let value = read(&mut values)?;
        self.rest = values.finalize()?;
        Ok(value)
    }

    fn items(&mut self, names: &'static [&'static str], count: usize) -> Items<'_, 'de> {
        Items { trace: self, names: names.iter(), count }
    }
}

macro_rules! whole {
    ($($method:ident($($name:ident: $kind:ty),*))+) => {
        $(fn $method<V: Visitor<'de>>(self, $($name: $kind,)* visitor: V) -> Result<V::Value> {
            self.whole(|values| values.$method($($name,)* visitor))
        })+
    };
}

impl<'de> Deserializer<'de> for &mut Trace<'de> {
    type Error = postcard::Error;

    whole! {
        deserialize_any() deserialize_ignored_any() deserialize_identifier()
        deserialize_bool() deserialize_char() deserialize_unit() deserialize_unit_struct(name: &'static str)
        deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64() deserialize_f32() deserialize_f64()
        deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64()
        deserialize_str() deserialize_string() deserialize_bytes() deserialize_byte_buf() deserialize_map()
        deserialize_enum(name: &'static str, variants: &'static [&'static str])
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.rest.split_first() {
            Some((1, rest)) => {
                self.rest = rest;
                visitor.visit_some(self)
            }
            _ => self.whole(|values| values.deserialize_option(visitor)),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let count = self.whole(|values| serde::Deserialize::deserialize(values))?;
        visitor.visit_seq(self.items(&[], count))
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, count: usize, visitor: V) -> Result<V::Value> {
        visitor.visit_seq(self.items(&[], count))
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        count: usize,
        visitor: V,
    ) -> Result<V::Value> {
        visitor.visit_seq(self.items(&[], count))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        visitor.visit_seq(self.items(names, names.len()))
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

/// Iterates over the fields of a struct or the elements of a sequence or tuple.
struct Items<'t, 'de> {
    trace: &'t mut Trace<'de>,
    names: slice::Iter<'static, &'static str>,
    count: usize,
}

impl<'de> SeqAccess<'de> for Items<'_, 'de> {
    type Error = postcard::Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        let Some(count) = self.count.checked_sub(1) else { return Ok(None) };
        self.count = count;
        if let Some(name) = self.names.next() {
            (self.trace.field, self.trace.left) = (name, self.trace.rest.len());
        }
        seed.deserialize(&mut *self.trace).map(Some)
    }
}
