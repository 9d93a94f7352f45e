//! The area in which a chart is drawn. Positions are in percent of that area, from its top left.

use maud::{Html, html};

#[derive(Clone, Copy)]
pub(super) struct Point {
    pub(super) x: f64,
    pub(super) y: f64,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Canvas {
    /// The area fits any width of the page, while text and markers keep their size.
    Page,
    /// The area has a fixed size. It needs only the simplest parts of SVG, so that programs other
    /// than browsers can draw it.
    Picture,
}

/// The size of the area in a picture, in pixels.
pub(super) const PLOT_WIDTH: f64 = 660.0;
pub(super) const PLOT_HEIGHT: f64 = 300.0;

impl Point {
    /// The same point in a picture's pixels.
    pub(super) fn in_pixels(self) -> Self {
        Self {
            x: self.x * PLOT_WIDTH / 100.0,
            y: self.y * PLOT_HEIGHT / 100.0,
        }
    }
}

impl Canvas {
    /// A horizontal position or length, as the value of an attribute.
    pub(super) fn x(self, percent: f64) -> String {
        self.length(percent, PLOT_WIDTH)
    }

    /// A vertical position or length, as the value of an attribute.
    pub(super) fn y(self, percent: f64) -> String {
        self.length(percent, PLOT_HEIGHT)
    }

    fn length(self, percent: f64, whole_pixels: f64) -> String {
        match self {
            Self::Page => format!("{percent:.2}%"),
            Self::Picture => format!("{:.1}", percent * whole_pixels / 100.0),
        }
    }

    /// Moves the origin of `drawing`, which is measured in pixels, to `point`.
    pub(super) fn at(self, point: Point, drawing: Html) -> Html {
        let x = self.x(point.x);
        let y = self.y(point.y);
        match self {
            Self::Page => html! { svg x=(x) y=(y) { (drawing) } },
            Self::Picture => html! { g transform={ "translate(" (x) " " (y) ")" } { (drawing) } },
        }
    }

    /// Formats a vertex of a path or a polygon, for use within [`Self::stretched`].
    pub(super) fn corner(self, point: Point) -> String {
        match self {
            Self::Page => format!("{:.2} {:.1}", point.x, point.y),
            Self::Picture => format!("{} {}", self.x(point.x), self.y(point.y)),
        }
    }

    /// Scales `shapes` to fill the plot area. The HTML page needs this because SVG allows no
    /// percentages in the vertices of a shape.
    pub(super) fn stretched(self, shapes: Html) -> Html {
        match self {
            Self::Page => html! {
                svg viewBox="0 0 100 100" preserveAspectRatio="none" { (shapes) }
            },
            Self::Picture => shapes,
        }
    }
}
