//! Looks at the index of results, and writes to it as earlier releases do.

use super::{Admin, shared, wait_for};
use amiquip::{AmqpValue, FieldTable};

pub const INDEX: &str = ".index.results";

pub fn name(admin: &Admin, suffix: &str) -> String {
    format!("{}{suffix}", admin.queue)
}

/// Whether any of these queues exists. Unlike a passive declare, this does not postpone an expiry.
pub fn has_any(admin: &Admin, suffixes: &[&str]) -> bool {
    let lookups = suffixes.iter().map(|suffix| {
        let queue = format!(
            r#"rabbit_misc:r(<<"/">>, queue, <<"{}">>)"#,
            name(admin, suffix)
        );
        format!("element(1, rabbit_amqqueue:lookup({queue}))")
    });
    let script = format!("[{}].", lookups.collect::<Vec<_>>().join(","));
    shared().ctl(&["eval", &script]).contains("ok")
}

pub fn has_index(admin: &Admin) -> bool {
    has_any(admin, &[INDEX])
}

pub fn wait_for_expiry(admin: &Admin, suffixes: &[&str]) {
    wait_for("the expiry", || {
        // Each check starts an Erlang VM, so poll rarely.
        std::thread::sleep(std::time::Duration::from_millis(500));
        (!has_any(admin, suffixes)).then_some(())
    });
}

/// Lists results as release a530c8f does. The declaration fails if the index has an expiry.
pub fn append_as_a530c8f(admin: &Admin, entries: &[&str]) {
    append(admin, FieldTable::new(), entries);
}

/// Creates the index as release 7be5546 does.
pub fn create_expiring(admin: &Admin, entries: &[&str]) {
    let expires = ("x-expires".to_owned(), AmqpValue::LongLongInt(3_600_000));
    append(admin, FieldTable::from([expires]), entries);
}

fn append(admin: &Admin, mut table: FieldTable, entries: &[&str]) {
    let arguments = [
        ("x-queue-type", AmqpValue::LongString("classic".to_owned())),
        ("x-single-active-consumer", AmqpValue::Boolean(true)),
        ("x-max-length", AmqpValue::LongLongInt(10_000)),
        ("x-max-length-bytes", AmqpValue::LongLongInt(1 << 20)),
    ];
    table.extend(arguments.map(|(name, value)| (name.to_owned(), value)));
    admin.declare_with(&name(admin, INDEX), table);
    admin.publish_to(&name(admin, INDEX), entries);
}
