//! Evaluates expressions over the current slots. A condition is an integer or NULL.

use std::time::UNIX_EPOCH;

use super::ordinal::Ordinal;
use super::plan::{Choices, CollationId, Expr};
use super::{Execution, Row, functions, temporal};
use crate::collation::{Collation, has_only_bytes_up_to};
use crate::context::{Attempt, Declined, require};
use crate::value::Value;

/// Text outside ASCII takes several times as long to weigh as `charge_for` assumes, so a long one is left to Python.
const MAX_COLLATED_BYTES: usize = 4096;

impl<'a> Execution<'a> {
    #[inline]
    pub fn evaluate(&mut self, expr: &'a Expr) -> Attempt<Value<'a>> {
        // Most operands are slots, which are not worth a call.
        if let Expr::Slot(slot) = expr { Ok(self.slots[*slot]) } else { self.compute(expr) }
    }

    pub fn evaluate_all(&mut self, exprs: &'a [Expr]) -> Attempt<Row<'a>> {
        self.charge(exprs.len())?;
        Ok(self.arena.alloc_slice_try_fill_iter(exprs.iter().map(|expr| self.evaluate(expr)))?)
    }

    pub fn evaluate_key(&mut self, expr: &'a Expr) -> Attempt<Ordinal<'a>> {
        Ordinal::from_value(self.evaluate_operand(expr)?)
    }

    pub fn evaluate_keys(&mut self, exprs: &'a [Expr]) -> Attempt<&'a [Ordinal<'a>]> {
        Ok(self.arena.alloc_slice_try_fill_iter(exprs.iter().map(|expr| self.evaluate_key(expr)))?)
    }

    pub fn evaluate_choices(&mut self, choices: &'a Choices) -> Attempt<Row<'a>> {
        match choices {
            Choices::List(items) => self.evaluate_all(items),
            Choices::Query(query) => {
                let rows = self.run_query(query, usize::MAX)?;
                self.charge(rows.len())?;
                Ok(self.arena.alloc_slice_fill_iter(rows.iter().map(|row| row[0])))
            }
        }
    }

    pub fn test(&mut self, condition: &'a Expr) -> Attempt<Option<bool>> {
        match self.evaluate_operand(condition)? {
            Value::Null => Ok(None),
            Value::Int(number) => Ok(Some(number != 0)),
            _ => Err(Declined::Value),
        }
    }

    /// Evaluates all conditions even if one fails, because Python may start with another one, which may warn.
    #[inline]
    pub fn passes(&mut self, conditions: &'a [Expr]) -> Attempt<bool> {
        conditions.iter().try_fold(true, |passes, condition| Ok(self.test(condition)? == Some(true) && passes))
    }

    /// Replaces text with its collation key.
    pub fn normalize(&self, collation: Option<CollationId>, value: Value<'a>) -> Attempt<Value<'a>> {
        let (Some(collation), Value::Text(text)) = (collation, value) else { return Ok(value) };
        self.compute_key(collation, text, Collation::append_equality_key).map(Value::Text)
    }

    fn compute_key(
        &self,
        collation: CollationId,
        text: &[u8],
        append: fn(&Collation, &mut Vec<u8>, &[u8]),
    ) -> Attempt<&'a [u8]> {
        let (collation, mut key) = (&*self.collations[collation], Vec::with_capacity(text.len()));
        let is_slow = !text.is_ascii() && text.len() > MAX_COLLATED_BYTES;
        require(has_only_bytes_up_to(text, collation.max_byte) && !is_slow, Declined::Value)?;
        append(collation, &mut key, text);
        Ok(self.arena.alloc_slice_copy(&key))
    }

    #[inline]
    fn evaluate_operand(&mut self, expr: &'a Expr) -> Attempt<Value<'a>> {
        let value = self.evaluate(expr)?;
        self.charge_for(value)?;
        Ok(value)
    }

    fn compute(&mut self, expr: &'a Expr) -> Attempt<Value<'a>> {
        let arena = self.arena;
        Ok(match expr {
            Expr::Slot(slot) => self.slots[*slot],
            Expr::Null => Value::Null,
            Expr::Int(number) => Value::Int(*number),
            Expr::Text(text) => Value::Text(text.as_bytes()),
            Expr::Now(digits) => Value::DateTime(temporal::truncate(self.read_start_time()?, *digits)),
            Expr::Call(opcode, arguments) => {
                let values: &[Value] = match &arguments[..] {
                    [only] => &[self.evaluate_operand(only)?],
                    [left, right] => &[self.evaluate_operand(left)?, self.evaluate_operand(right)?],
                    all => arena.alloc_slice_try_fill_iter(all.iter().map(|expr| self.evaluate_operand(expr)))?,
                };
                functions::call(*opcode, values, arena).ok_or(Declined::Value)?
            }
            Expr::And(conditions) => self.combine(conditions, false)?,
            Expr::Or(conditions) => self.combine(conditions, true)?,
            Expr::Case(branches, default) => {
                for (condition, result) in branches {
                    if self.test(condition)? == Some(true) {
                        return self.evaluate(result);
                    }
                }
                self.evaluate(default)?
            }
            Expr::Key(collation, text) => {
                let text = self.evaluate_operand(text)?;
                self.normalize(Some(*collation), text)?
            }
            Expr::SortKey(collation, text) => match self.evaluate_operand(text)? {
                Value::Text(text) => Value::Bytes(self.compute_key(*collation, text, Collation::append_sort_key)?),
                other => other,
            },
            Expr::In(operand, choices) => self.test_membership(operand, choices)?,
            Expr::Exists(query) => Value::Int((!self.run_query(query, 1)?.is_empty()).into()),
            Expr::Scalar(query) => match self.run_query(query, 2)? {
                [] => Value::Null,
                [[value]] => *value,
                _ => return Err(Declined::Value),
            },
        })
    }

    /// Evaluates AND, which the value false decides, or OR, which true decides.
    fn combine(&mut self, conditions: &'a [Expr], decisive: bool) -> Attempt<Value<'a>> {
        let mut result = Value::Int((!decisive).into());
        for condition in conditions {
            match self.test(condition)? {
                Some(value) if value == decisive => return Ok(Value::Int(decisive.into())),
                Some(_) => {}
                None => result = Value::Null,
            }
        }
        Ok(result)
    }

    fn test_membership(&mut self, operand: &'a Expr, choices: &'a Choices) -> Attempt<Value<'a>> {
        let (operand, mut result) = (self.evaluate_key(operand)?, Value::Int(0));
        for &choice in self.evaluate_choices(choices)? {
            self.charge_for(choice)?;
            if choice.is_null() || operand == Ordinal::Null {
                result = Value::Null;
            } else if Ordinal::from_value(choice)? == operand {
                return Ok(Value::Int(1));
            }
        }
        Ok(result)
    }

    fn read_start_time(&mut self) -> Attempt<i64> {
        require(self.context.flags().uses_real_time, Declined::SessionState)?;
        let read_clock = || UNIX_EPOCH.elapsed().ok()?.as_micros().try_into().ok();
        self.start_time_us = self.start_time_us.or_else(read_clock);
        self.start_time_us.ok_or(Declined::Value)
    }
}
