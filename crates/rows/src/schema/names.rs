//! Finds columns by name in constant time.

use std::cell::OnceCell;
use std::collections::HashMap;

/// Finds names in any letter case, as Spark does.
pub(crate) struct NameIndex<'a> {
    exact: HashMap<&'a str, usize>,
    /// This map is built on first use, because most names have an exact match.
    lowercase: OnceCell<HashMap<String, usize>>,
}

impl<'a> NameIndex<'a> {
    pub(crate) fn new(names: impl ExactSizeIterator<Item = &'a str>) -> Self {
        let mut exact = HashMap::with_capacity(names.len());
        for (index, name) in names.enumerate() {
            exact.entry(name).or_insert(index);
        }
        Self {
            exact,
            lowercase: OnceCell::new(),
        }
    }

    /// The position of the first exact match, or else of the first match in another letter case.
    pub(crate) fn position(&self, name: &str) -> Option<usize> {
        if let Some(&index) = self.exact.get(name) {
            return Some(index);
        }
        let lowercase = self.lowercase.get_or_init(|| self.lowercase_positions());
        lowercase.get(&name.to_lowercase()).copied()
    }

    fn lowercase_positions(&self) -> HashMap<String, usize> {
        let mut positions = HashMap::with_capacity(self.exact.len());
        for (name, &index) in &self.exact {
            let first = positions.entry(name.to_lowercase()).or_insert(index);
            *first = index.min(*first);
        }
        positions
    }
}
