"""Turn the mirror's trees into the bound trees from which MySQL's planner builds row programs."""
