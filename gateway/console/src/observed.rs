//! Parses bedside observations entered in the console or with `gateway observe`.

use std::str::FromStr;

use clap::Args;
use gateway_model::{
    news2::Consciousness,
    observation::{MAX_FLOW, Observation},
    request::Request,
};
use host::table::number;

/// Bedside observations as entered by staff.
#[derive(Debug, Args)]
pub struct ObservationArgs {
    /// Blood pressure, such as 120/80.
    #[arg(long, value_name = "SYS/DIA")]
    bp: Option<Pressure>,
    /// Consciousness: Alert, new Confusion, responds to Voice, to Pain, or Unresponsive.
    #[arg(long, value_name = "A|C|V|P|U")]
    acvpu: Option<Consciousness>,
    /// Supplemental oxygen: yes, no, or the flow in litres per minute, such as 2 or 1L.
    #[arg(long, value_name = "yes|no|L/min")]
    oxygen: Option<OnOxygen>,
    /// Body temperature in °C.
    #[arg(long, value_name = "°C")]
    temp: Option<Number>,
    /// Respiratory rate per minute.
    #[arg(long, alias = "rr", value_name = "N")]
    resp: Option<Number>,
    /// Oxygen saturation in percent, if no device measures it.
    #[arg(long, value_name = "%")]
    spo2: Option<Number>,
    /// Heart rate or pulse per minute, if no device measures it.
    #[arg(long, alias = "pulse", value_name = "N")]
    hr: Option<Number>,
}

/// A number written with a decimal point or a decimal comma.
#[derive(Debug, Clone, Copy)]
struct Number(f64);

impl FromStr for Number {
    type Err = &'static str;
    fn from_str(typed: &str) -> Result<Self, Self::Err> {
        decimal(typed.trim()).map(Self).ok_or("this is not a number")
    }
}

pub fn decimal(typed: &str) -> Option<f64> {
    number(typed).or_else(|| number(&typed.replacen(',', ".", 1)))
}

/// Systolic and, optionally, diastolic blood pressure.
#[derive(Debug, Clone, Copy)]
struct Pressure(f64, Option<f64>);

impl FromStr for Pressure {
    type Err = &'static str;
    fn from_str(typed: &str) -> Result<Self, Self::Err> {
        const FORM: &str = "enter the blood pressure as systolic/diastolic, such as 120/80";
        let (upper, lower) =
            typed.split_once('/').map_or((typed, None), |(upper, lower)| (upper, Some(lower)));
        let lower = lower.map(|lower| decimal(lower.trim()).ok_or(FORM)).transpose()?;
        Ok(Self(decimal(upper.trim()).ok_or(FORM)?, lower))
    }
}

/// Whether the patient is on supplemental oxygen.
#[derive(Debug, Clone, Copy)]
pub struct OnOxygen {
    pub is_given: bool,
    /// The flow in litres per minute, if it was entered.
    flow: Option<f64>,
}

impl FromStr for OnOxygen {
    type Err = &'static str;
    fn from_str(typed: &str) -> Result<Self, Self::Err> {
        let typed = typed.trim().to_lowercase();
        let litres = typed.trim_end_matches("/min").trim_end_matches("pm").trim_end_matches('l').trim();
        let (is_given, flow) = match typed.as_str() {
            "yes" | "y" | "true" | "on" | "oxygen" | "o2" | "ja" | "wahr" => (true, None),
            "no" | "n" | "false" | "off" | "air" | "ra" | "room air" | "nein" | "falsch" => (false, None),
            _ => {
                let litres = decimal(litres).ok_or("type yes or no, or the flow in L/min")?;
                // Released scripts pass 1 for yes, so it is a flow only with its unit.
                (
                    litres > 0.0,
                    Some(litres).filter(|litres| *litres > 0.0 && *litres <= MAX_FLOW && typed != "1"),
                )
            }
        };
        Ok(Self { is_given, flow })
    }
}

/// Parses the observations form: blood pressure, consciousness, oxygen, temperature, respiratory rate, SpO2 and pulse.
/// Empty fields are skipped.
///
/// # Errors
/// Returns a message that describes the invalid value.
pub(crate) fn typed(
    [bp, acvpu, oxygen, temp, resp, spo2, hr]: &[String; 7],
) -> Result<ObservationArgs, String> {
    fn of<T: FromStr<Err: ToString>>(text: &str) -> Result<Option<T>, String> {
        let text = Some(text.trim()).filter(|text| !text.is_empty());
        text.map(|text| text.parse().map_err(|error: T::Err| error.to_string())).transpose()
    }
    let typed = ObservationArgs {
        bp: of(bp)?,
        acvpu: of(acvpu)?,
        oxygen: of(oxygen)?,
        temp: of(temp)?,
        resp: of(resp)?,
        spo2: of(spo2)?,
        hr: of(hr)?,
    };
    typed.observation().signs().map_err(|why| why.to_string())?;
    Ok(typed)
}

impl ObservationArgs {
    /// The request that records these observations. It is the released one unless it needs a time or an oxygen flow.
    pub fn request(&self, patient: String, at_ms: Option<u64>) -> Request {
        match (self.observation(), at_ms, self.oxygen.and_then(|oxygen| oxygen.flow)) {
            (observation, None, None) => Request::Observe { patient, observation },
            (observation, at_ms, oxygen_flow) => {
                Request::RecordObservation { patient, observation, at_ms, oxygen_flow }
            }
        }
    }

    pub fn observation(&self) -> Observation {
        let number = |typed: Option<Number>| typed.map(|Number(number)| number);
        Observation {
            respiration: number(self.resp),
            spo2: number(self.spo2),
            oxygen: self.oxygen.map(|oxygen| oxygen.is_given),
            systolic: self.bp.map(|Pressure(upper, _)| upper),
            diastolic: self.bp.and_then(|Pressure(_, lower)| lower),
            pulse: number(self.hr),
            consciousness: self.acvpu,
            temperature: number(self.temp),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn observation_parsers_accept_common_formats() {
        for (typed, given) in
            [("yes", true), ("No", false), ("2", true), ("2 l/min", true), ("0", false), ("air", false)]
        {
            assert_eq!(typed.parse::<OnOxygen>().unwrap().is_given, given, "{typed}");
        }
        let Pressure(upper, lower) = "120 / 80".parse().unwrap();
        assert_eq!((upper, lower), (120.0, Some(80.0)));
        assert!("120/".parse::<Pressure>().is_err() && "high".parse::<Pressure>().is_err());
        assert_eq!("38,5".parse::<Number>().unwrap().0, 38.5);
    }
}
