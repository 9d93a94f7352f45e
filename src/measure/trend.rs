//! Estimates whether a series grows. This module is kept for compatibility, because it is part of a
//! released public API.

use statrs::statistics::{Data, Median};

/// The Theil-Sen slope of `(x, y)` points: the median of the slopes of all pairs, which outliers
/// hardly move. `None` for fewer than two distinct `x`.
pub fn theil_sen_slope(points: &[(f64, f64)]) -> Option<f64> {
    // The number of pairs is quadratic in the number of points, so a long series is thinned out
    // evenly first.
    const MAX_POINTS: usize = 500;
    let step = points.len().div_ceil(MAX_POINTS).max(1);
    let points: Vec<_> = points.iter().step_by(step).collect();

    let mut slopes = Vec::new();
    for (index, (x1, y1)) in points.iter().enumerate() {
        for (x2, y2) in &points[index + 1..] {
            let slope = (y2 - y1) / (x2 - x1);
            if slope.is_finite() {
                slopes.push(slope);
            }
        }
    }
    if slopes.is_empty() {
        return None;
    }
    Some(Data::new(slopes).median())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slope_is_robust_to_outliers() {
        let mut line: Vec<_> = (0..30)
            .map(|x| (f64::from(x), 5.0 + 2.0 * f64::from(x)))
            .collect();
        assert_eq!(theil_sen_slope(&line), Some(2.0));
        for outlier in [3, 11, 25] {
            line[outlier].1 = 1e6;
        }
        assert!((theil_sen_slope(&line).unwrap() - 2.0).abs() < 0.01);
    }

    #[test]
    fn a_saw_tooth_does_not_grow() {
        let saw: Vec<_> = (0..600)
            .map(|x| (f64::from(x), f64::from(x % 10)))
            .collect();
        assert!(theil_sen_slope(&saw).unwrap().abs() < 0.02);
    }

    #[test]
    fn too_few_points_have_no_slope() {
        assert_eq!(theil_sen_slope(&[]), None);
        assert_eq!(theil_sen_slope(&[(1.0, 1.0)]), None);
        assert_eq!(theil_sen_slope(&[(1.0, 1.0), (1.0, 2.0)]), None);
    }
}
