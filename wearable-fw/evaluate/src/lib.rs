//! `wearable evaluate`: scores the firmware's signal processing against annotated recordings.
//!
//! The command plays each recording ([`record`]) through the real firmware code ([`play`]) and compares the output with
//! the reference data ([`score`], using EC57's rules for beats). It reports the metrics next to the project's goals and
//! the best open-source results ([`goals`]).
//!
//! The pipeline is [`record::find`] -> [`record::RecordEntry::read`] -> [`play::play`] -> [`report::Scores::of`] ->
//! [`report::figures`] -> [`table`] or [`json`]. [`export`] writes the detections for external scorers.

pub mod cli;
pub mod export;
pub mod file;
pub mod generated;
pub mod goals;
pub mod json;
pub mod play;
pub mod plot;
pub mod record;
pub mod report;
mod rhythm;
pub mod score;
pub mod signals;
pub mod speed;
pub mod svg;
pub mod table;
pub mod truth;

use std::{
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
};

use host::exit::{Exit, ExitError};

use self::{
    export::Export,
    file::{BadFile, Fault},
    goals::Set,
    play::Playback,
    plot::{BeatCounts, Span},
    record::{Collection, Record, RecordEntry},
    report::{Scored, Scores},
    rhythm::Rhythms,
    table::Colours,
};

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::generated as made;

/// Selects the recordings to evaluate and the output to produce.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// The directory of recordings. If `None`, only the shipped excerpts are played.
    pub recordings: Option<PathBuf>,
    /// The sets of metrics to evaluate; empty means all.
    pub sets: Vec<Set>,
    /// Restricts the evaluation to the record with this name.
    pub record: Option<String>,
    /// Whether to print JSON instead of the table.
    pub json: bool,
    /// Whether to list each record's results.
    pub each: bool,
    /// Whether a missed goal is a failure.
    pub check: bool,
    /// The output path and time span of a plot of the selected record.
    pub plot: Option<(PathBuf, Span)>,
    /// The directory to export detections to as CSV.
    pub detections: Option<PathBuf>,
    /// Whether the table may be coloured.
    pub colours: bool,
}

/// The results accumulated from the records played so far.
#[derive(Default)]
struct Evaluation {
    scored: Vec<Scored>,
    refused: Vec<BadFile>,
    export: Option<Export>,
    /// A summary line for the plot, if one was written.
    drawn: Option<String>,
}

/// Runs the evaluation, writing results to `out` and warnings to `complaints`.
///
/// # Errors
/// [`ExitError`] if a directory cannot be read or written, the record selection is invalid, or an output is closed.
pub fn run(options: &Options, out: &mut impl Write, complaints: &mut impl Write) -> Result<Exit, ExitError> {
    let root = options.recordings.as_deref();
    let shipped = generated::shipped()
        .map_err(|error| ExitError::new(Exit::Failed, format!("cannot load a shipped recording: {error}")))?;
    let export =
        options.detections.as_deref().map(|folder| Export::to(folder).map_err(|e| failed(folder, &e)));
    let mut evaluation = Evaluation { export: export.transpose()?, ..Evaluation::default() };
    for record in shipped.iter().filter(|record| options.wants(&record.name)) {
        evaluation.add(record, options)?;
    }
    let rhythms = Rhythms::evaluate(options, &mut evaluation.refused);
    if let Some(root) = root {
        if !evaluation.add_folder(root, options)? && !rhythms.is_listed {
            let folder = root.display();
            writeln!(
                complaints,
                "!!! NO RECORDING OF A KNOWN KIND in {folder}; for the expected subdirectories, run: wearable evaluate --help"
            )
            .map_err(|error| closed(&error))?;
        }
    } else {
        writeln!(complaints, "{ONLY_SHIPPED}").map_err(|error| closed(&error))?;
    }
    if let Some(wanted) = &options.record
        && evaluation.scored.is_empty()
        && rhythms.is_empty()
        && evaluation.refused.is_empty()
    {
        return Err(ExitError::new(
            Exit::Usage,
            format!("there is no record {wanted:?}; to list the available records, use --records"),
        ));
    }
    let Evaluation { scored, refused, export, drawn } = evaluation;
    if let Some((export, folder)) = export.zip(options.detections.as_deref()) {
        export.finish().map_err(|error| failed(folder, &error))?;
    }
    let wants_speed =
        options.record.is_none() && (options.sets.is_empty() || options.sets.contains(&Set::Cost));
    let speed = wants_speed.then(|| speed::measure(&shipped).ok().flatten()).flatten();
    let mut figures = report::figures(&scored, speed, &options.sets);
    figures.extend(rhythms.figures());
    for bad in &refused {
        writeln!(complaints, "refused: {bad}").map_err(|error| closed(&error))?;
    }
    let shown = if options.json {
        let mut document = json::document(root, &figures, &scored, &refused, speed);
        rhythms.add_to(&mut document);
        serde_json::to_string_pretty(&document)
            .map_err(io::Error::other)
            .and_then(|text| writeln!(out, "{text}"))
    } else {
        show(out, &figures, &scored, &rhythms, options).and_then(|()| match &drawn {
            Some(drawn) => writeln!(out, "{drawn}"),
            None => Ok(()),
        })
    };
    shown.map_err(|error| closed(&error))?;
    let missed = figures.iter().any(|figure| figure.is_met() == Some(false));
    // `--check` must fail if there were no recordings to test the goals against.
    let only_shipped = scored.iter().all(|scored| scored.collection == Collection::Shipped);
    let unchecked =
        root.is_some() && !rhythms.has_recordings() && (only_shipped || options.sets.contains(&Set::Rhythm));
    if options.check && unchecked {
        let kind = if only_shipped { "" } else { "rhythm " };
        writeln!(
            complaints,
            "--check failed: no {kind}recording from the --recordings directory was evaluated"
        )
        .map_err(|error| closed(&error))?;
    }
    Ok(match (refused.is_empty(), options.check && (missed || unchecked)) {
        (_, true) => Exit::Failed,
        (false, false) => Exit::InPart,
        (true, false) => Exit::Done,
    })
}

const ONLY_SHIPPED: &str = "\
!!! ONLY THE SHIPPED EXCERPTS ARE EVALUATED. Most metrics below need annotated recordings:
!!! give their directory with --recordings or VITALWARD_RECORDINGS.";

fn show(
    out: &mut impl Write,
    figures: &[report::Figure],
    scored: &[Scored],
    rhythms: &Rhythms,
    options: &Options,
) -> io::Result<()> {
    let colours = Colours(options.colours);
    if options.record.is_none() {
        table::write(out, figures, colours)?;
        rhythms.write_failing(out)?;
    }
    if options.each || options.record.is_some() {
        table::write_records(out, scored, colours)?;
        rhythms.write_records(out)?;
    }
    Ok(())
}

fn failed(path: &Path, error: &io::Error) -> ExitError {
    ExitError::new(Exit::Failed, format!("{}: {error}", path.display()))
}

fn closed(error: &io::Error) -> ExitError {
    ExitError::new(Exit::Failed, format!("cannot write the result: {error}"))
}

impl Options {
    /// Whether a record is selected. `--record` matches its name with or without the directory.
    fn wants(&self, name: &str) -> bool {
        self.record.as_deref().is_none_or(|wanted| {
            name == wanted || name.split_once('/').is_some_and(|(_, stem)| stem == wanted)
        })
    }

    fn wants_set(&self, sets: &[Set]) -> bool {
        self.sets.is_empty() || sets.iter().any(|set| self.sets.contains(set))
    }
}

/// Returns the sets of metrics that a collection of recordings contributes to.
const fn sets_of(collection: Collection) -> &'static [Set] {
    match collection {
        Collection::Shipped => &[Set::Ecg, Set::Pulse],
        Collection::Ecg | Collection::EcgMinute => &[Set::Ecg],
        Collection::Noise => &[Set::Noise],
        Collection::Camera => &[Set::Pulse, Set::Respiration],
        Collection::Desaturation => &[Set::Desaturation],
        Collection::Clips => &[Set::Spo2],
        Collection::Running => &[Set::Running],
        Collection::Breathing => &[Set::Respiration],
        Collection::Alarm => &[Set::Alarm],
    }
}

impl Evaluation {
    /// Evaluates every record under `root`, noting invalid ones and continuing. Returns whether any record was found.
    fn add_folder(&mut self, root: &Path, options: &Options) -> Result<bool, ExitError> {
        let (found, bad) =
            record::find(root).map_err(|bad| ExitError::new(Exit::Usage, format!("--recordings {bad}")))?;
        let any = !found.is_empty() || !bad.is_empty();
        self.refused.extend(bad);
        for found in found {
            self.add_found(&found, options)?;
        }
        Ok(any)
    }

    fn add_found(&mut self, found: &RecordEntry, options: &Options) -> Result<(), ExitError> {
        let fallen = format!("{}.spo2", found.name);
        let direct = options.wants_set(sets_of(found.collection)) && options.wants(&found.name);
        let derived = found.collection == Collection::Camera
            && options.wants_set(sets_of(Collection::Desaturation))
            && options.wants(&fallen);
        if !direct && !derived {
            return Ok(());
        }
        match found.read() {
            Err(bad) => self.refused.push(bad),
            Ok(record) => {
                if direct {
                    self.add(&record, options)?;
                }
                if derived && let Some(record) = generated::desaturation(&record) {
                    self.add(&record, options)?;
                }
            }
        }
        Ok(())
    }

    fn add(&mut self, record: &Record, options: &Options) -> Result<(), ExitError> {
        let played = match play::play(record) {
            Ok(played) => played,
            Err(unsupported) => {
                self.refused.push(Fault::Header(unsupported.to_string()).of(Path::new(&record.name)));
                return Ok(());
            }
        };
        if let Some(export) = &mut self.export {
            export.add(record, &played).map_err(|error| failed(Path::new(&record.name), &error))?;
        }
        if let Some((path, span)) = &options.plot {
            self.draw(record, &played, path, *span)?;
        }
        let (name, collection) = (record.name.clone(), record.collection);
        self.scored.push(Scored { name, collection, scores: Scores::of(record, &played) });
        Ok(())
    }

    /// Writes a record's plot. Fails if a second record matches, since it would overwrite the first plot.
    fn draw(&mut self, record: &Record, played: &Playback, path: &Path, span: Span) -> Result<(), ExitError> {
        if self.drawn.is_some() {
            let several =
                format!("more than one record matches, including {}; use --record FOLDER/NAME", record.name);
            return Err(ExitError::new(Exit::Usage, several));
        }
        if span.from >= played.seconds {
            let end = played.seconds;
            return Err(ExitError::new(
                Exit::Usage,
                format!("{} ends at {end:.1} s, before --from; choose an earlier start time", record.name),
            ));
        }
        let seconds = span.seconds.min(played.seconds - span.from);
        let (picture, marks) = plot::draw(record, played, Span { seconds, ..span });
        fs::write(path, picture).map_err(|error| failed(path, &error))?;
        let BeatCounts { found, missed, invented } = marks;
        let beats = match (&record.signals.ecg, &record.truth.beats) {
            (Some(_), Some(_)) => format!(": {found} beats found, {missed} missed, {invented} false"),
            (Some(_), None) => format!(": {found} beats"),
            (None, _) => String::new(),
        };
        let (from, to) = (span.from, span.from + seconds);
        self.drawn = Some(format!("\n{}: {}, {from} s to {to:.1} s{beats}", path.display(), record.name));
        Ok(())
    }
}
