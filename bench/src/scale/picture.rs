//! One picture of all growth: a row for each thing, and in it a small chart for each column of its table.

use std::fmt::Write as _;

use super::LEGEND;
use super::growth::{Growth, rounded};
use crate::plot::{self, OUR_COLOUR};

const WIDTH: f64 = 1200.0;
const TOP: f64 = 76.0;
const GAP: f64 = 10.0;
const ROW_HEIGHT: f64 = 180.0;
/// From the top of a chart to its highest value, and to zero.
const HIGHEST: f64 = 44.0;
const ZERO: f64 = 116.0;

/// Draws them as SVG.
pub fn picture(growths: &[Growth]) -> String {
    let top = |row: usize| TOP + row as f64 * ROW_HEIGHT;
    let title = "How each thing grows: its size to the right, tenfold with each step; values from zero";
    let mut out = plot::begin(WIDTH, top(growths.len()), title);
    let _ = writeln!(out, r#"<text x="{GAP}" y="44">{LEGEND}</text>"#);
    for (row, growth) in growths.iter().enumerate() {
        let _ = writeln!(out, r#"<text x="{GAP}" y="{}" font-weight="bold">{}</text>"#, top(row), growth.what);
        let width = ((WIDTH - GAP) / growth.columns.len() as f64).floor();
        for (column, (heading, values)) in growth.columns.iter().enumerate() {
            let (x, y) = (GAP + column as f64 * width, top(row) + GAP);
            let chart = chart(heading, &growth.sizes, values, width - GAP);
            let _ = writeln!(out, r#"<g transform="translate({x} {y})" text-anchor="middle">{chart}</g>"#);
        }
    }
    out + "</svg>\n"
}

fn chart(heading: &str, sizes: &[usize], values: &[f64], width: f64) -> String {
    let text = |x: f64, y: f64, text: &str| format!(r#"<text x="{x:.1}" y="{y:.1}">{text}</text>"#);
    let most = values.iter().copied().fold(f64::MIN_POSITIVE, f64::max);
    let mut out = format!(r#"<rect width="{width}" height="{ZERO}" fill="whitesmoke"/>"#);
    out += &text(width / 2.0, 16.0, heading);
    let mut points = String::new();
    for (step, (size, value)) in sizes.iter().zip(values).enumerate() {
        let x = width * (step as f64 + 0.5) / sizes.len() as f64;
        let y = ZERO - value / most * (ZERO - HIGHEST);
        let _ = write!(points, "{x:.1},{y:.1} ");
        let _ = write!(out, r#"<circle cx="{x:.1}" cy="{y:.1}" r="3" fill="{OUR_COLOUR}"/>"#);
        out += &text(x, y - 8.0, &rounded(*value));
        out += &text(x, ZERO + 16.0, &size.to_string());
    }
    format!(r#"{out}<polyline points="{points}" fill="none" stroke="{OUR_COLOUR}"/>"#)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_column_has_a_chart_even_if_it_is_all_zeros() {
        let columns = vec![("bytes", vec![1.5, 300.0]), ("waits", vec![0.0, 0.0])];
        let svg = picture(&[Growth { what: "things", sizes: vec![10, 100], columns }]);
        assert_eq!((svg.matches("<polyline").count(), svg.matches("<circle").count()), (2, 4));
        assert!(svg.contains(">1.50<") && svg.contains(">300<") && !svg.contains("NaN"), "{svg}");
    }
}
