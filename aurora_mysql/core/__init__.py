"""The native core: a Rust extension whose sources are in native/."""
