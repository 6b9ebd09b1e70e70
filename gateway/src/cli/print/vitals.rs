//! A patient's samples: as a table of the four numbers that everybody knows, with every quantity, or for a spreadsheet.

use host::{plain, text::begin};
use protocol::vitals::KnownQuantity;

use crate::{
    console::{
        bed::{Number, Sign},
        when,
    },
    ward::event::{QuantityView, SampleView},
};

/// Columns before the notes.
const NUMBERS: usize = 19 + 4 * 6 + 2;

/// The four numbers of a part of a patient's samples, with what there is to say of them; the first part has the head.
pub(in crate::cli) fn vitals(samples: &[SampleView], is_first: bool) -> String {
    // Where the terminal ends the notes are cut.
    let room = plain::width().map_or(usize::MAX, |width| width.saturating_sub(NUMBERS));
    let row = |time: &str, numbers: [String; 4], notes: &str| {
        let numbers: String = numbers.iter().map(|number| format!("{number:>6}")).collect();
        format!("{time:<19}{numbers}  {}", begin(notes, room)).trim_end().to_owned() + "\n"
    };
    let head = is_first.then(|| row("TIME", Sign::ALL.map(|sign| format!("{} ", sign.label())), "NOTES"));
    let rows = samples.iter().map(|sample| {
        let of = |name: &str| sample.quantities.iter().find(|quantity| quantity.name == name);
        let numbers = Sign::ALL.map(|sign| Number::of(sign, of));
        let why =
            |(sign, number): (Sign, &Number)| Some(format!("{}: {}", sign.label(), number.why_not.as_ref()?));
        let simulated = sample.simulated.then(|| "SIMULATED".to_owned());
        let reckoned = sample.time_by_gateway.is_some().then(|| "time by the gateway".to_owned());
        let whys = Sign::ALL.into_iter().zip(&numbers).filter_map(why);
        let notes: Vec<String> =
            simulated.into_iter().chain(sample.origin.clone()).chain(reckoned).chain(whys).collect();
        row(&time(sample), numbers.each_ref().map(Number::short), &notes.join("; "))
    });
    head.into_iter().chain(rows).collect()
}

fn time(sample: &SampleView) -> String {
    sample.taken().map_or_else(|| "time uncertain".into(), when::exactly)
}

/// Rows for a spreadsheet: a column for each quantity that has a name, empty where there is no value; the first part has the head.
pub(crate) fn csv(samples: &[SampleView], is_first: bool) -> String {
    let mut text = String::new();
    if is_first {
        text += "time,device,number,simulated";
        for KnownQuantity { name, unit, .. } in KnownQuantity::ALL {
            // A unit that lists its values has commas.
            text += &if unit.starts_with('{') { format!(",{name}") } else { format!(",{name} ({unit})") };
        }
        // Last, so that the columns before it are where scripts know them.
        text += ",origin\n";
    }
    for sample in samples {
        let time = sample.taken().map(when::exactly).unwrap_or_default();
        let simulated = if sample.simulated { "yes" } else { "no" };
        text += &format!("{time},{},{},{simulated}", sample.device, sample.seq);
        for known in KnownQuantity::ALL {
            let quantity = sample.quantities.iter().find(|quantity| quantity.name == known.name);
            text.push(',');
            text += quantity.and_then(QuantityView::measured).map_or("", |measured| &measured.text);
        }
        text += &sample.origin.as_ref().map_or_else(|| ",\n".into(), |origin| format!(",\"{origin}\"\n"));
    }
    text
}

/// Every quantity of a part of a patient's samples, as rows below one head, which the first part brings; `number_width` is kept from part to part.
pub(in crate::cli) fn every_quantity(samples: &[SampleView], number_width: &mut Option<usize>) -> String {
    let mut text = String::new();
    let width = *number_width.get_or_insert_with(|| {
        let digits = samples.iter().map(|sample| sample.seq.to_string().len()).max().unwrap_or_default();
        let width = digits.max("NUMBER".len());
        text = format!("{:<19}  {:<width$}  VALUES [QUALITY, 0 to 100]\n", "TIME", "NUMBER");
        width
    });
    for sample in samples {
        let time = time(sample);
        let reckoned = if sample.time_by_gateway.is_some() { "  (time by the gateway)" } else { "" };
        text += &format!("{time:<19}  {:<width$}  {}{reckoned}\n", sample.seq, sample_line(sample, |_| true));
    }
    text
}

pub(super) fn with_quality(quantity: &QuantityView) -> String {
    let quality = quantity.measured().and_then(|measured| measured.quality);
    quantity.said() + &quality.map_or_else(String::new, |quality| format!(" [{quality}]"))
}

fn sample_line(sample: &SampleView, is_wanted: impl Fn(&&QuantityView) -> bool) -> String {
    let simulated = if sample.simulated { "SIMULATED " } else { "" };
    let values: Vec<String> = sample.quantities.iter().filter(is_wanted).map(with_quality).collect();
    let origin = sample.origin.as_ref().map_or_else(String::new, |origin| format!("{origin}: "));
    format!("{simulated}{origin}{}", values.join(", "))
}
