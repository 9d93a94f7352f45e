//! `--print-config`: the options of a command as a TOML file for `--config`.

use clap::Arg;
use toml::Value;

use super::given_options::{GivenOptions, OptionValues, option_values};
use super::options::{VARY, has_properties, is_given, is_repeatable};
use super::secrets::printable_values;
use super::values::{is_boolean, parse_switch};

/// The options in force, with the defaults as comments.
pub(super) fn as_toml(given: &GivenOptions) -> String {
    let mut text = String::new();
    let mut lists = Vec::new();
    for entry in given.entries.iter().filter(|entry| entry.is_varied) {
        let values = printable_values(&entry.option, &entry.values);
        lists.push(Value::from(format!(
            "{}={}",
            entry.name(),
            values.join(",")
        )));
    }
    if !lists.is_empty() {
        text += &format!("{VARY} = {}\n", Value::Array(lists));
    }

    for OptionValues { option, values } in option_values(&given.matches, &given.command) {
        let key = option.get_long().unwrap_or_default();
        if key == VARY || (given.varies(key) && !has_properties(option)) {
            continue;
        }
        let values: Vec<_> = values
            .iter()
            .map(|value| toml_value(option, value))
            .collect();
        let value = match values.as_slice() {
            [one] if !is_repeatable(option) || key == "subscription" => one.to_string(),
            several => Value::Array(several.to_vec()).to_string(),
        };
        let is_default = !is_given(&given.matches, option);
        let comment = if is_default { "# " } else { "" };
        text += &format!("{comment}{key} = {value}\n");
    }
    text
}

/// An option's value as TOML. It becomes an integer only if TOML prints that as exactly this text.
fn toml_value(option: &Arg, text: &str) -> Value {
    if is_boolean(option)
        && let Ok(is_on) = parse_switch(text)
    {
        return Value::Boolean(is_on);
    }
    match text.parse::<i64>() {
        Ok(number) if number.to_string() == text => Value::Integer(number),
        _ => Value::String(text.to_owned()),
    }
}
