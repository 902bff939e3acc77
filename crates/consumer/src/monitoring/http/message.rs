//! Parses HTTP requests and serializes responses.

use httparse::{EMPTY_HEADER, Error};

/// HTTP status codes with their reason phrases.
pub(crate) const OK: &str = "200 OK";
pub(crate) const NOT_FOUND: &str = "404 Not Found";
pub(crate) const UNAVAILABLE: &str = "503 Service Unavailable";
const BAD_REQUEST: &str = "400 Bad Request";
const METHOD_NOT_ALLOWED: &str = "405 Method Not Allowed";
const TOO_LARGE: &str = "431 Request Header Fields Too Large";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HttpResponse {
    /// The status code and reason phrase.
    pub status: &'static str,
    /// The media type of the body.
    pub content_type: &'static str,
    pub body: String,
}

impl HttpResponse {
    /// Creates a response with one line of plain text.
    pub(crate) fn line(status: &'static str, text: &str) -> Self {
        Self {
            status,
            content_type: "text/plain; charset=utf-8",
            body: format!("{text}\n"),
        }
    }

    pub(super) fn too_large() -> Self {
        Self::line(TOO_LARGE, "the request is too large")
    }

    /// Serializes the whole response.
    pub(super) fn serialize(&self) -> String {
        self.head() + &self.body
    }

    /// Serializes the status line and headers. The connection is always closed, since health probes need no keep-alive.
    pub(super) fn head(&self) -> String {
        let allow = match self.status {
            METHOD_NOT_ALLOWED => "Allow: GET, HEAD\r\n",
            _ => "",
        };
        format!(
            "HTTP/1.1 {}\r\nContent-Type: {}\r\nContent-Length: {}\r\nCache-Control: no-store\r\n\
             Connection: close\r\n{allow}\r\n",
            self.status,
            self.content_type,
            self.body.len()
        )
    }
}

/// The maximum number of headers in an HTTP request. Metrics scrapers and health probes send about ten.
const MAX_HEADERS: usize = 64;

/// The parts of an HTTP request that the server uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HttpRequest {
    /// Whether the method is HEAD.
    pub(super) is_head: bool,
    /// The path without the query.
    pub path: String,
}

impl HttpRequest {
    /// Parses the bytes received so far. Returns `None` if the headers are incomplete, and the
    /// error response if the request is invalid.
    pub(super) fn parse(bytes: &[u8]) -> Result<Option<Self>, HttpResponse> {
        let bad_request = || HttpResponse::line(BAD_REQUEST, "this is no request");

        let mut headers = [EMPTY_HEADER; MAX_HEADERS];
        let mut head = httparse::Request::new(&mut headers);
        let parsed = head.parse(bytes).map_err(|error| match error {
            Error::TooManyHeaders => HttpResponse::too_large(),
            _ => bad_request(),
        });
        if parsed?.is_partial() {
            return Ok(None);
        }

        if !has_valid_host_count(&head) {
            return Err(bad_request());
        }

        let method = head.method.unwrap_or_default();
        if !matches!(method, "GET" | "HEAD") {
            let text = "only GET and HEAD are served";
            return Err(HttpResponse::line(METHOD_NOT_ALLOWED, text));
        }

        Ok(Some(Self {
            is_head: method == "HEAD",
            path: path(head.path.unwrap_or_default()).to_owned(),
        }))
    }
}

/// HTTP/1.1 requires exactly one `Host` header (RFC 9112, section 3.2). HTTP/1.0 may omit it.
fn has_valid_host_count(head: &httparse::Request<'_, '_>) -> bool {
    let names = head.headers.iter().map(|header| header.name);
    let host_count = names
        .filter(|name| name.eq_ignore_ascii_case("host"))
        .count();

    let is_http_1_1 = head.version == Some(1);
    if is_http_1_1 {
        host_count == 1
    } else {
        host_count <= 1
    }
}

/// Extracts the path from a request target, which may be an absolute URL.
fn path(target: &str) -> &str {
    let target = target.split('?').next().unwrap_or_default();
    match target.split_once("://") {
        Some((scheme, rest)) if !scheme.contains('/') => {
            rest.find('/').map_or("/", |at| &rest[at..])
        }
        _ => target,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_a_request_once_complete() {
        let whole = b"GET /metrics?a=b HTTP/1.1\r\nHost: x\r\n\r\n";
        for end in 0..whole.len() {
            assert_eq!(HttpRequest::parse(&whole[..end]), Ok(None));
        }
        let request = HttpRequest {
            is_head: false,
            path: "/metrics".to_owned(),
        };
        assert_eq!(HttpRequest::parse(whole), Ok(Some(request)));
    }

    #[test]
    fn accepts_absolute_urls() {
        for (target, expected) in [
            ("/metrics", "/metrics"),
            ("http://a:1/metrics?b", "/metrics"),
            ("http://a?b", "/"),
            ("/a://b", "/a://b"),
        ] {
            assert_eq!(path(target), expected, "{target}");
        }
        let old = HttpRequest::parse(b"GET / HTTP/1.0\r\n\r\n");
        assert!(matches!(old, Ok(Some(_))), "HTTP/1.0 needs no Host");
    }

    #[test]
    fn distinguishes_malformed_from_oversized_requests() {
        for bad_request in [
            &b"\x16\x03\x01"[..],
            b"GET\r\n\r\n",
            b"GET / FTP/1\r\n",
            b"GET / HTTP/1.1\r\n\r\n",
            b"GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n",
        ] {
            let rejection = HttpRequest::parse(bad_request).unwrap_err();
            assert_eq!(rejection.status, BAD_REQUEST);
        }
        let many = format!("GET / HTTP/1.1\r\n{}\r\n", "x: y\r\n".repeat(65));
        let rejection = HttpRequest::parse(many.as_bytes()).unwrap_err();
        assert_eq!(rejection.status, TOO_LARGE);
    }
}
