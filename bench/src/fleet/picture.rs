//! The chart of latency against offered load, with a pair of lines for each broker and both axes logarithmic.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use super::sample::Column;
use super::table::{Entry, Table};
use crate::plot::{self, OUR_COLOUR};

const WIDTH: f64 = 920.0;
const HEIGHT: f64 = 460.0;
/// The edges of the area with the lines; the names are to its right.
const LEFT: f64 = 80.0;
const RIGHT: f64 = 660.0;
const TOP: f64 = 64.0;
const BOTTOM: f64 = 410.0;
const COLOURS: [&str; 7] = ["#757575", "#5e8c31", "#e08e0b", "#7d3c98", "#c0392b", "#00897b", "#6d4c41"];
/// A broker that delivers less than this share of the offered load has not kept up.
const KEPT_UP_SHARE: f64 = 0.95;

struct Point {
    offered: u32,
    /// Median and 99th percentile.
    latency_ms: [f64; 2],
    kept_up: bool,
}

/// Draws a table as SVG; `None` unless it has several rates.
pub(super) fn latency(table: &Table) -> Option<String> {
    let lines = table.entries.iter().map(|entry| (&entry.contender, points(table, entry)));
    let lines: Vec<_> = lines.filter(|(_, points)| !points.is_empty()).collect();
    let all = || lines.iter().flat_map(|(_, points)| points);
    let rates: BTreeSet<u32> = all().map(|point| point.offered).collect();
    let (slowest, fastest) = rates.first().zip(rates.last()).filter(|(first, last)| first < last)?;
    let powers = || all().flat_map(|point| point.latency_ms).map(f64::log10);
    let (lowest, highest) = (powers().reduce(f64::min)?.floor(), powers().reduce(f64::max)?.floor() + 1.0);
    let share =
        |rate: u32| (f64::from(rate) / f64::from(*slowest)).ln() / (f64::from(*fastest) / f64::from(*slowest)).ln();
    let x = |rate: u32| LEFT + share(rate) * (RIGHT - LEFT);
    let y = |ms: f64| BOTTOM - (ms.log10() - lowest) / (highest - lowest) * (BOTTOM - TOP);

    let mut out =
        plot::begin(WIDTH, HEIGHT, &format!("{}: time until delivery against offered load; logarithmic", table.name));
    out += &text(10.0, 44.0, "start", "Solid: median. Dashed: 99 of 100. Hollow: the broker did not keep up.");
    out += &text((LEFT + RIGHT) / 2.0, BOTTOM + 38.0, "middle", "offered messages a second");
    for power in lowest as i32..=highest as i32 {
        let (ms, decimals) = (10_f64.powi(power), (-power).max(0) as usize);
        let _ = writeln!(out, r#"<path d="M{LEFT} {:.1}H{RIGHT}" stroke="gainsboro"/>"#, y(ms));
        out += &text(LEFT - 10.0, y(ms) + 4.0, "end", &format!("{ms:.decimals$} ms"));
    }
    for rate in &rates {
        out += &text(x(*rate), BOTTOM + 18.0, "middle", &rate.to_string());
    }
    let ours = lines.iter().position(|(contender, _)| !contender.is_baseline);
    let mut colours = COLOURS.into_iter().cycle();
    for (place, (contender, points)) in lines.iter().enumerate() {
        let colour = if ours == Some(place) { OUR_COLOUR } else { colours.next()? };
        for (which, dashes) in ["none", "5 4"].into_iter().enumerate() {
            let path: Vec<_> = points
                .iter()
                .map(|point| format!("{:.1},{:.1}", x(point.offered), y(point.latency_ms[which])))
                .collect();
            let style =
                format!(r#"fill="none" stroke="{colour}" stroke-width="{}" stroke-dasharray="{dashes}""#, 2 - which);
            let _ = writeln!(out, r#"<polyline points="{}" {style}/>"#, path.join(" "));
        }
        for point in points {
            let (x, y, fill) = (x(point.offered), y(point.latency_ms[0]), if point.kept_up { colour } else { "white" });
            let _ = writeln!(out, r#"<circle cx="{x:.1}" cy="{y:.1}" r="4" fill="{fill}" stroke="{colour}"/>"#);
        }
        let row = TOP + place as f64 * 20.0;
        let _ = writeln!(out, r#"<path d="M{} {row}h18" stroke="{colour}" stroke-width="3"/>"#, RIGHT + 20.0);
        out += &text(RIGHT + 44.0, row + 4.0, "start", &contender.name);
    }
    Some(out + "</svg>\n")
}

fn points(table: &Table, entry: &Entry) -> Vec<Point> {
    let point = |load| {
        let sample = entry.median(load)?;
        let latency_ms = [sample.get(Column::DeliveryMedian)?, sample.get(Column::DeliveryP99)?];
        let kept_up = sample.get(Column::Delivered)? >= f64::from(sample.offered?) * KEPT_UP_SHARE;
        Some(Point { offered: sample.offered?, latency_ms: latency_ms.map(|ms| ms.max(1e-3)), kept_up })
    };
    let mut points: Vec<Point> = table.loads().into_iter().filter_map(point).collect();
    points.sort_by_key(|point| point.offered);
    points
}

fn text(x: f64, y: f64, anchor: &str, text: &str) -> String {
    let text = text.replace('&', "&amp;").replace('<', "&lt;");
    format!("<text x=\"{x:.1}\" y=\"{y:.1}\" text-anchor=\"{anchor}\">{text}</text>\n")
}
