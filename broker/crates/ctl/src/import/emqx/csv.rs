//! Splits CSV as RFC 4180 describes it and as spreadsheets save it. Deliberately absent: the meaning of a column.

use anyhow::{Result, bail};

/// A row that has some text.
#[derive(Debug, PartialEq)]
pub(super) struct Row {
    /// The line on which it begins, from 1.
    pub line: usize,
    /// Without the spaces around each field, unless they are within quotes.
    pub fields: Vec<String>,
}

pub(super) fn rows(text: &str, delimiter: char) -> Result<Vec<Row>> {
    let text = text.replace("\r\r\n", "\n").replace("\r\n", "\n").replace('\r', "\n");
    let is_padding =
        |letter: char| (letter.is_whitespace() || letter == '\u{feff}') && letter != delimiter && letter != '\n';
    let (mut rows, mut rest, mut line) = (Vec::new(), text.as_str(), 1);
    while !rest.is_empty() {
        let mut row = Row { line, fields: Vec::new() };
        loop {
            let mut field = String::new();
            rest = rest.trim_start_matches(is_padding);
            // Two quotes within a quoted field end one part and begin the next.
            while let Some(quoted) = rest.strip_prefix('"') {
                let Some((part, after)) = quoted.split_once('"') else { bail!("line {line}: a quote is not closed") };
                line += part.matches('\n').count();
                field.push_str(part);
                field.extend(after.starts_with('"').then_some('"'));
                rest = after;
            }
            let (plain, after) = rest.split_at(rest.find([delimiter, '\n']).unwrap_or(rest.len()));
            field.push_str(plain.trim_end_matches(is_padding));
            row.fields.push(field);
            rest = after.strip_prefix([delimiter, '\n']).unwrap_or(after);
            if !after.starts_with(delimiter) {
                break;
            }
        }
        line += 1;
        if row.fields.iter().any(|field| !field.is_empty()) {
            rows.push(row);
        }
    }
    Ok(rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_keep_what_is_between_them_and_rows_keep_their_lines() {
        let row =
            |line, fields: &[&str]| Row { line, fields: fields.iter().map(|field| (*field).to_owned()).collect() };
        let text = "a , \" b,\"\"c\"\"\" ,\r\n,,\r\n\"x\r\ny\",5\"\r\n\"\",z";
        assert_eq!(
            rows(text, ',').unwrap(),
            [row(1, &["a", " b,\"c\"", ""]), row(3, &["x\ny", "5\""]), row(5, &["", "z"])]
        );
        assert_eq!(rows("\ta\t\tb", '\t').unwrap(), [row(1, &["", "a", "", "b"])]);
        assert_eq!(rows("a\n\"b\nc", ',').unwrap_err().to_string(), "line 2: a quote is not closed");
    }
}
