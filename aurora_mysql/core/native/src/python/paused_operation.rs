//! Holds an operation of the row writer between Python's answers. Its private fields keep `Send` sound.

use std::pin::Pin;
use std::rc::Rc;
use std::task::{self, Poll, Waker};

use crate::write::request::EncodedRequest;
use crate::write::{Answer, Exchange};

pub struct PausedOperation<T> {
    future: Pin<Box<dyn Future<Output = T>>>,
    exchange: Rc<Exchange>,
}

// SAFETY: Python's garbage collector may drop a writer on any thread. `new` accepts only a closure and a result that are
// `Send`, and lends the exchange only to that closure. So all references to the future's arena and to the exchange are
// in this struct and move with it. The row writer holds no mutex while it pauses.
#[allow(unsafe_code)]
unsafe impl<T: Send> Send for PausedOperation<T> {}

impl<T: Send + 'static> PausedOperation<T> {
    pub fn new(operation: impl AsyncFnOnce(&Exchange) -> T + Send + 'static) -> Self {
        let exchange = Rc::new(Exchange::default());
        let shared = exchange.clone();
        Self { future: Box::pin(async move { operation(&shared).await }), exchange }
    }

    /// Continues the operation, until it ends or has a request.
    pub fn resume(&mut self, answer: Option<Answer>) -> Poll<T> {
        self.exchange.answer.set(answer);
        self.future.as_mut().poll(&mut task::Context::from_waker(Waker::noop()))
    }

    pub fn take_request(&mut self) -> Option<EncodedRequest> {
        self.exchange.request.take()
    }
}
