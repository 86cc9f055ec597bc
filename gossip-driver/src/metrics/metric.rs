//! A metric and its samples.

/// The type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kind {
    /// A value that only increases.
    Counter,
    /// A value that can go up and down.
    Gauge,
    /// A constant 1 whose labels carry the information.
    Info,
}

/// A metric and its samples.
#[derive(Clone, Debug, PartialEq)]
pub struct Metric {
    /// The type of the metric.
    pub kind: Kind,
    /// The name, without the `_total` suffix of a counter or the `_info` suffix of an info metric.
    pub name: String,
    /// A one-sentence description.
    pub help: String,
    /// One value for each set of labels.
    pub samples: Vec<Sample>,
}

/// One value of a metric.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    /// The labels, as name and value pairs.
    pub labels: Vec<(&'static str, String)>,
    /// The value.
    pub value: f64,
}

impl Metric {
    /// Creates a metric with a single unlabelled sample.
    pub fn new(kind: Kind, name: impl Into<String>, help: impl Into<String>, value: f64) -> Self {
        let samples = vec![Sample { labels: Vec::new(), value }];
        Self { kind, name: name.into(), help: help.into(), samples }
    }
}
