# shellcheck shell=sh disable=SC2154
# The functions that a guard loads after an exit code other than 0, for bash and sh. See mod.rs.

# Ends the script if the exit code $1 is a failure.
_wq_judge() {
    case $1 in 141 | "$_wq_answer") return "$1" ;; esac
    if [ "$_wq_head" = 1 ] && _wq_reader_leaves; then return "$1"; fi

    # A pipeline that has outlived its script cannot fail it any more.
    kill -0 $$ 2>/dev/null || return "$1"

    trap '' PIPE VTALRM
    echo "\`$_wq_name\` has failed before a pipe, with exit code $1" >&2
    _wq_end_script 2>/dev/null
    return "$1"
}

# The writing end of a pipe is readable once it has no reader. A reader that awaits the end of its input cannot leave,
# because the guard still holds the pipe. Only bash can ask without reading.
_wq_reader_leaves() {
    [ -n "${BASH_VERSION-}" ] && [ -p /dev/stdout ] || return
    for _wq_delay in 0.01 0.04 0.15 0.3 0.5 0; do
        # shellcheck disable=SC3045
        read -r -t 0 <&1 && return
        command -p sleep $_wq_delay
    done
    return 1
}

# Ends the script's shell and all its subshells, but not their programs. Without /proc, it ends the process group.
_wq_end_script() {
    set +fu
    IFS=' ' _wq_seen=$$

    # The script's shell ends last, so that the subshells of its EXIT trap are spared. Until then it is stopped.
    kill -s STOP $$
    while _wq_find_subshells; do
        # shellcheck disable=SC2086
        kill -s VTALRM $_wq_found
    done

    kill -s VTALRM $$
    # With /proc, the guard has at least found itself.
    [ "$_wq_seen" != $$ ] || kill -s VTALRM -- -$$
    kill -s CONT $$
}

# Fails if there are no subshells besides those of earlier calls, which may have started new ones.
_wq_find_subshells() {
    _wq_found=''
    for _wq_path in /proc/[0-9]*; do _wq_add_subshell "${_wq_path#/proc/}"; done
    [ -n "$_wq_found" ]
}

# Adds the process $1 if it is a subshell of the script. Its parent comes first, or the parent would see it end and go on.
_wq_add_subshell() {
    case " $_wq_seen " in *" $1 "*) return ;; esac
    read -r _wq_line <"/proc/$1/stat" || return

    # The words are the process, its state, its parent, its group and its session.
    # shellcheck disable=SC2086
    set -- "$1" ${_wq_line##*\) }
    [ "$5" = $$ ] || return

    read -r _wq_line <"/proc/$1/cmdline"
    case $_wq_line in *_wq_prelude*)
        _wq_add_subshell "$3"
        _wq_seen="$_wq_seen $1" _wq_found="$_wq_found $1"
        ;;
    esac
}
