"""Describes the statements that the core runs by itself. `core/native/src/exec/command.rs` defines the format."""
