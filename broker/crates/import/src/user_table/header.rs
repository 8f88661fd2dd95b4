//! The columns of a table of users, and the line that names them.

use std::cmp::Reverse;

use anyhow::{Result, bail};

use super::csv::with_line_feeds;
use crate::limits::COLUMNS_MAX;

const DELIMITERS: [char; 4] = [',', ';', '\t', '|'];
/// A spreadsheet may have a title above the header.
const TITLE_LINES_MAX: usize = 30;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Column {
    Name,
    Password,
    PasswordHash,
    Salt,
    IsSuperuser,
    Namespace,
    Roles,
    ClientId,
    Disabled,
    Certificate,
    Description,
}

/// Of several headings of one column, the first counts: a sheet with `username` may have a person's name under `name`.
const HEADINGS: [(&str, Column); 16] = [
    ("username", Column::Name),
    ("userid", Column::Name),
    ("user", Column::Name),
    ("login", Column::Name),
    ("name", Column::Name),
    ("password", Column::Password),
    ("passwordhash", Column::PasswordHash),
    ("salt", Column::Salt),
    ("issuperuser", Column::IsSuperuser),
    ("namespace", Column::Namespace),
    ("roles", Column::Roles),
    ("role", Column::Roles),
    ("clientid", Column::ClientId),
    ("disabled", Column::Disabled),
    ("certificate", Column::Certificate),
    ("description", Column::Description),
];

/// The headings of a table, and where its known columns are.
pub(super) struct Header {
    /// As they are written.
    pub headings: Vec<String>,
    known: Vec<(Column, usize)>,
}

impl Header {
    pub(super) fn new(headings: Vec<String>) -> Header {
        let (plain, mut known) = (Vec::from_iter(headings.iter().map(|heading| plain(heading))), Vec::new());
        for (heading, column) in HEADINGS {
            if known.iter().all(|(found, _)| *found != column) {
                known.extend(plain.iter().position(|one| one == heading).map(|index| (column, index)));
            }
        }
        Header { headings, known }
    }

    pub(super) fn position(&self, column: Column) -> Option<usize> {
        self.known.iter().find(|(found, _)| *found == column).map(|(_, index)| *index)
    }

    pub(super) fn is_known(&self, index: usize) -> bool {
        self.known.iter().any(|(_, known)| *known == index)
    }

    /// The heading of a known column that another column has too.
    pub(super) fn repeated(&self) -> Option<&str> {
        let is_repeated =
            |heading: &&String| self.headings.iter().filter(|other| plain(other) == plain(heading)).count() > 1;
        self.known.iter().map(|(_, index)| &self.headings[*index]).find(is_repeated).map(String::as_str)
    }

    /// Whether its hashes are EMQX's, which do not say how they were made.
    pub(super) fn is_of_emqx(&self) -> bool {
        self.position(Column::Salt).is_some() || self.headings.iter().any(|heading| plain(heading) == "userid")
    }

    /// How much it looks like a header. A title such as `User:,jdoe` has fewer known columns, or a colon.
    fn rank(&self) -> Option<(usize, bool)> {
        self.position(Column::Name).map(|name| (self.known.len(), !self.headings[name].contains(':')))
    }
}

/// The line of the header in CSV, from 1, and its delimiter. Fails if a title cannot be told from it.
pub(super) fn find(text: &str) -> Result<Option<(usize, char)>> {
    let text = with_line_feeds(text);
    let (mut best, mut rival, mut follows_gap, mut searched) = (None::<Candidate<'_>>, None, false, 0);
    for (line, written) in (1..).zip(text.lines()) {
        let is_gap =
            written.chars().all(|letter| letter.is_whitespace() || letter == '"' || DELIMITERS.contains(&letter));
        if !is_gap && let Some(found) = Candidate::of(line, written) {
            match &best {
                Some(best) if found.rank < best.rank || found.written == best.written => {}
                // Without an empty line between them, the later one is a user with a name such as `user`.
                Some(best) if found.rank == best.rank => rival = rival.or(follows_gap.then_some(line)),
                _ => (best, rival) = (Some(found), None),
            }
        }
        (follows_gap, searched) = (is_gap, searched + usize::from(!is_gap));
        if searched > TITLE_LINES_MAX {
            break;
        }
    }
    if let Some((best, rival)) = best.as_ref().zip(rival) {
        bail!("lines {} and {rival} both look like the header; remove the title, or the empty line", best.line);
    }
    Ok(best.map(|best| (best.line, best.delimiter)))
}

struct Candidate<'t> {
    line: usize,
    written: &'t str,
    delimiter: char,
    rank: (usize, bool),
}

impl Candidate<'_> {
    fn of(line: usize, written: &str) -> Option<Candidate<'_>> {
        // The comment of a password file is no header, but a first column `#` may number the rows.
        if written.strip_prefix('#').is_some_and(|rest| !rest.starts_with(DELIMITERS)) {
            return None;
        }
        let with = |delimiter: char| {
            let header = Header::new(written.split(delimiter).take(COLUMNS_MAX).map(str::to_owned).collect());
            Some((header.rank()?, header.headings.len(), delimiter))
        };
        let (rank, _, delimiter) =
            DELIMITERS.into_iter().filter_map(with).min_by_key(|(rank, width, _)| Reverse((*rank, *width)))?;
        Some(Candidate { line, written, delimiter, rank })
    }
}

/// `Client ID` is `client_id`.
pub(super) fn plain(heading: &str) -> String {
    heading.chars().filter(|letter| letter.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}
