//! Respiratory rate (breathing rate) from the modulation of the PPG or from chest impedance. Both methods cross-check
//! independent estimates before reporting a rate.

mod baseline;
mod beats;
mod estimators;
mod impedance;
mod modulation;
#[cfg(test)]
mod tests;

pub use impedance::ImpedanceRespiration;
pub use modulation::PulseRespiration;
