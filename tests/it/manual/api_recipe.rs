//! The recipe that calls an API, against a server with a rate limit and a quota.

use super::recipes::script_of;
use crate::env::{self, Shell};
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const KEY: &str = "sk-SECRET";

/// Longer than curl's first delay, which is a second.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// An API that refuses its first request with 429, and echoes as many prompts as its quota allows.
#[derive(Default)]
struct Api {
    quota: usize,
    /// The prompt and the time of each request.
    requests: Vec<(String, Instant)>,
    answered: Vec<String>,
}

impl Api {
    /// Starts the server, and returns its state and its URL.
    fn start(quota: usize) -> (Arc<Mutex<Self>>, String) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let api = Arc::new(Mutex::new(Self {
            quota,
            ..Self::default()
        }));

        let state = Arc::clone(&api);
        std::thread::spawn(move || {
            for socket in listener.incoming() {
                state.lock().unwrap().serve(socket.unwrap());
            }
        });
        (api, url)
    }

    fn serve(&mut self, mut socket: TcpStream) {
        let (head, body) = read_request(&socket);
        let prompt = body["input"].as_str().unwrap().to_owned();
        self.requests.push((prompt.clone(), Instant::now()));

        let status = if !head.contains(&format!("Authorization: Bearer {KEY}\r\n")) {
            "401 Unauthorized".to_owned()
        } else if self.requests.len() == 1 {
            format!(
                "429 Too Many Requests\r\nRetry-After: {}",
                RETRY_AFTER.as_secs()
            )
        } else if self.answered.len() >= self.quota {
            "402 Payment Required".to_owned()
        } else {
            self.answered.push(prompt.clone());
            "200 OK".to_owned()
        };

        let body = match prompt.as_str() {
            "" => String::new(),
            _ => json!({ "echo": prompt }).to_string(),
        };
        let length = body.len();
        let reply = format!(
            "HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
        );
        socket.write_all(reply.as_bytes()).unwrap();
    }
}

fn read_request(socket: &TcpStream) -> (String, Value) {
    let mut reader = BufReader::new(socket);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        assert_ne!(reader.read_line(&mut head).unwrap(), 0);
    }

    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("Content-Length: "));
    let body = reader.take(length.unwrap().parse().unwrap());
    (head, serde_json::from_reader(body).unwrap())
}

fn answers(shell: &Shell) -> Vec<Value> {
    let text = shell.read("answers.jsonl");
    let mut answers: Vec<Value> = text.lines().map(|line| line.parse().unwrap()).collect();
    answers.sort_by_key(|answer| answer["id"].as_u64());
    answers
}

#[test]
#[ignore = "needs curl and jq"]
fn the_job_obeys_a_429_stops_at_its_quota_and_continues() {
    env::require_program("curl");
    env::require_program("jq");
    let (api, url) = Api::start(2);
    let mut shell = Shell::new();
    shell.run(&format!(
        "export API_URL={url} API_KEY={KEY} no_proxy=127.0.0.1"
    ));

    // Other tests may run the recipe on this broker at the same time.
    let name = format!("-q {}", env::unique("answers"));
    let script = script_of("Calling an API").replace("-q answers", &name);
    let first = shell.run(&script);
    assert_eq!(first.code, 0, "{first:#?}");
    assert_eq!(
        answers(&shell),
        [
            json!({ "id": 1, "reply": { "echo": "Translate \"good night\"" } }),
            json!({ "id": 2, "reply": { "echo": "What is in C:\\temp?" } }),
        ]
    );
    let requests = api.lock().unwrap().requests.clone();
    let (refused, refused_at) = &requests[0];
    let (_, repeated_at) = requests
        .iter()
        .rfind(|(prompt, _)| prompt == refused)
        .unwrap();
    assert!(*repeated_at >= *refused_at + RETRY_AFTER);

    // The quota is spent.
    shell.run("seq 3 30 | jq -c '{id: ., prompt: tostring}' >> prompts.jsonl");
    let line = &script[script.find("worker run").unwrap()..];
    let halted = shell.run(line);
    assert_eq!(halted.code, 1, "{halted:#?}");
    assert!(shell.read("answers.log").contains("halted"));
    assert_eq!(answers(&shell).len(), 2);

    // `--max-tasks` caps the calls.
    api.lock().unwrap().quota = 100;
    let fast = line.replace("--rate 60/m", "--rate 100/s");
    let capped = shell.run(&fast.replace("-j 8", "-j 8 --max-tasks 5"));
    assert_eq!(capped.code, 75, "{capped:#?}");
    assert_eq!(api.lock().unwrap().answered.len(), 7);

    let last = shell.run(&fast);
    assert_eq!(last.code, 0, "{last:#?}");
    assert_eq!(answers(&shell).len(), 30);
    assert_eq!(api.lock().unwrap().answered.len(), 30);

    // An empty reply is no answer.
    shell.run(r#"echo '{"id": 31, "prompt": ""}' >> prompts.jsonl"#);
    assert_eq!(shell.run(&fast).code, 1);

    assert_eq!(shell.run(&format!("grep -r {KEY} .")).code, 1);
    shell.delete_jobs();
}
