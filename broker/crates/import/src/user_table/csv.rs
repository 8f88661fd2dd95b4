//! The rows of CSV as spreadsheets save it and people edit it. Deliberately absent: the meaning of a column.

use std::io::Cursor;

use anyhow::{Result, ensure};
use csv::{Reader, ReaderBuilder, StringRecord};

use crate::limits::COLUMNS_MAX;

/// A last row that is added. The reader accepts a quote that is not closed, which then swallows it.
const END: &str = "\n\0";

/// A row that has some text.
#[derive(Debug, PartialEq)]
pub(crate) struct Row {
    /// The line on which it begins, from 1.
    pub line: usize,
    /// Without the spaces around each field, unless they are within quotes.
    pub fields: Vec<String>,
}

/// The rows of a text, one at a time. Fails if a quote is not closed, or if there are too many columns.
pub(crate) fn rows(text: &str, delimiter: u8) -> Result<impl Iterator<Item = Result<Row>> + use<>> {
    let text = without_padding_before_quotes(&with_line_feeds(text), delimiter.into()) + END;
    for (line, written) in (1..).zip(text.lines()) {
        check_width(line, written.bytes().filter(|byte| *byte == delimiter).count() + 1)?;
    }
    let mut reader =
        ReaderBuilder::new().delimiter(delimiter).has_headers(false).flexible(true).from_reader(Cursor::new(text));
    Ok(std::iter::from_fn(move || next_row(&mut reader, delimiter.into()).transpose()))
}

fn next_row(reader: &mut Reader<Cursor<String>>, delimiter: char) -> Result<Option<Row>> {
    let (mut record, mut start) = (StringRecord::new(), reader.position().byte() as usize);
    while reader.read_record(&mut record)? {
        let (text, end) = (reader.get_ref().get_ref(), reader.position().byte() as usize);
        let written = text[start..end].trim_start_matches('\n');
        let line = reader.position().line() as usize - written.matches('\n').count();
        ensure!(!written.ends_with(END), "line {line}: a quote is not closed");
        // With quotes, a row may have many lines.
        check_width(line, record.len())?;
        let fields = without_padding(&record, written, delimiter);
        if end < text.len() && fields.iter().any(|field| !field.is_empty()) {
            return Ok(Some(Row { line, fields }));
        }
        start = end;
    }
    Ok(None)
}

fn check_width(line: usize, columns: usize) -> Result<()> {
    ensure!(
        columns <= COLUMNS_MAX,
        "line {line}: {columns} columns are more than the limit of {COLUMNS_MAX}; remove the unused ones"
    );
    Ok(())
}

/// The text with one kind of line ends.
pub(super) fn with_line_feeds(text: &str) -> String {
    text.replace("\r\r\n", "\n").replace("\r\n", "\n").replace('\r', "\n")
}

fn is_padding(letter: char) -> bool {
    (letter.is_whitespace() || letter == '\u{feff}') && letter != '\n'
}

/// The reader would take a quote behind a space for text.
fn without_padding_before_quotes(text: &str, delimiter: char) -> String {
    // Every other part is outside quotes.
    let parts = text.split('"').enumerate().map(|(index, part)| {
        let trimmed = part.trim_end_matches(|letter| letter != delimiter && is_padding(letter));
        let begins_field = trimmed.ends_with([delimiter, '\n']) || (index == 0 && trimmed.is_empty());
        if index % 2 == 0 && begins_field { trimmed } else { part }
    });
    parts.flat_map(|part| ["\"", part]).skip(1).collect()
}

/// The fields of the row that was `written`, without the spaces that are outside their quotes.
fn without_padding(record: &StringRecord, mut written: &str, delimiter: char) -> Vec<String> {
    let trimmed = |field: &str| {
        let quoted = quoted_start(written);
        let after_quotes = written.get(quoted.map_or(0, |quoted| quoted.len() + 2)..).unwrap_or_default();
        written = after_quotes.split_once(delimiter).unwrap_or_default().1;
        let Some(quoted) = quoted else { return field.trim_matches(is_padding).to_owned() };
        let end = field.trim_end_matches(is_padding).len().max(quoted.len() - quoted.matches("\"\"").count());
        field.get(..end).unwrap_or(field).to_owned()
    };
    record.iter().map(trimmed).collect()
}

/// What stands between the quotes with which a text begins. A doubled quote does not end it.
fn quoted_start(text: &str) -> Option<&str> {
    let (inner, mut end) = (text.strip_prefix('"')?, 0);
    loop {
        end += inner[end..].find('"')?;
        if !inner[end + 1..].starts_with('"') {
            return Some(&inner[..end]);
        }
        end += 2;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(text: &str, delimiter: char) -> Result<Vec<Row>> {
        super::rows(text, delimiter.try_into()?)?.collect()
    }

    #[test]
    fn quotes_keep_what_is_between_them_and_rows_keep_their_lines() {
        let row =
            |line, fields: &[&str]| Row { line, fields: fields.iter().map(|field| (*field).to_owned()).collect() };
        let text = "a , \" b,\"\"c\"\"\" ,\r\n,,\r\n\"x\r\ny\",5\"\r\n\"\",z";
        assert_eq!(
            rows(text, ',').unwrap(),
            [row(1, &["a", " b,\"c\"", ""]), row(3, &["x\ny", "5\""]), row(5, &["", "z"])]
        );
        assert_eq!(rows("\u{feff}\"a\"\n\n\nb, \" c \"\n", ',').unwrap(), [row(1, &["a"]), row(4, &["b", " c "])]);
        assert_eq!(rows("\ta\t\tb", '\t').unwrap(), [row(1, &["", "a", "", "b"])]);
        assert_eq!(rows("a\n\"b\nc", ',').unwrap_err().to_string(), "line 2: a quote is not closed");
    }
}
