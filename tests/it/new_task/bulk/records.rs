//! Reading tasks from files and pipes.

use crate::env::{self, Admin, Scratch};

#[test]
fn unusable_files() {
    let broker = env::shared();
    let queue = env::unique("files");
    env::new_task(broker, &queue, &["-f", "/no/such/list"])
        .expect(74)
        .says("cannot read /no/such/list");
    env::new_task(broker, &queue, &["-f", "/"])
        .expect(74)
        .says("cannot read /: is a directory");
    let file = Scratch::file("list", "a\n");
    let unwritable = ["-f", file.as_str(), "--unsent", "/no/such/directory/x"];
    env::new_task(broker, &queue, &unwritable)
        .expect(74)
        .says("cannot write to /no/such/directory/x");
}

#[test]
#[ignore = "slow"]
fn memory_stays_flat_however_long_the_input() {
    let broker = env::shared();
    let admin = Admin::new(broker, "flat");
    let mut sending = env::piped(broker, &admin.queue, &["-f", "-"]);
    let mut stdin = sending.stdin();
    let peak = |lines: u32, stdin: &mut dyn std::io::Write| {
        for number in 0..lines {
            writeln!(stdin, "{number} resize photo.jpg").unwrap();
        }
        let status = std::fs::read_to_string(format!("/proc/{}/status", sending.id())).unwrap();
        let line = status.lines().find(|line| line.starts_with("VmHWM:"));
        let digits = line.unwrap().chars().filter(char::is_ascii_digit);
        digits.collect::<String>().parse::<u32>().unwrap()
    };
    let early = peak(20_000, &mut stdin);
    let late = peak(80_000, &mut stdin);
    assert!(late < 32_000, "{late} KiB");
    assert!(late < early + 4_000, "{early} KiB, then {late} KiB");
    drop(stdin);
    sending
        .ended()
        .expect(0)
        .says("sent 100000, confirmed 100000, failed 0");
}
