//! Propagates W3C trace context from the environment to task headers.

use super::user_header::Header;

/// The trace context fields, as pairs of header and environment variable.
pub const TRACE_CONTEXT: [(&str, &str); 3] = [
    ("traceparent", "TRACEPARENT"),
    ("tracestate", "TRACESTATE"),
    ("baggage", "BAGGAGE"),
];

/// The maximum length in bytes of a trace context value that is propagated. The W3C Baggage standard requires support
/// for at least this length.
const VALUE_MAX: usize = 8192;

/// Whether `value` is acceptable in a trace context field.
pub fn is_valid_trace_value(value: &str) -> bool {
    (1..=VALUE_MAX).contains(&value.len()) && !value.contains(char::is_control)
}

/// Builds trace headers from the environment, which is read through `variable`. Headers that are
/// already in `given` are left out.
pub fn trace_headers(given: &[Header], variable: impl Fn(&str) -> Option<String>) -> Vec<Header> {
    let is_given = |name: &str| {
        given
            .iter()
            .any(|header| header.name.eq_ignore_ascii_case(name))
    };

    // If the user gave a `traceparent` header, ignore the environment's `tracestate`, which belongs to another trace.
    let is_another_trace = is_given("traceparent");
    let wanted = TRACE_CONTEXT
        .into_iter()
        .filter(|(header, _)| !(is_given(header) || is_another_trace && *header == "tracestate"));
    let found = wanted.filter_map(|(header, name)| {
        let value = variable(name).filter(|value| is_valid_trace_value(value))?;
        Some(Header {
            name: header.to_owned(),
            value,
        })
    });
    found.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(given: &[&str], variables: &[(&str, &str)]) -> Vec<String> {
        let given: Vec<Header> = given.iter().map(|text| text.parse().unwrap()).collect();
        let variable = |name: &str| {
            let found = variables.iter().find(|(known, _)| *known == name);
            found.map(|(_, value)| (*value).to_owned())
        };
        let headers = trace_headers(&given, variable).into_iter();
        headers
            .map(|Header { name, value }| format!("{name}={value}"))
            .collect()
    }

    const ALL: [(&str, &str); 4] = [
        ("TRACEPARENT", "00-a-b-01"),
        ("TRACESTATE", "v=1"),
        ("BAGGAGE", "user=x"),
        ("PATH", "/bin"),
    ];

    #[test]
    fn variables_become_headers() {
        let expected = ["traceparent=00-a-b-01", "tracestate=v=1", "baggage=user=x"];
        assert_eq!(headers(&[], &ALL), expected);
        assert!(headers(&[], &[]).is_empty());
    }

    #[test]
    fn explicit_headers_take_precedence() {
        assert_eq!(
            headers(&["Baggage=mine"], &ALL),
            ["traceparent=00-a-b-01", "tracestate=v=1"]
        );
        // An explicit parent does not inherit the environment's state.
        assert_eq!(
            headers(&["traceparent=00-c-d-01"], &ALL),
            ["baggage=user=x"]
        );
    }

    #[test]
    fn invalid_values_are_omitted() {
        let long = "x".repeat(VALUE_MAX + 1);
        for value in ["", "a\nb", long.as_str()] {
            assert!(headers(&[], &[("TRACEPARENT", value)]).is_empty());
        }
    }
}
