//! The steps of one instruction, each for other types of the user variables that it reads, or for another dynamic text.

use std::sync::OnceLock;

use super::dynamic_sql::{Rules, Shape};
use super::step::Step;
use crate::command::with_arena;
use crate::context::session_values::{Name, SessionValues, VariableType};

/// Python runs an instruction for all further combinations of types and texts.
const MAX_VARIANTS: usize = 32;

pub struct Variant {
    types: Vec<(Name, VariableType)>,
    /// The texts that the step of PREPARE or EXECUTE serves.
    pub shape: Option<Shape>,
    /// `None` if only Python can run the instruction.
    pub step: Option<Step>,
    next: Variants,
}

impl Variant {
    fn serves(&self, values: &SessionValues) -> bool {
        self.types.iter().all(|(name, kind)| values.variables.lock().unwrap().get_type(name) == kind)
            && self.shape.as_ref().is_none_or(|shape| with_arena(|arena| shape.serves(values, arena)))
    }
}

/// A list that only grows, so that threads read it without a lock.
#[derive(Default)]
pub struct Variants(OnceLock<Box<Variant>>);

impl Variants {
    fn iter(&self) -> impl Iterator<Item = &Variant> {
        std::iter::successors(self.0.get(), |variant| variant.next.0.get()).map(|variant| &**variant)
    }

    /// Returns the variant for a session's current variables, and its number.
    pub fn find(&self, values: &SessionValues) -> Option<(usize, &Variant)> {
        self.iter().enumerate().find(|(_, variant)| variant.serves(values))
    }

    /// Adds a variant for the current types of `names`, and returns whether it has the step. Only the event loop adds.
    pub fn add(&self, step: Option<Step>, names: &[String], rules: Option<Rules>, values: &SessionValues) -> bool {
        let get_type = |name: &String| (name.clone(), values.variables.lock().unwrap().get_type(name).clone());
        let has_room = self.iter().count() < MAX_VARIANTS;
        let types: Vec<_> = names.iter().filter(|_| has_room).map(get_type).collect();
        let step = step.filter(|_| has_room && types.iter().all(|(_, kind)| *kind != VariableType::Other));
        let shape = rules.filter(|_| has_room).map(|rules| Shape::new(rules, values));
        let end = self.iter().last().map_or(self, |variant| &variant.next);
        end.0.get_or_init(|| Box::new(Variant { types, shape, step, next: Self::default() })).step.is_some()
    }
}
