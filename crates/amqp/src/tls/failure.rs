//! Converts TLS errors to [`Fault`]s.
//!
//! Errors that a retry cannot fix, such as an untrusted certificate or a server that speaks another
//! protocol, get a kind that fails the command immediately.

use super::Peer;
use rustls::pki_types::UnixTime;
use rustls::{AlertDescription, CertificateError, Error};
use std::io;
use std::io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
use std::net::IpAddr;
use std::time::{Duration, SystemTime};
use wq_base::{Fault, Kind, escape};

/// The first two bytes that a TLS server can send: the record type (handshake or alert) and the major version.
const RECORD_PREFIXES: [[u8; 2]; 2] = [[0x16, 3], [0x15, 3]];

impl Peer {
    /// Builds the fault for a failed TLS handshake. `first_bytes` are the first bytes that the server sent, which show
    /// whether it speaks TLS at all.
    pub(super) fn handshake_fault(&self, first_bytes: &[u8], error: &io::Error) -> Fault {
        let is_tls = RECORD_PREFIXES
            .iter()
            .any(|record| first_bytes.starts_with(record));

        match error.get_ref().and_then(|error| error.downcast_ref()) {
            Some(_) if first_bytes.starts_with(b"AMQP") => self.fault(
                Kind::NotAmqp,
                "the broker does not speak TLS on this port; use its TLS port, which is 5671 by \
                 default, or amqp:// for a connection that is not encrypted",
            ),
            Some(_) if !is_tls => self.fault(
                Kind::NotAmqp,
                "the server does not speak TLS; is the port right? AMQP over TLS uses 5671 by default",
            ),
            Some(error) => self.tls_fault(error),
            None => self.socket_fault(error),
        }
    }

    /// Explains a socket error during the handshake.
    pub(super) fn socket_fault(&self, error: &io::Error) -> Fault {
        let is_closed = [UnexpectedEof, ConnectionReset, BrokenPipe].contains(&error.kind());
        if !is_closed {
            let reason = format!("the TLS handshake failed: {error}");
            return self.fault(Kind::Unreachable, &reason);
        }

        let hint = if self.lacks_requested_cert() {
            "the broker requested a client certificate; pass one with --cert and --key"
        } else {
            "is it a TLS port, and is the broker up?"
        };
        let reason = format!("the connection was closed during the TLS handshake; {hint}");
        self.fault(Kind::Unreachable, &reason)
    }

    /// Explains an error of the TLS protocol.
    pub fn tls_fault(&self, error: &Error) -> Fault {
        match error {
            Error::InvalidCertificate(error) => self.certificate_fault(error),
            Error::AlertReceived(alert) => self.alert_fault(*alert),
            Error::PeerIncompatible(reason) => self.incompatible(&format!("{reason:?}")),
            Error::NoCertificatesPresented => self.untrusted("it presented no certificate"),
            other => self.fault(Kind::Unreachable, &format!("TLS failed: {other}")),
        }
    }

    /// Explains why the broker's certificate is not trusted.
    fn certificate_fault(&self, error: &CertificateError) -> Fault {
        let reason = match error {
            CertificateError::UnknownIssuer => {
                let issuer = match &self.tls.cacert {
                    Some(path) => format!("none of the CAs in {}", path.display()),
                    None => "no CA that this system trusts; name its CA with --cacert".to_owned(),
                };
                format!("its certificate is signed by {issuer}")
            }
            CertificateError::NotValidForNameContext { presented, .. } => {
                self.describe_name_mismatch(presented)
            }
            CertificateError::ExpiredContext { time, not_after } => format!(
                "its certificate expired on {}; the local time is {}",
                date(*not_after),
                date(*time)
            ),
            CertificateError::NotValidYetContext { time, not_before } => format!(
                "its certificate is valid from {}, but the local time is {}",
                date(*not_before),
                date(*time)
            ),
            CertificateError::Revoked => "its certificate is revoked".to_owned(),
            CertificateError::BadSignature => {
                "the signature on its certificate is wrong".to_owned()
            }
            CertificateError::Other(error) if error.to_string() == "CaUsedAsEndEntity" => {
                "its certificate is a CA certificate, as most self-signed ones are; the broker \
                 needs a server certificate signed by that CA"
                    .to_owned()
            }
            error if is_version_1(error) => format!(
                "its certificate is of X.509 version 1, and so has no subjectAltName; {}",
                self.how_to_add_name()
            ),
            other => format!("its certificate cannot be used ({})", describe(other)),
        };

        self.untrusted(&reason)
    }

    fn describe_name_mismatch(&self, presented: &[String]) -> String {
        // Extract the bare names from the certificate's names, which rustls formats as `DnsName("localhost")` and
        // `IpAddress(127.0.0.1)`.
        let names: Vec<_> = presented
            .iter()
            .map(|name| name.split_once('(').map_or(name.as_str(), |(_, rest)| rest))
            .map(|name| escape(name.trim_matches(['"', '(', ')']).as_bytes()))
            .collect();
        let host = escape(self.host.as_bytes());

        match names.as_slice() {
            [] => format!(
                "its certificate has no subjectAltName, and a common name (CN) does not count; {}",
                self.how_to_add_name()
            ),
            names => format!(
                "its certificate is not for `{host}`, but for {}; use that name in the URL",
                names.join(", ")
            ),
        }
    }

    fn how_to_add_name(&self) -> String {
        let kind = match self.host.parse::<IpAddr>() {
            Ok(_) => "IP",
            Err(_) => "DNS",
        };
        format!(
            "sign the broker's certificate again with `openssl x509 -req ... -extfile FILE`, where FILE has the line \
             `subjectAltName={kind}:{}`",
            escape(self.host.as_bytes())
        )
    }

    fn untrusted(&self, reason: &str) -> Fault {
        self.fault(
            Kind::Config,
            &format!("the broker is not trusted: {reason}"),
        )
    }

    /// Explains a fatal alert from the server.
    fn alert_fault(&self, alert: AlertDescription) -> Fault {
        use AlertDescription as Alert;
        match alert {
            Alert::CertificateRequired
            | Alert::HandshakeFailure
            | Alert::BadCertificate
            | Alert::AccessDenied
                if self.lacks_requested_cert() =>
            {
                let reason =
                    "the broker requires a client certificate; pass one with --cert and --key";
                self.fault(Kind::Refused, reason)
            }
            Alert::CertificateExpired => self.certificate_refused("it has expired"),
            Alert::CertificateRevoked => self.certificate_refused("it is revoked"),
            Alert::UnknownCA => self.certificate_refused("it does not know the CA that signed it"),
            Alert::BadCertificate
            | Alert::UnsupportedCertificate
            | Alert::CertificateUnknown
            | Alert::CertificateRequired
            | Alert::AccessDenied
            | Alert::DecryptError => self.certificate_refused(&format!("{alert:?}")),
            Alert::ProtocolVersion | Alert::HandshakeFailure | Alert::InsufficientSecurity => {
                self.incompatible(&format!("TLS alert {alert:?}"))
            }
            Alert::UnrecognisedName => self.untrusted("it does not recognize the URL's host name"),
            other => self.fault(
                Kind::Unreachable,
                &format!("the broker ended the TLS handshake: {other:?}"),
            ),
        }
    }

    fn certificate_refused(&self, reason: &str) -> Fault {
        let certificate = match &self.tls.cert {
            Some(path) => format!("the certificate in {}", path.display()),
            None => "this client's credentials".to_owned(),
        };
        self.fault(
            Kind::Refused,
            &format!("the broker refused {certificate}: {reason}"),
        )
    }

    fn incompatible(&self, reason: &str) -> Fault {
        self.fault(
            Kind::Config,
            &format!(
                "the broker has no TLS version or cipher in common with this client, which \
                speaks TLS 1.2 and 1.3 ({reason})"
            ),
        )
    }

    pub(super) fn fault(&self, kind: Kind, reason: &str) -> Fault {
        Fault::new(kind, format!("cannot connect to {}: {reason}", self.url))
    }
}

/// Whether `error` is about a certificate without extensions, as OpenSSL's plain `x509 -req` makes before version 3.2.
fn is_version_1(error: &CertificateError) -> bool {
    describe(error) == "UnsupportedCertVersion"
}

/// Returns the name of `error`, without the types that wrap it.
fn describe(error: &CertificateError) -> String {
    match error {
        CertificateError::Other(inner) => inner.to_string(),
        _ => error.to_string(),
    }
}

/// Formats `time` as a UTC timestamp.
fn date(time: UnixTime) -> humantime::Rfc3339Timestamp {
    /// The last second of the year 9999, the latest time that RFC 3339 can represent.
    const MAX_SECONDS: u64 = 253_402_300_799;
    let since_epoch = Duration::from_secs(time.as_secs().min(MAX_SECONDS));
    humantime::format_rfc3339_seconds(SystemTime::UNIX_EPOCH + since_epoch)
}
