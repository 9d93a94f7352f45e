//! Axes: the position of a value on them, and their ticks.

use std::iter::once;

#[derive(Clone, Copy, Debug)]
pub(super) struct Axis {
    is_log: bool,
    min: f64,
    max: f64,
    scale: Scale,
}

/// How values are spread along an axis.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum Scale {
    /// Linear, or logarithmic if the values are far apart.
    #[default]
    Auto,
    Linear,
    Log,
    /// Linear, with ticks at whole numbers from 1 on.
    Count,
    /// Like `Count`, but a tick is labelled with the name of its place.
    Named,
    /// Logarithmic in 100 / (100 - percentile): it is as far from 90 % to 99 % as from 99 % to
    /// 99.9 %.
    Percentile,
}

/// `Scale::Auto` becomes logarithmic if the ratio of the highest value to the lowest exceeds this.
const FAR_APART: f64 = 15.0;
/// The approximate number of ticks.
const TICKS: f64 = 5.0;
/// These factors widen a range slightly, so that a rounding error loses no tick at its ends.
const JUST_BELOW: f64 = 0.999_999;
const JUST_ABOVE: f64 = 1.000_001;

impl Axis {
    /// An axis that has room for these values, and for a label beyond the highest.
    pub(super) fn new(scale: Scale, values: &[f64]) -> Self {
        let Extent { min, max } = Extent::of_positive(values.iter().copied());
        let spread = max / min;
        let axis = match scale {
            Scale::Percentile => Self::log([1.0, max.max(100.0) * 1.1].into_iter()),
            Scale::Count | Scale::Named => Self {
                min: 0.5,
                ..Self::linear(once(max + 0.5))
            },
            Scale::Linear => Self::linear(once(max)),
            Scale::Auto if spread <= FAR_APART => Self::linear(once(max * 1.12)),
            // A wide range has enough ticks without being rounded outwards.
            Scale::Auto | Scale::Log if spread > 5.0 => Self::log_between(min / 1.3, max * 1.3),
            Scale::Auto | Scale::Log => Self::log(values.iter().copied().chain([max * 1.2])),
        };
        Self { scale, ..axis }
    }

    /// A linear axis from 0 to the highest of the values, or to 1 if none is above 0.
    fn linear(values: impl Iterator<Item = f64>) -> Self {
        let max = values.fold(0.0, f64::max);
        let max = if max > 0.0 { max } else { 1.0 };
        Self {
            scale: Scale::Linear,
            min: 0.0,
            max,
            is_log: false,
        }
    }

    /// A logarithmic axis over the values above 0. Its ends are rounded outwards to 1, 2 or 5 times
    /// a power of ten.
    fn log(values: impl Iterator<Item = f64>) -> Self {
        let Extent { min, max } = Extent::of_positive(values);
        if max == 0.0 {
            return Self::log_between(1.0, 10.0);
        }
        let start = round_numbers(min / 10.0, min * JUST_ABOVE)
            .last()
            .unwrap_or(min);
        let end = round_numbers(max * JUST_BELOW, max * 10.0)
            .find(|&number| number > start)
            .unwrap_or(max * 2.0);
        Self::log_between(start, end)
    }

    fn log_between(min: f64, max: f64) -> Self {
        Self {
            scale: Scale::Log,
            min,
            max,
            is_log: true,
        }
    }

    /// Whether the tick labels form a logarithmic scale. A percentile axis doesn't count, although
    /// its positions are logarithmic.
    pub(super) fn is_logarithmic(&self) -> bool {
        self.is_log && self.scale != Scale::Percentile
    }

    /// The text at a tick.
    pub(super) fn label(&self, tick: f64) -> String {
        if self.scale != Scale::Percentile {
            return number(tick);
        }
        let percentile = 100.0 - 100.0 / tick;
        let rounded = (percentile * 1e3).round() / 1e3;
        format!("{rounded}%")
    }

    /// The position of a value: 0 is the start of the axis, and 1 is its end. Returns `None` if the
    /// axis can't show the value, such as 0 on a logarithmic axis.
    pub(super) fn position(&self, value: f64) -> Option<f64> {
        if self.is_log && value <= 0.0 {
            return None;
        }
        let position = if self.is_log {
            (value / self.min).ln() / (self.max / self.min).ln()
        } else {
            (value - self.min) / (self.max - self.min)
        };
        if !position.is_finite() {
            return None;
        }
        Some(position.clamp(0.0, 1.0))
    }

    /// The values that have a tick.
    pub(super) fn ticks(&self) -> Vec<f64> {
        if self.is_log {
            self.log_ticks()
        } else {
            self.linear_ticks()
        }
    }

    /// Returns evenly spaced ticks, whose step is 1, 2 or 5 times a power of ten.
    fn linear_ticks(&self) -> Vec<f64> {
        let exact_step = (self.max - self.min) / TICKS;
        let mut step = round_numbers(exact_step * JUST_BELOW, exact_step * 10.0)
            .next()
            .unwrap_or(exact_step);
        let mut first_multiple = 0;
        if matches!(self.scale, Scale::Count | Scale::Named) {
            step = step.max(1.0);
            first_multiple = 1;
        }
        (first_multiple..)
            .map(|multiple| f64::from(multiple) * step)
            .take_while(|&tick| tick <= self.max * JUST_ABOVE)
            .collect()
    }

    /// Returns ticks at 1, 2 and 5 times each power of ten. If that gives too many, it keeps only
    /// some of the powers of ten.
    fn log_ticks(&self) -> Vec<f64> {
        let mut ticks: Vec<_> =
            round_numbers(self.min * JUST_BELOW, self.max * JUST_ABOVE).collect();
        if ticks.len() as f64 <= TICKS + 2.0 {
            return ticks;
        }
        let is_power_of_ten = |tick: &f64| tick.log10().fract().abs() < 1e-9;
        ticks.retain(is_power_of_ten);
        let stride = (ticks.len() as f64 / TICKS).ceil() as usize;
        ticks.into_iter().step_by(stride.max(1)).collect()
    }
}

/// The lowest and the highest of some values.
struct Extent {
    min: f64,
    max: f64,
}

impl Extent {
    /// The extent of the finite values above 0. If there are none, `max` is 0.
    fn of_positive(values: impl Iterator<Item = f64>) -> Self {
        let mut min = f64::MAX;
        let mut max = 0.0;
        for value in values {
            if value > 0.0 && value.is_finite() {
                min = value.min(min);
                max = value.max(max);
            }
        }
        Self { min, max }
    }
}

/// Where a percentile lies on [`Scale::Percentile`].
pub(super) fn percentile_x(percentile: f64) -> f64 {
    100.0 / (100.0 - percentile)
}

/// The numbers between two values that are 1, 2 or 5 times a power of ten.
fn round_numbers(from: f64, to: f64) -> impl Iterator<Item = f64> {
    let first_exponent = from.log10().floor() as i32;
    (first_exponent..first_exponent + 40)
        .flat_map(|exponent| [1.0, 2.0, 5.0].map(|digit| power_of_ten(digit, exponent)))
        .skip_while(move |&number| number < from)
        .take_while(move |&number| number <= to)
}

/// `digit` times ten to the power of `exponent`, without a rounding error: 0.1 and not
/// 0.10000000000000002.
fn power_of_ten(digit: f64, exponent: i32) -> f64 {
    if exponent < 0 {
        digit / 10f64.powi(-exponent)
    } else {
        digit * 10f64.powi(exponent)
    }
}

/// A number with about three significant digits: `0.125`, `12.5`, `1250`, `2.5M`.
pub(super) fn number(value: f64) -> String {
    let (value, unit) = match value.abs() {
        size if size >= 1e9 => (value / 1e9, "G"),
        size if size >= 1e6 => (value / 1e6, "M"),
        size if size >= 1e4 => (value / 1e3, "k"),
        _ => (value, ""),
    };
    let decimals = match value.abs() {
        size if size >= 100.0 || size == 0.0 => 0,
        size if size >= 10.0 => 1,
        size if size >= 1.0 => 2,
        _ => 3,
    };
    let text = format!("{value:.decimals$}");
    let text = if decimals > 0 {
        text.trim_end_matches('0').trim_end_matches('.')
    } else {
        &text
    };
    format!("{text}{unit}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(axis: Axis) -> Vec<String> {
        axis.ticks()
            .into_iter()
            .map(|tick| axis.label(tick))
            .collect()
    }

    #[test]
    fn marked_values_are_round() {
        assert_eq!(
            labels(Axis::linear([3.0, 47.0].into_iter())),
            ["0", "10", "20", "30", "40"]
        );
        assert_eq!(
            labels(Axis::log([13.0, 180.0].into_iter())),
            ["10", "20", "50", "100", "200"]
        );
        assert_eq!(
            labels(Axis::log([0.5, 90_000.0].into_iter())),
            ["1", "100", "10k"]
        );
        assert_eq!(
            labels(Axis::linear(std::iter::empty())),
            ["0", "0.2", "0.4", "0.6", "0.8", "1"]
        );
    }

    #[test]
    fn a_value_lies_between_the_ends() {
        let log = Axis::log([10.0, 1000.0].into_iter());
        assert!((log.position(100.0).unwrap() - 0.5).abs() < 1e-9);
        assert_eq!(log.position(0.0), None);
        assert_eq!(log.position(f64::NAN), None);

        let one = Axis::log(std::iter::once(100.0));
        assert_eq!(one.position(100.0), Some(0.0));
        assert_eq!(one.ticks(), vec![100.0, 200.0]);

        assert_eq!(Axis::linear([50.0].into_iter()).position(25.0), Some(0.5));
    }

    #[test]
    fn numbers_have_the_digits_that_count() {
        for (value, text) in [
            (0.0, "0"),
            (0.125, "0.125"),
            (12.5, "12.5"),
            (1250.0, "1250"),
            (2_500_000.0, "2.5M"),
            (100.0, "100"),
        ] {
            assert_eq!(number(value), text);
        }
    }
}
