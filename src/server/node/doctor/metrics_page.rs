//! A minimal parser for a member's `/metrics`, which is how members of every release report these facts.
//!
//! Invariant: a check spells out a metric's whole name in one string literal. A missing metric reads as 0, so a test in
//! `tests/it/groups/doctor.rs` finds those literals, and fails if no member would report one of them.

use std::collections::BTreeMap;

/// Sample values, keyed by name and labels exactly as they appear in the text.
#[derive(Debug, Clone, Default)]
pub struct Metrics(BTreeMap<String, f64>);

impl Metrics {
    pub fn parse(text: &str) -> Self {
        let samples = text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.rsplit_once(' '));
        Self(samples.filter_map(|(name, value)| Some((name.to_owned(), value.parse().ok()?))).collect())
    }

    /// Returns a sample's value, or 0 if the member does not report it.
    pub(super) fn value(&self, name: &str) -> f64 {
        self.0.get(name).copied().unwrap_or(0.0)
    }

    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast saturates")]
    pub(super) fn whole_value(&self, name: &str) -> u64 {
        self.value(name) as u64
    }

    /// Sums the samples of a metric that have all of these labels.
    pub(super) fn sum(&self, name: &str, labels: &[&str]) -> f64 {
        let of_name = self.0.range(name.to_owned()..).take_while(|(sample, _)| sample.starts_with(name));
        of_name.filter(|(sample, _)| labels.iter().all(|label| sample.contains(label))).map(|(_, value)| value).sum()
    }

    /// Returns the labels of each sample of a metric, with their braces, and the values of those labels.
    pub(super) fn list_labels<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (&'a str, Vec<&'a str>)> {
        let of_name = self.0.range(format!("{name}{{")..).map_while(move |(sample, _)| sample.strip_prefix(name));
        let of_name = of_name.take_while(|labels| labels.starts_with('{'));
        of_name.map(|labels| (labels, labels.split('"').skip(1).step_by(2).collect()))
    }

    /// Returns the value of one metric for group 0, and those of another for the other groups.
    pub(super) fn values_in_all_groups(&self, of_group_0: &str, of_others: &str) -> Vec<f64> {
        let others = self.list_labels(of_others).map(|(labels, _)| self.value(&format!("{of_others}{labels}")));
        others.chain([self.value(of_group_0)]).collect()
    }

    pub(super) fn value_in_group(&self, name: &str, group: u64) -> f64 {
        self.value(&format!("{name}{{group=\"{group}\"}}"))
    }

    /// Returns the number of observations in a histogram, over all its labels.
    pub(super) fn histogram_count(&self, histogram: &str) -> f64 {
        self.sum(&format!("{histogram}_count"), &[])
    }

    /// Returns the number of observations above `bound`, which must be one of the histogram's bucket bounds.
    pub(super) fn count_above(&self, histogram: &str, bound: &str) -> f64 {
        self.histogram_count(histogram) - self.sum(&format!("{histogram}_bucket"), &[&format!("le=\"{bound}\"")])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_groups_count_with_group_0() {
        let page = Metrics::parse("tenure_a 1\ntenure_group_a{group=\"2\"} 5\ntenure_group_ab{group=\"2\"} 9\n");
        assert_eq!(page.values_in_all_groups("tenure_a", "tenure_group_a"), [5.0, 1.0]);
        assert_eq!(page.value_in_group("tenure_group_a", 2), 5.0);
    }

    #[test]
    fn samples_are_found_by_name_and_labels() {
        let page = Metrics::parse(
            "# HELP a Said.\na_total{x=\"1\",y=\"2\"} 3\na_total{x=\"1\",y=\"3\"} 4\na_total{x=\"2\",y=\"2\"} 5\nb 0.5\n\
             h_bucket{le=\"0.1\"} 7\nh_count 9\n",
        );
        assert_eq!((page.value("b"), page.value("c")), (0.5, 0.0));
        assert_eq!((page.sum("a_total", &["x=\"1\""]), page.sum("a_total", &["x=\"1\"", "y=\"2\""])), (7.0, 3.0));
        assert_eq!((page.histogram_count("h"), page.count_above("h", "0.1")), (9.0, 2.0));
    }
}
