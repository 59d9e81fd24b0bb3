//! The native core of aurora-mysql, which Python imports as `aurora_mysql.core._native`.

#[pyo3::pymodule]
mod _native {}
