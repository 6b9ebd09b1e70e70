//! The result of a device's rhythm analysis. It travels as an ordinary quantity, so a gateway that does not know it still
//! stores it. Each sample carries the one most serious finding, or the reason why the ECG cannot be analysed.

use crate::{
    open_set::open_set,
    reading::Reason,
    vitals::{KnownQuantity, Quantity},
};

open_set! {
    /// The value of [`KnownQuantity::RHYTHM`]. The device has confirmed a finding before it reports it.
    Rhythm, "rhythm":
    /// The ECG was analysed, and shows none of the other findings.
    NO_FINDING = 0, "no finding";
    /// Irregular beat intervals for 30 s.
    ATRIAL_FIBRILLATION = 1, "atrial fibrillation";
    /// Extreme tachycardia: 17 beats at a rate above 140 /min, which is reported in [`KnownQuantity::RHYTHM_RATE`].
    TACHYCARDIA = 2, "extreme tachycardia";
    /// Extreme bradycardia: five beats at a rate below 40 /min, or two beat intervals over 3 s. The rate is reported in
    /// [`KnownQuantity::RHYTHM_RATE`].
    BRADYCARDIA = 3, "extreme bradycardia";
    /// No QRS complex for 4 s.
    PAUSE = 4, "pause";
    /// A previously clear optical pulse is no longer detected, although the ECG still shows beats.
    PULSE_LOST = 5, "pulse lost";
    /// Five ventricular beats at a rate above 100 /min, which is reported in [`KnownQuantity::RHYTHM_RATE`].
    VENTRICULAR_TACHYCARDIA = 6, "ventricular tachycardia";
    /// The pulse has been lost for 60 s, or for 25 s without normal beats.
    PULSELESS = 7, "pulseless";
    /// Ventricular tachycardia for 10 s, or without a pulse.
    SUSTAINED_VT = 8, "sustained ventricular tachycardia";
    /// No QRS complex for 7 s.
    ASYSTOLE = 9, "asystole";
    /// Ventricular fibrillation or flutter.
    VENTRICULAR_FIBRILLATION = 10, "ventricular fibrillation";
}

impl Rhythm {
    /// Extracts the rhythm from a sample's quantities. Returns `None` if the device has no rhythm analysis.
    #[must_use]
    pub fn of(quantities: &[Quantity]) -> Option<Result<Self, Reason>> {
        let quantity = quantities.iter().rfind(|quantity| quantity.code == KnownQuantity::RHYTHM.code)?;
        Some(quantity.reading.and_then(|measured| {
            let number = u8::try_from(measured.value.mantissa).ok().filter(|_| measured.value.exponent == 0);
            number.map(Self).ok_or(Reason::LOW_QUALITY)
        }))
    }

    /// This rhythm as a quantity.
    #[must_use]
    pub fn quantity(self) -> Quantity {
        KnownQuantity::RHYTHM.measured(self.0.into(), 0)
    }
}
