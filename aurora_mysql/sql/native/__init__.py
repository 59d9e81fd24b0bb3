"""Plans statements for the executor of the native core. `core/native/src/exec/plan.rs` defines the plan format."""
