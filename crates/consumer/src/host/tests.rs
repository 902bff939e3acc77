use super::parse::of_cpus;
use super::*;

#[test]
fn tasks_start_again_only_after_some_calm() {
    let mut calm = 0;
    let mut seen = |busy: bool| debounce(&mut calm, busy.then(|| "busy".to_owned()));
    for polls in [3, 5] {
        assert!(matches!(seen(true), Input::Hold(_, why) if why == "busy"));
        for _ in 0..polls {
            assert!(matches!(seen(false), Input::Time));
        }
    }
    assert!(matches!(seen(false), Input::EndHold(_)));
}

/// A root directory with these files.
fn root(files: &[(&str, &str)]) -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    for (path, text) in files {
        let path = root.path().join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    root
}

const MEMINFO: &str = "MemTotal:        4194304 kB\nMemFree: 1 kB\nMemAvailable:    1048576 kB\n";

fn limits(load: Option<&str>, memory: Option<&str>) -> HostLimits {
    HostLimits {
        max_load: load.map(|text| max_load(text).unwrap()),
        min_memory: memory.map(|text| min_memory(text).unwrap()),
    }
}

#[test]
fn a_load_above_the_limit_is_reported() {
    let root = root(&[("proc/loadavg", "2.50 1.00 0.50 1/100 1\n")]);
    let exceeded = |most| limits(Some(most), None).exceeded(root.path()).unwrap();
    assert_eq!(exceeded("2.5"), None);
    let reason = exceeded("2").unwrap();
    assert_eq!(reason, "the load is 2.50 (--max-load 2)");
}

#[test]
fn memory_below_the_limit_is_reported() {
    let root = root(&[("proc/meminfo", MEMINFO)]);
    let exceeded = |least| limits(None, Some(least)).exceeded(root.path()).unwrap();
    for enough in ["1G", "1024M", "1048576k", "1073741824", "25%"] {
        assert_eq!(exceeded(enough), None, "{enough}");
    }
    let reason = exceeded("2G").unwrap();
    assert_eq!(reason, "1024M of memory is available (--min-memory 2048M)");
    assert!(exceeded("26%").is_some());
}

/// What is left of a cgroup's limit counts, with the page cache that can be dropped.
#[test]
fn a_cgroup_counts() {
    let unit = "sys/fs/cgroup/system.slice/worker.service";
    let root = root(&[
        ("proc/meminfo", MEMINFO),
        ("proc/self/cgroup", "0::/system.slice/worker.service\n"),
        (&format!("{unit}/memory.max"), "max\n"),
        ("sys/fs/cgroup/system.slice/memory.max", "536870912\n"),
        ("sys/fs/cgroup/system.slice/memory.current", "402653184\n"),
        (
            "sys/fs/cgroup/system.slice/memory.stat",
            "anon 1\ninactive_file 33554432\nactive_file 67108864\nslab_reclaimable 33554432\n",
        ),
    ]);
    let exceeded = |least| limits(None, Some(least)).exceeded(root.path()).unwrap();
    assert_eq!(exceeded("256M"), None);
    let reason = exceeded("257M").unwrap();
    assert_eq!(reason, "256M of memory is available (--min-memory 257M)");
    // A share of what the cgroup may use.
    assert_eq!(exceeded("50%"), None);
    assert!(exceeded("51%").is_some());
}

#[test]
fn a_cgroup_of_version_1_counts() {
    let root = root(&[
        ("proc/meminfo", MEMINFO),
        ("proc/self/cgroup", "5:memory:/box\n1:cpu:/x\n"),
        (
            "sys/fs/cgroup/memory/box/memory.limit_in_bytes",
            "104857600\n",
        ),
        (
            "sys/fs/cgroup/memory/box/memory.usage_in_bytes",
            "73400320\n",
        ),
        (
            "sys/fs/cgroup/memory/box/memory.stat",
            "inactive_file 0\ntotal_inactive_file 5242880\ntotal_active_file 15728640\n",
        ),
    ]);
    let reason = limits(None, Some("51M")).exceeded(root.path()).unwrap();
    assert_eq!(
        reason.unwrap(),
        "50M of memory is available (--min-memory 51M)"
    );
}

#[test]
fn a_system_without_statistics_is_an_error() {
    let root = root(&[]);
    let fault = limits(Some("1"), None).exceeded(root.path()).unwrap_err();
    assert!(fault.to_string().ends_with("(--max-load)"), "{fault}");
    let fault = limits(None, Some("1G")).exceeded(root.path()).unwrap_err();
    assert!(fault.to_string().ends_with("(--min-memory)"), "{fault}");
}

#[test]
fn invalid_limits_are_refused() {
    for text in ["", "0", "-1", "x", "1e3", "inf", "NaN", "0%", "%"] {
        assert!(max_load(text).is_err(), "{text}");
    }
    for text in [
        "",
        "0",
        "0M",
        "-1",
        "M",
        "1.5G",
        "100%",
        "0%",
        "1X",
        "99999999999T",
    ] {
        assert!(min_memory(text).is_err(), "{text}");
    }
}

#[test]
fn the_real_files_are_read() {
    if cfg!(target_os = "linux") {
        let limits = limits(Some("100000"), Some("1"));
        assert_eq!(limits.exceeded(Path::new("/")).unwrap(), None);
    }
}

#[test]
fn numbers_follow_from_the_cpus() {
    for (text, count) in [
        ("3", 3),
        ("65535", 65535),
        ("100%", 8),
        ("50%", 4),
        ("1%", 1),
        ("0%", 1),
        ("250%", 20),
        ("+2", 10),
        ("-1", 7),
        ("-0", 8),
        ("-8", 1),
        ("-4294967295", 1),
    ] {
        assert_eq!(of_cpus(text, 8).unwrap().get(), count, "{text}");
    }
}

#[test]
fn an_invalid_concurrency_is_refused() {
    for text in [
        "", "0", "x", "1.5", "%", "x%", "-", "+", "--1", "-1%", "65536", "+65530",
    ] {
        assert!(of_cpus(text, 8).is_err(), "{text}");
    }
}
