//! Converts between Python objects and values.

use std::os::fd::{BorrowedFd, OwnedFd, RawFd};

use pyo3::exceptions::{PyOSError, PyRuntimeError};
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyBytes, PyFloat, PyInt, PyString, PyTuple};
use pyo3::{IntoPyObjectExt, intern};

use crate::base::error::Error;
use crate::context::Tag;
use crate::values::{DAY_US, EPOCH_ORDINAL, Value, Values, is_calendar_day};

/// The arguments that encode and decode a string with lone surrogates, which stand for invalid bytes in SQL text.
pub const SURROGATES: (&str, &str) = ("utf-8", "surrogatepass");

struct Classes {
    decimal: Py<PyAny>,
    date: Py<PyAny>,
    datetime: Py<PyAny>,
    timedelta: Py<PyAny>,
    epoch: Py<PyAny>,
    microsecond: Py<PyAny>,
}

static CLASSES: PyOnceLock<Classes> = PyOnceLock::new();

/// The class of zero dates, and the function that builds one.
static ZERO_DATES: PyOnceLock<(Py<PyAny>, Py<PyAny>)> = PyOnceLock::new();

#[pyfunction]
pub fn register_zero_dates(py: Python, zero_date: Py<PyAny>, decode: Py<PyAny>) {
    ZERO_DATES.get_or_init(py, || (zero_date, decode));
}

fn zero_dates(py: Python<'_>) -> PyResult<&(Py<PyAny>, Py<PyAny>)> {
    ZERO_DATES.get(py).ok_or_else(|| PyRuntimeError::new_err("register_zero_dates was not called"))
}

fn classes(py: Python<'_>) -> PyResult<&Classes> {
    CLASSES.get_or_try_init(py, || {
        let module = py.import("datetime")?;
        let (datetime, timedelta) = (module.getattr("datetime")?, module.getattr("timedelta")?);
        Ok(Classes {
            decimal: py.import("decimal")?.getattr("Decimal")?.unbind(),
            date: module.getattr("date")?.unbind(),
            epoch: datetime.call1((1970, 1, 1))?.unbind(),
            microsecond: timedelta.call1((0, 0, 1))?.unbind(),
            datetime: datetime.unbind(),
            timedelta: timedelta.unbind(),
        })
    })
}

/// Returns the value of None, an int, a str or bytes. Returns `None` for other objects, and for invalid text.
pub fn borrow_simple<'a>(object: &'a Bound<PyAny>) -> Option<Value<'a>> {
    if object.is_none() {
        Some(Value::Null)
    } else if object.is_instance_of::<PyInt>() {
        object.extract::<i64>().map(i128::from).or_else(|_| object.extract()).ok().map(Value::Int)
    } else if let Ok(text) = object.cast::<PyString>() {
        text.to_str().ok().map(|text| Value::Text(text.as_bytes()))
    } else {
        object.cast::<PyBytes>().ok().map(|data| Value::Bytes(data.as_bytes()))
    }
}

/// Replaces the contents of `out` with the encoded row.
pub fn encode_tuple(tuple: &Bound<PyTuple>, out: &mut Vec<u8>) -> PyResult<()> {
    out.clear();
    tuple.iter_borrowed().try_for_each(|object| encode_value(&object, out))
}

pub fn encode_row(tuple: &Bound<PyTuple>) -> PyResult<Vec<u8>> {
    let mut row = Vec::with_capacity(256);
    encode_tuple(tuple, &mut row).map(|()| row)
}

/// Appends a value to an encoded row.
pub fn encode_value(object: &Bound<PyAny>, out: &mut Vec<u8>) -> PyResult<()> {
    match borrow_simple(object) {
        Some(value) => value.write(out),
        None => encode_other(object, out)?,
    }
    Ok(())
}

fn encode_other(object: &Bound<PyAny>, out: &mut Vec<u8>) -> PyResult<()> {
    let py = object.py();
    let (classes, class) = (classes(py)?, object.get_type());
    let digits;
    let value = if class.is(&classes.decimal) {
        // str() is much faster than format(), but sometimes uses an exponent.
        let text = object.str()?;
        let has_exponent = text.to_str()?.contains('E');
        digits = if has_exponent { object.call_method1(intern!(py, "__format__"), ("f",))?.str()? } else { text };
        Value::Decimal(digits.to_str()?.as_bytes())
    } else if class.is(&classes.datetime) {
        Value::DateTime(object.sub(&classes.epoch)?.floor_div(&classes.microsecond)?.extract()?)
    } else if class.is(&classes.date) {
        Value::Date(object.call_method0(intern!(py, "toordinal"))?.extract::<i64>()? - EPOCH_ORDINAL)
    } else if class.is(&classes.timedelta) {
        Value::Time(object.floor_div(&classes.microsecond)?.extract()?)
    } else if class.is(&zero_dates(py)?.0) {
        let time_us: i64 = object.getattr("microseconds")?.extract()?;
        if object.getattr("clock")?.is_none() { Value::Date(time_us / DAY_US) } else { Value::DateTime(time_us) }
    } else if let Ok(number) = object.cast::<PyFloat>() {
        Value::Float(number.value())
    } else if let Ok(data) = object.cast::<pyo3::types::PyByteArray>() {
        Value::Bytes(&data.to_vec()).write(out);
        return Ok(());
    } else if object.is_instance_of::<PyInt>() {
        // No column stores this value or the next, but a statement may search for them and lock them.
        digits = object.str()?;
        Value::Decimal(digits.to_str()?.as_bytes())
    } else if object.is_instance_of::<PyString>() {
        Value::Text(object.call_method1("encode", SURROGATES)?.cast::<PyBytes>()?.as_bytes()).write(out);
        return Ok(());
    } else {
        return Err(Error::Unstorable("a value has no storage type").into());
    };
    value.write(out);
    Ok(())
}

pub fn to_object<'py>(py: Python<'py>, value: Value) -> PyResult<Bound<'py, PyAny>> {
    let zero_date = |days: i64, clock_us: Option<i64>| zero_dates(py)?.1.bind(py).call1((days, clock_us));
    let duration = |time_us: i64| classes(py)?.microsecond.bind(py).mul(time_us);
    match value {
        Value::Null => Ok(py.None().into_bound(py)),
        Value::Int(number) => match i64::try_from(number) {
            Ok(small) => small.into_bound_py_any(py),
            Err(_) => number.into_bound_py_any(py),
        },
        Value::Float(number) => number.into_bound_py_any(py),
        Value::Text(data) => PyString::from_bytes(py, data)
            .map(Bound::into_any)
            .or_else(|_| PyBytes::new(py, data).call_method1("decode", SURROGATES)),
        Value::Bytes(data) => Ok(PyBytes::new(py, data).into_any()),
        Value::Decimal(digits) => classes(py)?.decimal.bind(py).call1((PyString::from_bytes(py, digits)?,)),
        Value::Date(days) if is_calendar_day(days) => {
            classes(py)?.date.bind(py).call_method1(intern!(py, "fromordinal"), (days + EPOCH_ORDINAL,))
        }
        Value::Date(days) => zero_date(days, None),
        Value::DateTime(time_us) if is_calendar_day(time_us.div_euclid(DAY_US)) => {
            classes(py)?.epoch.bind(py).add(duration(time_us)?)
        }
        Value::DateTime(time_us) => zero_date(time_us.div_euclid(DAY_US), Some(time_us.rem_euclid(DAY_US))),
        Value::Time(time_us) => duration(time_us),
    }
}

pub fn to_tuple<'py>(py: Python<'py>, row: Values) -> PyResult<Bound<'py, PyTuple>> {
    let mut objects = Vec::with_capacity(32);
    for value in row {
        objects.push(to_object(py, value)?);
    }
    PyTuple::new(py, objects)
}

pub fn untag(py: Python, tag: &Tag) -> Py<PyAny> {
    tag.downcast_ref::<Py<PyAny>>().expect("a tag is a Python object").clone_ref(py)
}

/// Returns a new descriptor for a Python file or socket.
pub fn duplicate_descriptor(file: &Bound<PyAny>) -> PyResult<OwnedFd> {
    let descriptor: RawFd = file.call_method0("fileno")?.extract()?;
    if descriptor < 0 {
        return Err(PyOSError::new_err("the socket is closed"));
    }
    // SAFETY: the descriptor is open, and no Python code can close it before it is duplicated, because this thread
    // holds the GIL.
    #[allow(unsafe_code)]
    Ok(unsafe { BorrowedFd::borrow_raw(descriptor) }.try_clone_to_owned()?)
}
