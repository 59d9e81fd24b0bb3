//! Assigns user variables as `to_user_variables` in `sql/type_rules/result_coercion.py` does.

use serde::Deserialize;

use crate::context::session_values::Name;
use crate::context::{Attempt, Declined};
use crate::exec::functions::json_text::TAG_UNIT;
use crate::transaction::context::Context;
use crate::values::Value;
use crate::values::temporal::{format_datetime, format_time};

#[derive(Deserialize)]
pub struct UserTarget {
    name: Name,
    collation: Option<String>,
    /// The fractional digits of a time, which the variable holds as text.
    digits: u32,
    /// The value is a JSON document in its stored form.
    is_json: bool,
    /// A text stands for a decimal with the scale of its branch.
    is_decimal: bool,
}

impl UserTarget {
    pub fn assign(&self, context: &Context, value: Value) -> Attempt<()> {
        let text = match value {
            Value::Date(_) => Some(format_datetime(value, 0).ok_or(Declined::Value)?[..10].into()),
            Value::DateTime(_) => Some(format_datetime(value, self.digits).ok_or(Declined::Value)?.into_bytes()),
            Value::Time(time_us) => Some(format_time(time_us, self.digits).into_bytes()),
            Value::Text(document) if self.is_json => {
                Some(document.iter().copied().filter(|byte| !TAG_UNIT.contains(byte)).collect())
            }
            _ => None,
        };
        let value = match value {
            Value::Text(digits) if self.is_decimal => Value::Decimal(digits),
            _ => text.as_deref().map_or(value, Value::Text),
        };
        context.session.ok_or(Declined::SessionState)?.assign(&self.name, value, self.collation.as_deref())
    }
}
