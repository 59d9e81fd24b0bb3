//! The Python classes that write binary log events.

use std::collections::{BTreeMap, btree_map::Entry};
use std::sync::{Arc, Mutex};

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyString};

use super::rows::{Projection, to_row_set};
use crate::binlog::events::{self, Chunk, Event, Log, Origin, XID};
use crate::binlog::images::{Column, append_image};
use crate::binlog::released_keys::ReleasedKeys;
use crate::binlog::transactions::{Change, Mode, Table, TableRows, Write, count_transactions, encode_writes, split};
use crate::binlog::{Conversion, Failure};
use crate::redo::history::{LoggedStep, read_steps};
use crate::values::Values;

impl From<PyErr> for Failure {
    fn from(error: PyErr) -> Self {
        Self::Other(error.into())
    }
}

impl From<Failure> for PyErr {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Unfit => PyValueError::new_err("MySQL can't store a value"),
            Failure::Other(error) => {
                error.downcast().map_or_else(|other| PyValueError::new_err(other.to_string()), |it| *it)
            }
        }
    }
}

#[pyfunction]
pub fn frame_event(event: Event, time_us: u64, server_id: u32, end_position: u64, has_checksum: bool) -> Vec<u8> {
    let mut out = Vec::new();
    events::frame(&event, Origin { time_us, server_id }, end_position, has_checksum, &mut out);
    out
}

fn wrap_conversion(function: Py<PyAny>) -> Conversion {
    Box::new(move |text, out| {
        let data: Option<Vec<u8>> =
            Python::attach(|py| function.bind(py).call1((PyString::from_bytes(py, text)?,))?.extract())?;
        data.map(|data| out.extend(data)).ok_or(Failure::Unfit)
    })
}

fn wrap_projection(projection: Py<Projection>) -> Conversion {
    Box::new(move |row, out| Ok(projection.get().append(&Values(row).collect::<Vec<_>>(), out)?))
}

#[pyclass(frozen)]
pub struct RowEncoder(Arc<Table>);

#[pymethods]
impl RowEncoder {
    #[new]
    fn new(
        columns: Vec<(usize, String, Option<Py<PyAny>>)>,
        bodies: [Vec<u8>; 3],
        rules: [Vec<u8>; 3],
        unique: Vec<Py<Projection>>,
        arrays: Vec<usize>,
    ) -> PyResult<Self> {
        let columns = columns.into_iter().map(|(position, format, function)| {
            let format = serde_json::from_str(&format).map_err(|error| PyValueError::new_err(error.to_string()))?;
            Ok(Column { position, format, conversion: function.map(wrap_conversion) })
        });
        let (columns, unique) = (columns.collect::<PyResult<_>>()?, unique.into_iter().map(wrap_projection).collect());
        let [table_map, rows_header, incident] = bodies;
        Ok(Self(Arc::new(Table { columns, table_map, rows_header, incident, rules, unique, arrays })))
    }

    fn encode_images(&self, rows: &Bound<PyAny>) -> PyResult<Vec<u8>> {
        let mut out = Vec::new();
        to_row_set(rows)?.iter().try_for_each(|row| append_image(&self.0.columns, row.0, &mut out))?;
        Ok(out)
    }
}

/// The upserts, their old values, the deleted rows, and the transactions.
type Fields<'py> = (Bound<'py, PyAny>, Option<Bound<'py, PyAny>>, Bound<'py, PyAny>, Option<Vec<u8>>);

#[pyclass(frozen)]
pub struct RowTransactions {
    tables: Vec<(Arc<Table>, Vec<Change>)>,
    /// By the number of a transaction, the writes that replace its rows in `tables`.
    histories: BTreeMap<usize, Vec<Write>>,
}

fn read_histories(data: &[u8], find_encoder: &Bound<PyAny>) -> PyResult<BTreeMap<usize, Vec<Write>>> {
    let mut histories = BTreeMap::<_, Vec<_>>::new();
    let mut encoders = BTreeMap::<_, Option<Bound<RowEncoder>>>::new();
    for LoggedStep { transaction, table, checks_foreign_keys, before, after } in read_steps(data)? {
        let encoder = match encoders.entry(table) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(find_encoder.call1((table,))?.extract()?),
        };
        let mode = if checks_foreign_keys { Mode::Checked } else { Mode::Unchecked };
        let write = encoder.as_ref().map(|encoder| Write { table: encoder.get().0.clone(), mode, before, after });
        histories.entry(transaction.into()).or_default().extend(write);
    }
    Ok(histories)
}

#[pymethods]
impl RowTransactions {
    #[new]
    fn new(
        tables: Vec<(Bound<RowEncoder>, Vec<Fields>)>,
        history: &[u8],
        find_encoder: &Bound<PyAny>,
    ) -> PyResult<Self> {
        let convert = |(upserts, old_values, deleted, transactions): Fields| {
            Ok(Change {
                upserts: to_row_set(&upserts)?,
                old_values: old_values.as_ref().map(to_row_set).transpose()?,
                deleted: to_row_set(&deleted)?,
                transactions: transactions.unwrap_or_default(),
            })
        };
        let tables = (tables.into_iter()).map(|(table, changes)| {
            Ok((table.get().0.clone(), changes.into_iter().map(convert).collect::<PyResult<_>>()?))
        });
        Ok(Self { tables: tables.collect::<PyResult<_>>()?, histories: read_histories(history, find_encoder)? })
    }

    fn __len__(&self) -> usize {
        self.tables.iter().flat_map(|(_, changes)| changes).map(count_transactions).max().unwrap_or(1)
    }
}

impl RowTransactions {
    fn split(&self) -> Result<Vec<Vec<TableRows<'_>>>, Failure> {
        let mut transactions: Vec<_> = std::iter::repeat_with(Vec::new).take(self.__len__()).collect();
        self.tables.iter().try_for_each(|(table, changes)| split(table, changes, &mut transactions))?;
        Ok(transactions)
    }

    /// Appends the events of the transaction `number`, whose net effect is `tables`, or returns an incident.
    fn encode(
        &self,
        number: usize,
        tables: &[TableRows],
        events: &mut Vec<Event>,
        released: Option<&ReleasedKeys>,
    ) -> Result<Option<Event>, Failure> {
        match self.histories.get(&number) {
            Some(writes) => encode_writes(writes, events),
            None => tables.iter().find_map(|table| table.encode(events, released).transpose()).transpose(),
        }
    }
}

#[pyclass]
pub struct PartEncoder(ReleasedKeys);

#[pymethods]
impl PartEncoder {
    #[new]
    fn new() -> Self {
        Self(ReleasedKeys::default())
    }

    fn record_released_keys(&mut self, part: &RowTransactions) -> PyResult<()> {
        Ok(part.split()?.iter().flatten().try_for_each(|rows| rows.record_released_keys(&mut self.0))?)
    }

    fn encode(&self, part: &RowTransactions) -> PyResult<Vec<Event>> {
        let mut events = Vec::new();
        let incident = part.encode(0, &part.split()?[0], &mut events, Some(&self.0))?;
        Ok(incident.map_or(events, |incident| vec![incident]))
    }
}

#[pyclass(frozen)]
pub struct EventWriter {
    log: Mutex<Log>,
    begin: Event,
    commit: Event,
}

#[pymethods]
impl EventWriter {
    #[new]
    fn new(
        uuid: [u8; 16],
        server_version: u32,
        end: (u64, u64),
        file: (u64, u64),
        begin: Event,
        commit: Event,
    ) -> Self {
        let log = Log { uuid, server_version, offset: end.0, next_gtid: end.1, tagged: None, file, chunks: Vec::new() };
        Self { log: log.into(), begin, commit }
    }

    #[getter]
    fn offset(&self) -> u64 {
        self.log.lock().unwrap().offset
    }

    #[getter]
    fn next_gtid(&self) -> u64 {
        self.log.lock().unwrap().next_gtid
    }

    fn use_tag(&self, tagged: Option<(String, u64)>) {
        self.log.lock().unwrap().tagged = tagged;
    }

    fn start_file(&self, magic: &[u8], server_version: u32) {
        let mut log = self.log.lock().unwrap();
        log.file = (log.offset, 0);
        log.server_version = server_version;
        log.reserve(magic.len()).extend_from_slice(magic);
    }

    fn add_event(&self, event: Event, time_us: u64, server_id: u32) {
        self.log.lock().unwrap().add_event(&event, Origin { time_us, server_id });
    }

    fn add_transaction(&self, events: Vec<Event>, time_us: u64, server_id: u32, commit_time_us: u64, is_ddl: bool) {
        self.log.lock().unwrap().add_transaction(&events, Origin { time_us, server_id }, commit_time_us, is_ddl);
    }

    fn add_gtid(&self, count: usize, body_bytes: usize, time_us: u64, server_id: u32) {
        self.log.lock().unwrap().add_gtid((count, body_bytes), Origin { time_us, server_id }, time_us, false);
    }

    fn add_rows(&self, rows: &RowTransactions, time_us: u64, server_id: u32) -> PyResult<()> {
        for (number, tables) in rows.split()?.iter().enumerate() {
            let mut events = vec![self.begin.clone()];
            let incident = rows.encode(number, tables, &mut events, None)?;
            let mut log = self.log.lock().unwrap();
            match incident {
                // The transaction is committed, and another attempt would fail too. Replicas stop at an incident.
                Some(incident) => events = vec![incident],
                None if events.len() == 1 => events.push(self.commit.clone()),
                None => events.push((XID, log.next_gtid.to_le_bytes().into(), 0)),
            }
            log.add_transaction(&events, Origin { time_us, server_id }, time_us, false);
        }
        Ok(())
    }

    fn take_chunks<'py>(&self, py: Python<'py>, takes_last: bool) -> Vec<(u64, u64, Bound<'py, PyBytes>)> {
        let mut log = self.log.lock().unwrap();
        let count = log.chunks.len().saturating_sub((!takes_last).into());
        let chunks: Vec<Chunk> = log.chunks.drain(..count).collect();
        drop(log);
        chunks.into_iter().map(|(offset, gtid, data)| (offset, gtid, PyBytes::new(py, &data))).collect()
    }
}
