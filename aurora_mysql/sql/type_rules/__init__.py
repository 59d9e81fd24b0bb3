"""MySQL's types, and its rules for result types, collations and conversions, as pure functions."""
