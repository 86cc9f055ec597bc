//! SVG plots.

use std::fs;
use std::path::Path;

use gossip_lab::scenario::{Curve, Error};

/// The size of the plot area.
const WIDTH: f64 = 800.0;
const HEIGHT: f64 = 440.0;

/// The shortest range of an axis, which avoids a division by zero.
const MIN_RANGE: f64 = 1e-3;

/// Writes an SVG plot with one line per curve. The axes end at the largest values, which the title states.
pub(crate) fn write(path: &Path, title: &str, curves: &[&Curve]) -> Result<(), Error> {
    let label = curves.first().map_or("", |curve| curve.label);
    if label.is_empty() {
        return Err(format!("{title} has nothing to plot"));
    }
    let points = || curves.iter().flat_map(|curve| &curve.points);
    let last = points().map(|(x, _)| *x).fold(MIN_RANGE, f64::max);
    let highest = points().map(|(_, y)| *y).fold(MIN_RANGE, f64::max);
    let coordinates = |(x, y): &(f64, f64)| {
        format!("{:.1},{:.1}", x / last * WIDTH, (1.0 - y / highest) * HEIGHT)
    };
    let line = |curve: &&Curve| {
        let points: Vec<_> = curve.points.iter().map(coordinates).collect();
        format!("<polyline stroke-width=\"2\" points=\"{}\"/>\n", points.join(" "))
    };
    let lines: String = curves.iter().map(line).collect();
    let svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"-20 -40 840 500\">\n\
         <text y=\"-14\">{title}: {label}, up to {highest:.3}, in {last:.3} seconds</text>\n\
         <g fill=\"none\" stroke=\"steelblue\">\n\
         <rect width=\"{WIDTH}\" height=\"{HEIGHT}\" stroke=\"silver\"/>\n{lines}</g>\n</svg>\n",
    );
    fs::write(path, svg).map_err(|error| format!("{}: {error}", path.display()))
}
