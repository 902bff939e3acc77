#!/bin/sh
# Installs the launcher's executable unless it is cached, and runs it as the agent.
#
# Usage: bootstrap BUILD SIZE VERSION AGENT_OPTION SESSION
#
# sh reads this script from stdin, followed by the call. The launcher sends more only after a line that starts with
# `work-queue:`, so that neither sh nor head reads what is meant for the next program.

is_complete() { [ -f "$1" ] && [ $(($(wc -c <"$1"))) = "$size" ]; }

# receive UNPACK BYTES
receive() {
    # All of the executable must be read, even if the disk is full.
    head -c "$2" | { $1 >"$part" || cat >/dev/null; }
    is_complete "$part" && chmod 700 "$part" || return
    # A host with the same home may be running its copy by now. Unlike mv, ln does not replace that.
    ln "$part" "$copy" 2>/dev/null || is_complete "$copy" || mv -f "$part" "$copy"
}

# Removes the copies that have been neither started nor read for 30 days.
remove_unused() {
    for old in "$cache"/[0-9]*.*-*/worker; do
        if [ -n "$(find "${old%/*}" -prune -mtime +30)" ] && [ -n "$(find "$old" -atime +30)" ]; then rm -rf "${old%/*}"; fi
    done
}

install_copy() {
    (umask 077 && mkdir -p "$directory") || return
    part=$(mktemp "$copy.XXXXXX") || return
    trap 'rm -f "$part" "$directory/session"' EXIT HUP PIPE TERM
    remove_unused 2>/dev/null
    # The link has the same target on all hosts with this home, and the launcher sends to one of them at a time.
    ln -s "$session" "$directory/session" 2>/dev/null
    home=$(readlink "$directory/session") || home=$session
    until is_complete "$copy"; do
        echo "work-queue: missing $home $(command -v gzip >/dev/null && echo gzip)" >&3
        read -r format bytes || return
        case $format in
        gzip) receive 'gzip -d' "$bytes" || return ;;
        plain) receive cat "$bytes" || return ;;
        esac
    done
}

# try PROBLEM COMMAND...
try() {
    problem=$1
    shift
    { cause=$("$@" 2>&1); } 3>&1
}

check_copy() {
    ln -s worker "$directory/new_task" 2>/dev/null
    touch "$directory" 2>/dev/null
    "$copy" --version </dev/null >/dev/null
}

bootstrap() {
    size=$2 session=$5
    cache=${XDG_CACHE_HOME:-$HOME/.cache}/work-queue
    directory=$cache/$1
    copy=$directory/worker
    echo 'work-queue: hello'
    if { is_complete "$copy" || try unwritable install_copy; } && try unusable check_copy; then exec "$copy" "$4"; fi
    for own in worker "$HOME/.cargo/bin/worker" "$HOME/.local/bin/worker"; do
        if [ "$("$own" --version </dev/null 2>/dev/null)" = "$3" ]; then exec "$own" "$4"; fi
    done
    cause=$(printf '%s\n' "${cause:-it fails without a message}" | grep . | head -n 1)
    printf 'work-queue: %s %s %s\n' "$problem" "$(uname -s)/$(uname -m)" "$cause"
    exit 1
}
