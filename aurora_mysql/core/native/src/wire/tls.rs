//! A TLS 1.3 connection without socket I/O, and the configuration for SQL clients.
//!
//! TLS 1.2 is left to OpenSSL. It cannot update its keys, so rustls closes an AES-GCM connection after 2^24 records,
//! which a busy client receives in minutes.

use std::io::{BufRead, ErrorKind, Write};
use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};
use rustls::crypto::ring::{self, Ticketer};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::server::NoServerSessionStorage;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::TLS13;
use rustls::{Connection, HandshakeKind, ServerConfig, ServerConnection};

#[derive(Clone, Debug)]
pub struct TlsError(pub String);

impl<E: std::error::Error> From<E> for TlsError {
    fn from(error: E) -> Self {
        Self(error.to_string())
    }
}

#[expect(deprecated, reason = "ring lacks post-quantum key exchange, but avoids a second crypto library")]
pub(super) fn create_provider() -> CryptoProvider {
    ring::default_provider()
}

/// Holds one configuration for each key exchange group.
///
/// Given several groups, rustls picks its favourite even if the client sent a key share for another. That costs a round
/// trip, after which it is too late to leave the client to OpenSSL.
pub struct TlsConfig(Vec<Arc<ServerConfig>>);

impl TlsConfig {
    /// Takes DER certificates, a PKCS #8 key, and the IANA numbers of the allowed cipher suites in order of preference.
    pub fn new(chain: Vec<Vec<u8>>, key: Vec<u8>, cipher_suites: &[u16]) -> Result<Self, TlsError> {
        let mut provider = create_provider();
        let find_suite = |id: &u16| provider.cipher_suites.iter().find(|suite| u16::from(suite.suite()) == *id);
        provider.cipher_suites = cipher_suites.iter().filter_map(find_suite).copied().collect();
        let chain = chain.into_iter().map(Into::into).collect();
        let identity = CertifiedKey::from_der(chain, PrivatePkcs8KeyDer::from(key).into(), &provider)?;
        let (resolver, ticketer) = (Arc::new(SingleCertAndKey::from(identity)), Ticketer::new()?);
        let mut configs = Vec::new();
        for group in [X25519, SECP256R1, SECP384R1] {
            let provider = CryptoProvider { kx_groups: vec![group], ..provider.clone() };
            let mut config = ServerConfig::builder_with_provider(Arc::new(provider))
                .with_protocol_versions(&[&TLS13])?
                .with_no_client_auth()
                .with_cert_resolver(resolver.clone());
            config.ignore_client_order = true;
            config.ticketer = ticketer.clone();
            config.session_storage = Arc::new(NoServerSessionStorage {});
            configs.push(Arc::new(config));
        }
        Ok(Self(configs))
    }

    /// Starts a session if `client_hello` settles all parameters.
    ///
    /// After an error nothing has been sent, so another TLS library can still answer the same message.
    pub fn accept(&self, client_hello: &[u8]) -> Result<TlsSession, TlsError> {
        let mut result = TlsSession::start(&self.0[0], client_hello);
        for config in &self.0[1..] {
            result = result.or_else(|_| TlsSession::start(config, client_hello));
        }
        result
    }
}

pub struct TlsSession {
    connection: Connection,
    has_peer_closed: bool,
    failure: Option<TlsError>,
}

impl TlsSession {
    pub(super) fn new(mut connection: Connection) -> Self {
        connection.set_buffer_limit(None);
        Self { connection, has_peer_closed: false, failure: None }
    }

    fn start(config: &Arc<ServerConfig>, client_hello: &[u8]) -> Result<Self, TlsError> {
        let mut session = Self::new(ServerConnection::new(config.clone())?.into());
        session.decrypt(client_hello, &mut Vec::new())?;
        match session.connection.handshake_kind() {
            Some(HandshakeKind::Full | HandshakeKind::Resumed) => Ok(session),
            _ => Err(TlsError("the negotiation needs more than one record from the client".into())),
        }
    }

    /// Consumes all of `ciphertext`, and appends the data of its complete records to `plaintext`.
    ///
    /// After an error every later call fails too, so one thread can leave the error for another to handle.
    pub fn decrypt(&mut self, ciphertext: &[u8], plaintext: &mut Vec<u8>) -> Result<(), TlsError> {
        if self.failure.is_none() {
            self.failure = self.read_records(ciphertext, plaintext).err();
        }
        self.failure.clone().map_or(Ok(()), Err)
    }

    fn read_records(&mut self, mut ciphertext: &[u8], plaintext: &mut Vec<u8>) -> Result<(), TlsError> {
        while !ciphertext.is_empty() {
            if self.connection.read_tls(&mut ciphertext)? == 0 {
                return Err(TlsError("received data after close_notify".into()));
            }
            self.has_peer_closed = self.connection.process_new_packets()?.peer_has_closed();
            let mut reader = self.connection.reader();
            loop {
                let chunk = match reader.fill_buf() {
                    Ok([]) => break,
                    Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                    result => result?,
                };
                plaintext.extend_from_slice(chunk);
                let length = chunk.len();
                reader.consume(length);
            }
        }
        Ok(())
    }

    /// Appends pending protocol records to `ciphertext`, followed by the records for `plaintext`.
    ///
    /// A failed session sends only its alert. `decrypt` reports the failure.
    pub fn encrypt(&mut self, plaintext: &[u8], ciphertext: &mut Vec<u8>) {
        if self.failure.is_none() {
            self.failure = self.connection.writer().write_all(plaintext).err().map(TlsError::from);
        }
        while self.connection.wants_write() {
            self.connection.write_tls(ciphertext).expect("writing to a vector cannot fail");
        }
    }

    /// Queues the close_notify alert for the next call of `encrypt`.
    pub fn close(&mut self) {
        self.connection.send_close_notify();
    }

    pub fn is_established(&self) -> bool {
        !self.connection.is_handshaking()
    }

    /// Returns whether the peer's close_notify alert has arrived.
    pub fn has_peer_closed(&self) -> bool {
        self.has_peer_closed
    }

    /// Returns the peer's DER certificate, once the peer has proved that it has the key.
    pub fn peer_certificate(&self) -> Option<&[u8]> {
        self.connection.peer_certificates().filter(|_| self.is_established())?.first().map(AsRef::as_ref)
    }

    /// Returns the suite's IANA number, or 0 before it is negotiated.
    pub fn cipher_suite(&self) -> u16 {
        self.connection.negotiated_cipher_suite().map_or(0, |suite| suite.suite().into())
    }

    pub fn version(&self) -> &'static str {
        "TLSv1.3"
    }
}
