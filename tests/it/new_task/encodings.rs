//! Input files with byte order marks, other line endings or other encodings.

use crate::env::{self, Admin, Ended, Scratch};

fn send(admin: &Admin, list: &[u8], options: &[&str]) -> Ended {
    let file = Scratch::file("list", list);
    let arguments = [&["--file", file.as_str()][..], options].concat();
    env::new_task(env::shared(), &admin.queue, &arguments)
}

#[test]
fn list_encodings_are_handled_or_diagnosed() {
    let admin = Admin::new(env::shared(), "saved");
    admin.declare();
    for (list, options, tasks, warning) in [
        (&b"\xef\xbb\xbfa\r\nb\r\n"[..], &[][..], &b"a|b"[..], ""),
        (b"\xff\xfe\xe4\0\r\0\n\0b\0", &[], b"\xc3\xa4|b", ""),
        (b"\xfe\xff\0a\0\r\0b", &[], b"a|b", ""),
        (b"a\rb\rc\r", &[], b"a|b|c", ""),
        (b"caf\xe9\n", &[], b"caf\xe9", ""),
        (b"a\0b\0", &[], b"a\0b\0", "--null"),
        (b"\xff\xfea\rb\0", &["--null"], b"\xff\xfea\rb", ""),
    ] {
        let ended = send(&admin, list, options).expect(0).says(warning);
        let warnings = ended.stderr.matches("warning").count();
        assert_eq!(warnings, usize::from(!warning.is_empty()), "{ended}");
        assert_eq!(admin.bodies().join(&b'|'), tasks);
    }
}

#[test]
fn only_signs_of_a_misread_list_are_printed_despite_quiet() {
    let admin = Admin::new(env::shared(), "misread");
    for (list, advice) in [("[\n  1\n]\n", "jq -c '.[]'"), ("a\rb\n", "tr '\\r'")] {
        send(&admin, list.as_bytes(), &["--quiet"])
            .expect(0)
            .says(advice);
    }
    let corrected = send(&admin, "\u{feff}[1]\n".as_bytes(), &["--quiet"]);
    assert_eq!(corrected.expect(0).stderr, "");
}

#[test]
fn joined_lists_lose_every_byte_order_mark() {
    let admin = Admin::new(env::shared(), "joined");
    // The second of the three files is empty.
    let list = "a\r\n\u{feff}\u{feff}b\r\n\u{feff}\r\n\u{feff}c\r\n";
    let ended = send(&admin, list.as_bytes(), &[]).expect(0);
    assert_eq!(admin.bodies(), [b"a", b"b", b"c"]);
    assert_eq!(ended.stderr.matches("warning").count(), 0, "{ended}");
}

#[test]
fn invisible_characters_are_sent_with_one_warning() {
    let admin = Admin::new(env::shared(), "invisible");
    for (line, warning) in [
        ("b ", "ends with a space"),
        ("b\u{a0}", "ends with a space"),
        ("b\u{feff}c", "contains a byte order mark"),
        // An empty last column, and characters that share bytes with the invisible ones.
        ("b\t", ""),
        (" b c，à", ""),
    ] {
        let list = format!("a\r\n{line}\r\n{line}\r\n");
        let ended = send(&admin, list.as_bytes(), &["--quiet"]).expect(0);
        assert_eq!(admin.bodies(), ["a", line, line].map(str::as_bytes));
        let count = usize::from(!warning.is_empty());
        assert_eq!(ended.stderr.lines().count(), count, "{ended}");
        let warning = format!("task 2 of the list {warning}");
        assert_eq!(ended.stderr.matches(&warning).count(), count, "{ended}");
    }
}

#[test]
fn the_unsent_file_omits_the_byte_order_mark() {
    let list = "\u{feff}a\r\nb\n";
    let file = Scratch::file("list", list);
    let unsent = Scratch::path("unsent");
    let mut command = env::command("new_task");
    command.args(["-u", "amqp://localhost:1", "--retry-for", "0s"]);
    command.args(["--file", file.as_str(), "--unsent", unsent.as_str()]);
    env::spawn(command).ended().expect(69);
    assert_eq!(unsent.read(), b"a\r\nb\n");
}

#[test]
fn password_file_encodings_are_handled_or_diagnosed() {
    let broker = env::shared();
    let queue = env::unique("password");
    let try_with = |password: &[u8]| {
        let file = Scratch::file("password", password);
        env::new_task(broker, &queue, &["--password-file", file.as_str(), "x"])
    };
    try_with("\u{feff}guest\r\n".as_bytes()).expect(0);
    for (password, says) in [
        (&b""[..], "it is empty"),
        (b"\n", "it is empty"),
        (b"guest\n\n", "a blank line after the password"),
        (b"\xff\xfeg\0", "iconv"),
    ] {
        try_with(password).expect(78).says(says);
    }
    Admin::new(broker, "unused").delete_queue(&queue);
}
