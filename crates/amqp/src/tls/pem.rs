//! Loads CA certificates, client certificates and private keys.

use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use std::path::Path;
use wq_base::{Fault, Kind, read_bounded, strip_bom};

/// The size limit of a PEM file. A system's complete CA bundle takes a few hundred KiB.
const MAX_FILE_KIB: u64 = 16 * 1024;

/// Loads the trusted CA certificates from `path`.
pub(super) fn roots(path: &Path) -> Result<RootCertStore, Fault> {
    let file = PemFile::read("--cacert", path)?;

    let mut roots = RootCertStore::empty();
    for certificate in file.certificates()? {
        roots.add(certificate).map_err(|error| {
            file.invalid(&format!("it contains a damaged certificate ({error})"))
        })?;
    }

    Ok(roots)
}

/// Loads the system's CA certificates, or those named by `SSL_CERT_FILE` and `SSL_CERT_DIR`.
pub(super) fn system_roots() -> Result<RootCertStore, Fault> {
    let found = rustls_native_certs::load_native_certs();
    let mut roots = RootCertStore::empty();
    // System stores contain a few certificates that no longer parse. Skip those.
    let (added, _) = roots.add_parsable_certificates(found.certs);
    if added > 0 {
        return Ok(roots);
    }

    let reason = found.errors.first().map(|error| format!(" ({error})"));
    let reason = reason.unwrap_or_default();
    Err(Fault::new(
        Kind::Config,
        format!(
            "no CA certificates were found on this system{reason}; name a file with --cacert, or \
             install the package ca-certificates"
        ),
    ))
}

/// Loads the client certificate, its chain and its private key. Without `key`, the key is read from
/// the certificate file, as curl does.
pub(super) fn client_cert(
    cert: &Path,
    key: Option<&Path>,
    provider: &CryptoProvider,
) -> Result<CertifiedKey, Fault> {
    let cert_file = PemFile::read("--cert", cert)?;
    let chain = cert_file.certificates()?;

    let (key_file, missing_key_hint) = match key {
        Some(path) => (PemFile::read("--key", path)?, ""),
        None => (cert_file.clone(), "; pass the key file with --key"),
    };
    let private_key = key_file.private_key(missing_key_hint)?;

    let signing_key = provider
        .key_provider
        .load_private_key(private_key)
        .map_err(|_| key_file.invalid("its private key is damaged, or of an unsupported type"))?;

    let client_cert = CertifiedKey::new(chain, signing_key);
    if is_other_key(&client_cert) {
        let cert_path = cert_file.path.display();
        return Err(key_file.invalid(&format!(
            "its key does not belong to the certificate in {cert_path}"
        )));
    }
    Ok(client_cert)
}

/// Whether the private key is known not to belong to the certificate.
fn is_other_key(client_cert: &CertifiedKey) -> bool {
    match client_cert.keys_match() {
        Err(rustls::Error::InconsistentKeys(rustls::InconsistentKeys::KeyMismatch)) => true,
        // The broker judges the certificate. It accepts some that rustls does not parse, such as those of X.509
        // version 1 or with an unknown critical extension.
        Err(rustls::Error::InvalidCertificate(_)) => lacks_public_key(client_cert),
        // A key that rustls cannot compare with the certificate may still be valid.
        Ok(()) | Err(_) => false,
    }
}

/// Whether the public key is missing from the bytes of a certificate that rustls does not parse.
fn lacks_public_key(client_cert: &CertifiedKey) -> bool {
    let (Ok(certificate), Some(key)) =
        (client_cert.end_entity_cert(), client_cert.key.public_key())
    else {
        return false;
    };
    !certificate.windows(key.len()).any(|part| *part == *key)
}

const DAMAGED: &str = "it is damaged: the PEM data is incomplete or invalid";

/// The content of a PEM file. The file's path and the command-line option that named it are kept for error messages.
#[derive(Clone)]
struct PemFile<'a> {
    option: &'static str,
    path: &'a Path,
    content: Vec<u8>,
}

impl<'a> PemFile<'a> {
    fn read(option: &'static str, path: &'a Path) -> Result<Self, Fault> {
        let mut file = Self {
            option,
            path,
            content: Vec::new(),
        };

        let content =
            read_bounded(path, MAX_FILE_KIB).map_err(|error| file.invalid(&error.to_string()))?;
        let text = strip_bom(&content).map_err(|reason| file.invalid(&reason))?;
        file.content = normalize(text);

        if file.content.is_empty() {
            return Err(file.invalid("it is empty"));
        }

        Ok(file)
    }

    /// Parses all certificates in file order. Fails if there is none.
    fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, Fault> {
        let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&self.content).collect();
        let found = found.map_err(|_| self.invalid(DAMAGED))?;

        if found.is_empty() {
            return Err(self.invalid("it contains no certificate in PEM form (BEGIN CERTIFICATE)"));
        }
        Ok(found)
    }

    /// Parses the first private key. `hint` is appended to the error if there is none.
    fn private_key(&self, hint: &str) -> Result<PrivateKeyDer<'static>, Fault> {
        // Matches `BEGIN ENCRYPTED PRIVATE KEY` and the older `Proc-Type: 4,ENCRYPTED` header.
        let is_encrypted = self.content.windows(9).any(|part| part == b"ENCRYPTED");
        match PrivateKeyDer::from_pem_slice(&self.content) {
            Ok(key) => Ok(key),
            Err(_) if is_encrypted => Err(self.invalid(
                "its private key is encrypted; give one without a passphrase, in a file that only \
                 you can read: `openssl pkey -in FILE -out NEW`",
            )),
            Err(pem::Error::NoItemsFound) => Err(self.invalid(&format!(
                "it contains no private key in PEM form (BEGIN PRIVATE KEY){hint}"
            ))),
            Err(_) => Err(self.invalid(DAMAGED)),
        }
    }

    fn invalid(&self, reason: &str) -> Fault {
        let text = format!(
            "cannot use {} {}: {reason}",
            self.option,
            self.path.display()
        );
        Fault::new(Kind::Config, text)
    }
}

/// Repairs PEM files that were concatenated, by removing byte order marks and starting each `BEGIN` on a new line. The
/// parser would skip a `BEGIN` that follows such a mark or shares a line with the previous `END`.
fn normalize(pem: &[u8]) -> Vec<u8> {
    String::from_utf8_lossy(pem)
        .replace('\u{feff}', "")
        .replace("----------BEGIN ", "-----\n-----BEGIN ")
        .into_bytes()
}
