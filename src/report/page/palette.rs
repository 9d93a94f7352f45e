//! The colours of the page and of its charts.
//!
//! A chart has its light colours in SVG attributes, because programs for slides understand little
//! CSS. A browser with a dark theme replaces them by the rules of [`dark_chart_css`].

/// A colour for a light background, and its counterpart for a dark one.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Ink {
    /// The name of the colour's variable in page.css.
    variable: &'static str,
    pub(super) light: &'static str,
    dark: &'static str,
}

const fn ink(variable: &'static str, light: &'static str, dark: &'static str) -> Ink {
    Ink {
        variable,
        light,
        dark,
    }
}

pub(super) const BACKGROUND: Ink = ink("back", "#ffffff", "#14171c");
pub(super) const TEXT: Ink = ink("text", "#1b1f24", "#e8ebef");
pub(super) const SOFT_TEXT: Ink = ink("soft", "#57606a", "#a3adb8");
pub(super) const GRID: Ink = ink("rule", "#d8dee4", "#333a43");
const CARD: Ink = ink("card", "#f4f6f8", "#1e232a");
pub(super) const GOOD: Ink = ink("good", "#1a7a3c", "#6bd18c");
pub(super) const BAD: Ink = ink("bad", "#c4232d", "#ff8585");
const UNDECIDED: Ink = ink("undecided", "#7d5a00", "#e8c15a");
pub(super) const CHECKPOINT: Ink = ink("checkpoint", "#c9d1d9", "#4a545f");
pub(super) const STALL: Ink = ink("stall", "#ffd6cc", "#5c2a20");
pub(super) const RETENTION: Ink = ink("retention", "#e9e4d4", "#3d392b");

/// The colours of lines. The last one is grey.
pub(super) const LINES: [Ink; 7] = [
    ink("c0", "#0b62c4", "#6cb0ff"),
    ink("c1", "#ad5500", "#ffa94d"),
    ink("c2", "#7a3fb3", "#c9a2ff"),
    ink("c3", "#0f7390", "#5fd0e3"),
    ink("c4", "#7a6400", "#e5d055"),
    ink("c5", "#a82f9a", "#f59bea"),
    ink("c6", "#6a737d", "#b3bcc7"),
];

/// The shades of the parts of a bar. Neighbours differ in lightness, so they can be read in grey.
const PARTS: [Ink; 6] = [
    ink("p0", "#b4bfcc", "#56616f"),
    ink("p1", "#34435a", "#cfd8e6"),
    ink("p2", "#c2a878", "#96804f"),
    ink("p3", "#5d4c38", "#f0dfbc"),
    ink("p4", "#94829f", "#ab97ba"),
    ink("p5", "#8c8c8c", "#7d7d7d"),
];

const IF_DARK: &str = "@media (prefers-color-scheme:dark)";

fn all() -> impl Iterator<Item = Ink> {
    let others = [
        BACKGROUND, TEXT, SOFT_TEXT, GRID, CARD, GOOD, BAD, UNDECIDED, CHECKPOINT, STALL, RETENTION,
    ];
    LINES.into_iter().chain(PARTS).chain(others)
}

/// Defines the variables that page.css uses.
pub(super) fn variables_css() -> String {
    let mut light = String::new();
    let mut dark = String::new();
    for ink in all() {
        light += &format!("--{}:{};", ink.variable, ink.light);
        dark += &format!("--{}:{};", ink.variable, ink.dark);
    }
    format!(":root{{{light}}}{IF_DARK}{{:root{{{dark}}}}}")
}

/// The CSS rules that switch a chart to the dark theme.
pub(super) fn dark_chart_css() -> String {
    let mut rules = String::new();
    for Ink { light, dark, .. } in all() {
        for property in ["fill", "stroke"] {
            rules += &format!("[{property}='{light}']{{{property}:{dark}}}");
        }
    }
    format!("{IF_DARK}{{{rules}}}")
}
