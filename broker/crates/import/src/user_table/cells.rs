//! What people and spreadsheets write into a cell.

use crate::translation::is_among;

const YES: &str = "true yes y x 1 t wahr ja";
const NO: &str = "false no n 0 f falsch nein";
/// Words for a user who is kept out, in a cell or in a heading.
pub(super) const BARRED: &str = "disabled inactive deactivated locked blocked banned revoked suspended expired \
    deleted";
/// Further values that are like no.
const REFUSALS: &str = "off non faux falso ✗ ❌ ☐ 0.0 deny denied нет";
/// Further values of a column that may say who is disabled.
const STATES: &str = "on enabled active unlocked oui vrai sí verdadero ✓ ✔ ✅ ☑ 1.0 -1 allow allowed да";
/// What a formula leaves when it fails, without `#` and the final `!` or `?`: in English, German, French, Spanish and Russian.
const ERRORS: &str = "N/A REF VALUE DIV/0 NAME NULL NUM SPILL CALC ERROR FIELD BLOCKED BUSY CONNECT UNKNOWN \
    GETTING_DATA NV BEZUG WERT ZAHL VALEUR NOM NOMBRE N/D VALOR Н/Д ССЫЛКА ЗНАЧ ИМЯ";
/// A spreadsheet runs a cell that begins with one of these as a formula.
const FORMULA_STARTS: [char; 4] = ['=', '+', '-', '@'];

pub(super) fn flag(text: &str) -> Option<bool> {
    let text = text.to_lowercase();
    is_among(&text, YES).then_some(true).or(is_among(&text, NO).then_some(false))
}

/// Whether a text is such as yes or no.
pub(super) fn is_state(text: &str) -> bool {
    let state = state_in(text);
    is_among(&state, YES) || is_among(&state, STATES) || is_refusal(text)
}

/// Whether a text is such as no or disabled.
pub(super) fn is_refusal(text: &str) -> bool {
    let state = state_in(text);
    [NO, BARRED, REFUSALS].into_iter().any(|words| is_among(&state, words))
}

/// A remark may follow a state, as in `no (stolen)`.
fn state_in(text: &str) -> String {
    [" (", " - "]
        .iter()
        .fold(text, |text, remark| text.split_once(remark).map_or(text, |(state, _)| state))
        .to_lowercase()
}

/// Whether a cell says nothing.
pub(super) fn is_blank(text: &str) -> bool {
    ["", "-", "n/a"].iter().any(|blank| text.eq_ignore_ascii_case(blank))
}

/// Whether a text is the error of a formula, such as `#N/A` or LibreOffice's `Err:502`, or the `####` of a narrow column.
pub(super) fn is_error(text: &str) -> bool {
    let is_named = |rest: &str| is_among(rest.trim_matches(['!', '?', '¡', '¿']), ERRORS);
    text.strip_prefix('#').is_some_and(is_named)
        || text.strip_prefix("Err:").is_some_and(|code| code.parse::<u16>().is_ok())
        || (text.starts_with("###") && text.bytes().all(|byte| byte == b'#'))
}

/// Whether a text is a number as a spreadsheet shows one with many digits, such as an IMEI.
pub(super) fn is_rounded(text: &str) -> bool {
    text.split_once("E+")
        .is_some_and(|(digits, power)| digits.replace(',', ".").parse::<f64>().is_ok() && power.parse::<u8>().is_ok())
}

/// A name as a field of CSV that no spreadsheet runs, whichever separator it assumes. Plain names get no quotes, which spares scripts.
pub(crate) fn cell_of(name: &str) -> String {
    let text = if is_formula(name) { format!("'{name}") } else { name.to_owned() };
    let is_plain = text.chars().all(|letter| letter.is_alphanumeric() || "-_.".contains(letter));
    if is_plain { text } else { format!("\"{}\"", text.replace('"', "\"\"")) }
}

/// The reverse of [`cell_of`], once the quotes are removed.
pub(crate) fn name_in(cell: &str) -> &str {
    cell.strip_prefix('\'').filter(|rest| is_formula(rest)).unwrap_or(cell)
}

/// Apostrophes in front count for nothing, so that a name which has some is read back with them.
fn is_formula(text: &str) -> bool {
    text.trim_start_matches(['\'', ' ']).starts_with(FORMULA_STARTS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_may_be_a_symbol_or_have_a_remark() {
        assert!(["❌", "0.0", "Deny", "no (stolen)", "yes - stolen"].into_iter().all(is_state));
        assert!(!["no signal", "cellar (north)"].into_iter().any(is_state));
    }
}
