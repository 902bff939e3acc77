#!/bin/sh
# Installs the launcher's executable unless it is cached, and runs it as the agent.
#
# Usage: bootstrap BUILD SIZE VERSION AGENT_OPTION
#
# sh reads this script from stdin, followed by the call. The launcher sends more only after a line that starts with
# `work-queue:`, so that neither sh nor head reads what is meant for the next program.

is_complete() { [ -f "$1" ] && [ $(($(wc -c <"$1"))) = "$size" ]; }

install_copy() {
    (umask 077 && mkdir -p "${copy%/*}") || return
    part=$(mktemp "$copy.XXXXXX") || return
    trap 'rm -f "$part"' EXIT HUP PIPE TERM
    echo 'work-queue: send' >&3
    # All of the executable must be read, even if the disk is full.
    head -c "$size" | { cat >"$part" || cat >/dev/null; }
    is_complete "$part" && chmod 700 "$part" || return
    # A host with the same home may be running its copy by now. Unlike mv, ln does not replace that.
    ln "$part" "$copy" 2>/dev/null || is_complete "$copy" || mv -f "$part" "$copy"
}

check_copy() {
    is_complete "$copy" || install_copy || return
    "$copy" --version </dev/null >/dev/null
}

bootstrap() {
    size=$2
    copy=${XDG_CACHE_HOME:-$HOME/.cache}/work-queue/$1/worker
    if { cause=$(check_copy 2>&1); } 3>&1; then exec "$copy" "$4"; fi
    for own in worker "$HOME/.cargo/bin/worker" "$HOME/.local/bin/worker"; do
        if [ "$("$own" --version </dev/null 2>/dev/null)" = "$3" ]; then exec "$own" "$4"; fi
    done
    printf 'work-queue: unusable %s\n' "$(printf '%s\n' "${cause:-it fails without a message}" | head -n 1)"
    exit 1
}
