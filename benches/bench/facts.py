"""The machine and the versions that a run was made with."""

from __future__ import annotations

import datetime
import os
import platform
import re
import subprocess
from importlib import metadata
from pathlib import Path

from .lab import Lab


def describe(lab: Lab) -> dict[str, str]:
    return {
        "date": datetime.date.today().isoformat(),
        "machine": f"{cpu()}, {os.cpu_count()} CPUs, {memory()}",
        "system": f"{system()}, kernel {platform.release().split('-')[0]}",
        "task counts": "reduced (`--quick`)" if lab.quick else "full",
        "ours": first_line([lab.ours("worker"), "--version"]) + commit(lab),
        "rustc": first_line(["rustc", "--version"]),
        "peers": ", ".join(peers(lab)),
    }


def cpu_ticks() -> tuple[int, int]:
    """The steal time and the total CPU time since boot."""
    stat = Path("/proc/stat")
    if not stat.exists():
        return 0, 0
    times = [int(time) for time in stat.read_text().splitlines()[0].split()[1:9]]
    return times[7], sum(times)


def steal_since(before: tuple[int, int]) -> str:
    """The share of CPU time that the hypervisor gave to other guests."""
    stolen, total = (now - then for now, then in zip(cpu_ticks(), before, strict=True))
    return f"{stolen / max(total, 1):.1%}"


def first_line(command: list[str]) -> str:
    """The first line that a program prints."""
    try:
        done = subprocess.run(command, capture_output=True, text=True, timeout=20)
    except OSError:
        return ""
    return next(iter((done.stdout or done.stderr).splitlines()), "").strip()


def cpu() -> str:
    info = Path("/proc/cpuinfo")
    if not info.exists():
        return first_line(["sysctl", "-n", "machdep.cpu.brand_string"])
    found = re.search(r"model name\s*:\s*(.*)", info.read_text())
    return found[1] if found else platform.machine()


def memory() -> str:
    return f"{os.sysconf('SC_PAGE_SIZE') * os.sysconf('SC_PHYS_PAGES') / 2**30:.0f} GiB"


def system() -> str:
    release = Path("/etc/os-release")
    if not release.exists():
        return platform.platform()
    found = re.search(r'PRETTY_NAME="?([^"\n]*)', release.read_text())
    return found[1] if found else platform.system()


def broker_version(lab: Lab) -> str:
    properties = lab.channel().connection._impl.server_properties or {}
    return str(properties["version"])


def commit(lab: Lab) -> str:
    """The checkout's commit, unless the binaries were built elsewhere."""
    if lab.bin_dir != lab.root / "target" / "release":
        return ""
    found = first_line(["git", "-C", str(lab.root), "rev-parse", "--short", "HEAD"])
    return f" ({found})" if found else ""


def peers(lab: Lab) -> list[str]:
    lock = lab.root / "benches" / "peers" / "Cargo.lock"
    lapin = re.search(r'name = "lapin"\nversion = "([^"]*)"', lock.read_text())
    names = [f"lapin {lapin[1]}" if lapin else "lapin", f"Python {platform.python_version()}"]
    for package in ("pika", "celery"):
        try:
            names.append(f"{package} {metadata.version(package)}")
        except metadata.PackageNotFoundError:
            pass
    for package in ("amqp-tools", "php-amqplib", "parallel", "findutils"):
        version = first_line(["dpkg-query", "-W", "-f", "${Version}", package])
        if version and "no packages" not in version:
            names.append(f"{package} {version.split('-')[0]}")
    return names
