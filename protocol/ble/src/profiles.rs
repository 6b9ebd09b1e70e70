//! The layout of each characteristic, and the ways in which known devices deviate from it.

use protocol::home::Field;

use crate::{Flag, Measurement, Taken, from_other_unit, reader::Reader};

const UNKNOWN_USER: u8 = 0xff;
const FAILED_WEIGHT: u16 = 0xffff;
/// The beginnings of the names of Xiaomi's scales.
const XIAOMI: [&str; 4] = ["MI_SCALE", "MI SCALE", "MIBCS", "MIBFS"];
/// The bits of an oximeter's Measurement Status. Bits 10 to 15 mark demonstration, test, calibration, unavailable,
/// questionable and invalid data.
const MEASUREMENT_STATUS: [(u16, Flag); 3] =
    [(1 << 5, Flag::Ongoing), (1 << 6, Flag::Unsettled), (0xfc00, Flag::Questionable)];
const FROM_STORAGE: u16 = 1 << 9;
/// The bits of its Device and Sensor Status. Bits 3, 7 and 8 mark an inadequate, non-pulsatile or questionable signal.
const SENSOR_STATUS: [(u16, Flag); 4] = [
    (1 << 3 | 1 << 7 | 1 << 8, Flag::Questionable),
    (1 << 1 | 1 << 14, Flag::Malfunction),
    (1 << 5, Flag::LowPerfusion),
    (1 << 11 | 1 << 13 | 1 << 15, Flag::NoContact),
];

/// A byte's bits, the lowest first.
fn bits(byte: u8) -> [bool; 8] {
    std::array::from_fn(|bit| byte >> bit & 1 == 1)
}

impl Measurement {
    /// Devices send NaN or 0 for a missing value.
    fn set(&mut self, field: Field, number: f64, has_other_unit: bool) {
        if number > 0.0 {
            self.numbers.insert(field, if has_other_unit { from_other_unit(field, number) } else { number });
        }
    }

    fn flag(&mut self, status: u16, meanings: &[(u16, Flag)]) {
        self.flags.extend(meanings.iter().filter(|(mask, _)| status & mask != 0).map(|(_, flag)| *flag));
    }

    pub(crate) fn read_pressure(&mut self, reader: &mut Reader<'_>) -> Option<()> {
        // The Beurer BM85 sends pulse and status big-endian, and a user byte that its flags do not announce.
        let is_bm85 = reader.0.len() == 19 && matches!(reader.0, [0x56, .., 0, _, _, _, _]);
        let [is_kpa, has_time, has_pulse, has_user, has_status, ..] = bits(reader.u8()?);
        for field in [Field::Systolic, Field::Diastolic, Field::Mean] {
            self.set(field, reader.sfloat()?, is_kpa);
        }
        if has_time {
            self.taken = reader.time()?;
        }
        if has_pulse {
            let pulse = if is_bm85 { reader.u16()?.swap_bytes().into() } else { reader.sfloat()? };
            self.set(Field::Pulse, pulse, false);
        }
        if has_user || is_bm85 {
            self.user = Some(reader.u8()?).filter(|user| *user != UNKNOWN_USER);
        }
        let status = if has_status { reader.u16()? } else { 0 };
        self.flag(if is_bm85 { status.swap_bytes() } else { status }, &[(1 << 2, Flag::Irregular)]);
        Some(())
    }

    fn read_saturation(&mut self, reader: &mut Reader<'_>) -> Option<[bool; 8]> {
        let flags = bits(reader.u8()?);
        self.set(Field::Spo2, reader.sfloat()?, false);
        self.set(Field::Pulse, reader.sfloat()?, false);
        Some(flags)
    }

    fn read_status(
        &mut self,
        reader: &mut Reader<'_>,
        has_status: bool,
        has_sensor_status: bool,
    ) -> Option<()> {
        let status = if has_status { reader.u16()? } else { 0 };
        if status & FROM_STORAGE != 0 && !matches!(self.taken, Taken::At(_)) {
            self.taken = Taken::Unknown;
        }
        self.flag(status, &MEASUREMENT_STATUS);
        self.flag(if has_sensor_status { reader.u16()? } else { 0 }, &SENSOR_STATUS);
        Some(())
    }

    pub(crate) fn read_oximeter_spot(&mut self, reader: &mut Reader<'_>) -> Option<()> {
        let [has_time, has_status, has_sensor_status, _, is_clock_unset, ..] =
            self.read_saturation(reader)?;
        if has_time {
            let taken = reader.time()?;
            self.taken = if is_clock_unset { Taken::Unknown } else { taken };
        }
        self.read_status(reader, has_status, has_sensor_status)
    }

    pub(crate) fn read_oximeter(&mut self, reader: &mut Reader<'_>) -> Option<()> {
        let [has_fast, has_slow, has_status, has_sensor_status, ..] = self.read_saturation(reader)?;
        // Skip the same two values with faster and slower averaging.
        reader.0.split_off(..4 * (usize::from(has_fast) + usize::from(has_slow)))?;
        self.taken = Taken::Streaming;
        self.read_status(reader, has_status, has_sensor_status)
    }

    pub(crate) fn read_temperature(&mut self, reader: &mut Reader<'_>) -> Option<()> {
        let [is_fahrenheit, has_time, ..] = bits(reader.u8()?);
        self.set(Field::Temperature, reader.float()?, is_fahrenheit);
        if has_time {
            self.taken = reader.time()?;
        }
        Some(())
    }

    pub(crate) fn read_heart_rate(&mut self, reader: &mut Reader<'_>) -> Option<()> {
        let [is_wide, has_contact, detects_contact, ..] = bits(reader.u8()?);
        self.set(Field::Pulse, if is_wide { reader.u16()?.into() } else { reader.u8()?.into() }, false);
        self.flags.extend((detects_contact && !has_contact).then_some(Flag::NoContact));
        self.taken = Taken::Streaming;
        Some(())
    }

    pub(crate) fn read_weight(&mut self, reader: &mut Reader<'_>, name: &str) -> Option<()> {
        let [is_pounds, has_time, has_user, _, _, is_settled, ..] = bits(reader.u8()?);
        let steps = Some(reader.u16()?).filter(|steps| *steps != FAILED_WEIGHT).unwrap_or_default();
        self.set(Field::Weight, f64::from(steps) / if is_pounds { 100.0 } else { 200.0 }, is_pounds);
        if has_time {
            self.taken = reader.time()?;
        }
        if has_user {
            self.user = Some(reader.u8()?).filter(|user| *user != UNKNOWN_USER);
        }
        // These scales send while the person steps on and off, and use a reserved bit for the final weight.
        if XIAOMI.iter().any(|known| name.to_ascii_uppercase().starts_with(known)) {
            self.taken = Taken::Streaming;
            self.flags.extend((!is_settled).then_some(Flag::Unsettled));
        }
        Some(())
    }

    /// Reads the last whole frame. Only the first byte of each has bit 7 set, which rules out BerryMed's other format.
    pub(crate) fn read_berry(&mut self, bytes: &[u8]) -> Option<()> {
        const FRAME: usize = 5;
        const NO_PULSE: u8 = 255;
        const NO_SPO2: u8 = 127;
        let aligned = bytes.get(bytes.iter().take(FRAME).position(|byte| *byte >= 0x80)?..)?;
        let is_framed = aligned.iter().enumerate().all(|(at, byte)| (*byte >= 0x80) == (at % FRAME == 0));
        let [_, _, status, pulse, spo2] = *aligned.as_chunks::<FRAME>().0.last().filter(|_| is_framed)?;
        for (field, value, marker) in
            [(Field::Pulse, (status & 0x40) << 1 | pulse, NO_PULSE), (Field::Spo2, spo2, NO_SPO2)]
        {
            if value != marker {
                self.set(field, value.into(), false);
            }
        }
        self.flag(status.into(), &[(1 << 4, Flag::NoContact), (1 << 5, Flag::Unsettled)]);
        self.taken = Taken::Streaming;
        Some(())
    }
}
