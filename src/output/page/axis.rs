//! Axes: the position of a value on them, and their ticks.

/// An axis of a chart.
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
    Fitting,
    Linear,
    Log,
    /// Linear, with ticks at whole numbers from 1 on.
    Count,
    /// Logarithmic in 100 / (100 - percentile): it is as far from 90 % to 99 % as from 99 % to
    /// 99.9 %.
    Percentile,
}

/// Values are far apart if the highest is more than this many times the lowest.
const FAR_APART: f64 = 15.0;
/// The approximate number of ticks.
const TICKS: f64 = 5.0;

impl Axis {
    /// An axis that has room for these values, and for a label beyond the highest.
    pub(super) fn new(scale: Scale, values: &[f64]) -> Self {
        let positive = || {
            values
                .iter()
                .copied()
                .filter(|value| *value > 0.0 && value.is_finite())
        };
        let (min, max) = (
            positive().fold(f64::MAX, f64::min),
            positive().fold(0.0, f64::max),
        );
        let axis = match scale {
            Scale::Percentile => Self::log([1.0, max.max(100.0) * 1.1].into_iter()),
            Scale::Count => Self {
                min: 0.5,
                ..Self::linear([max + 0.5].into_iter())
            },
            Scale::Linear => Self::linear(positive()),
            Scale::Fitting if max / min <= FAR_APART => Self::linear([max * 1.12].into_iter()),
            // A wide range has enough ticks without being rounded outwards.
            _ if max / min > 5.0 => Self {
                min: min / 1.3,
                max: max * 1.3,
                is_log: true,
                scale,
            },
            Scale::Fitting | Scale::Log => Self::log(positive().chain([max * 1.2])),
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
        let values = values.filter(|value| *value > 0.0 && value.is_finite());
        let (min, max) = values.fold((f64::MAX, 0.0), |(min, max), value| {
            (value.min(min), value.max(max))
        });
        if max == 0.0 {
            return Self {
                scale: Scale::Log,
                min: 1.0,
                max: 10.0,
                is_log: true,
            };
        }
        let min = steps(min / 10.0, min * 1.000_001).last().unwrap_or(min);
        let max = steps(max * 0.999_999, max * 10.0)
            .find(|&step| step > min)
            .unwrap_or(max * 2.0);
        Self {
            scale: Scale::Log,
            min,
            max,
            is_log: true,
        }
    }

    /// The text at a tick.
    pub(super) fn label(&self, tick: f64) -> String {
        match self.scale {
            Scale::Percentile => format!("{}%", ((100.0 - 100.0 / tick) * 1e3).round() / 1e3),
            _ => number(tick),
        }
    }

    /// The position of a value: 0 is the start of the axis, 1 its end. `None` if it has none, such
    /// as 0 on a logarithmic axis.
    pub(super) fn place(&self, value: f64) -> Option<f64> {
        let place = match self.is_log {
            false => (value - self.min) / (self.max - self.min),
            true if value <= 0.0 => return None,
            true => (value / self.min).ln() / (self.max / self.min).ln(),
        };
        place.is_finite().then(|| place.clamp(0.0, 1.0))
    }

    /// The values that have a tick.
    pub(super) fn ticks(&self) -> Vec<f64> {
        match self.is_log {
            false => {
                let rough = (self.max - self.min) / TICKS;
                let step = steps(rough * 0.999_999, rough * 10.0)
                    .next()
                    .unwrap_or(rough);
                let (first, step) = if self.scale == Scale::Count {
                    (1, step.max(1.0))
                } else {
                    (0, step)
                };
                (first..)
                    .map(|i| f64::from(i) * step)
                    .take_while(|&tick| tick <= self.max * 1.000_001)
                    .collect()
            }
            true => {
                let all: Vec<_> = steps(self.min * 0.999_999, self.max * 1.000_001).collect();
                if all.len() as f64 <= TICKS + 2.0 {
                    return all;
                }
                let decades: Vec<_> = all
                    .into_iter()
                    .filter(|tick| tick.log10().fract().abs() < 1e-9)
                    .collect();
                let each = (decades.len() as f64 / TICKS).ceil() as usize;
                decades.into_iter().step_by(each.max(1)).collect()
            }
        }
    }
}

/// The numbers between two values that are 1, 2 or 5 times a power of ten.
fn steps(from: f64, to: f64) -> impl Iterator<Item = f64> {
    let decade = from.log10().floor() as i32;
    let all = (decade..decade + 40)
        .flat_map(|exponent| [1.0, 2.0, 5.0].map(|digit| power_of_ten(digit, exponent)));
    all.skip_while(move |&step| step < from)
        .take_while(move |&step| step <= to)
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
        assert!((log.place(100.0).unwrap() - 0.5).abs() < 1e-9);
        assert_eq!((log.place(0.0), log.place(f64::NAN)), (None, None));
        let one = Axis::log(std::iter::once(100.0));
        assert_eq!(
            (one.place(100.0), one.ticks()),
            (Some(0.0), vec![100.0, 200.0])
        );
        assert_eq!(Axis::linear([50.0].into_iter()).place(25.0), Some(0.5));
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
