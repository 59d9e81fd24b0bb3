"""Lowers a bound tree to a program for the row executor. `core/native/src/exec/plan.rs` defines the instructions."""
