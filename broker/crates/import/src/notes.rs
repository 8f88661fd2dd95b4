//! What an import of files tells its user: each line that needs a look, and whether any is left out.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Result, ensure};
use mqtt_runtime::note;

use super::resources::escaped;
use crate::Imported;

/// The note on rules whose denials the original broker does not tell a publisher.
pub(crate) const DENIAL_IS_ACKNOWLEDGED: &str = "acknowledges and drops a denied message of MQTT 3.1.1, as before; delete disconnectOnDenial \
                                                 (disconnect_on_denial) to disconnect its publisher instead";

/// Notes about one line: a pattern may have one for each user.
const LINE_NOTES_MAX: usize = 10;

/// What needs a look in one file, by line.
#[derive(Default)]
pub(crate) struct Notes {
    pub by_line: BTreeMap<usize, Vec<String>>,
    /// The lines that do not come along, or not for every user.
    left_out: BTreeSet<usize>,
}

/// The notes about all files.
#[derive(Default)]
pub(crate) struct Report {
    notes: Vec<String>,
    left_out: usize,
}

impl Notes {
    pub(crate) fn add(&mut self, line: usize, what: impl Into<String>) {
        let (notes, what) = (self.by_line.entry(line).or_default(), what.into());
        match notes.len().cmp(&LINE_NOTES_MAX) {
            Ordering::Less => notes.push(what),
            Ordering::Equal => notes.push("the same holds for further users".to_owned()),
            Ordering::Greater => {}
        }
    }

    /// Adds a note about a setting. A line may have many settings, and each must be named.
    pub(crate) fn add_setting(&mut self, line: usize, what: String, is_left_out: bool) {
        self.left_out.extend(is_left_out.then_some(line));
        let notes = self.by_line.entry(line).or_default();
        if notes.last() != Some(&what) {
            notes.push(what);
        }
    }

    pub(crate) fn leave_out(&mut self, line: usize, what: String) {
        self.left_out.insert(line);
        self.add(line, what);
    }
}

impl Report {
    /// Adds a note that is about no line.
    pub(crate) fn add(&mut self, what: &str) {
        self.notes.push(escaped(what));
    }

    pub(crate) fn add_file(&mut self, file: &Path, notes: Notes) {
        self.add_places(notes, |line| match line {
            // A default or a variable has no line.
            0 => file.display().to_string(),
            line => format!("{}:{line}", file.display()),
        });
    }

    /// Adds notes whose numbers `place` names.
    pub(crate) fn add_places(&mut self, notes: Notes, place: impl Fn(usize) -> String) {
        self.left_out += notes.left_out.len();
        for (number, notes) in notes.by_line {
            notes.iter().for_each(|what| self.add(&format!("{}: {what}", place(number))));
        }
    }

    /// Writes the notes to standard error.
    pub(crate) fn tell(&self) {
        self.notes.iter().for_each(|note| note!("{note}"));
    }

    /// Writes how much was imported, such as `users: 3`, to standard error.
    pub(crate) fn sum_up(&self, imported: &str) {
        note!("{imported}, notes that need a look: {}", self.notes.len());
    }

    pub(crate) fn comments(&self) -> String {
        self.notes.iter().map(|note| format!("# {note}\n")).collect()
    }

    /// A text to print, with the notes above it.
    pub(crate) fn into_imported(self, text: &str, allows_partial: bool) -> Imported {
        Imported { text: Some(self.comments() + text), verdict: self.judge("the printed resources", allows_partial) }
    }

    /// Fails if anything is left out of these results.
    pub(crate) fn judge(&self, results: &str, allows_partial: bool) -> Result<()> {
        ensure!(
            self.left_out == 0 || allows_partial,
            "{results} lack {} of the lines; correct those as the notes say, or accept that with --allow-partial",
            self.left_out
        );
        Ok(())
    }
}
