# shellcheck shell=sh disable=SC2154
# The functions that a guard loads after an exit code other than 0, for bash and sh. See mod.rs.

# Ends the script if the exit code $1 is a failure.
_wq_judge() {
    if _wq_is_excused "$1"; then return "$1"; fi

    # A pipeline that has outlived its script cannot fail it any more.
    kill -0 $$ 2>/dev/null || return "$1"

    trap '' PIPE VTALRM
    echo "\`$_wq_name\` has failed $_wq_place, with exit code $1" >&2

    # The worker spares the script's programs, so that they can save their work. Without it, the whole process group ends.
    { "$_wq_worker" --internal-end-script >/dev/null || kill -s VTALRM -- -$$; } 2>/dev/null
    return "$1"
}

_wq_is_excused() {
    case $1:$_wq_excuse in
    "$_wq_answer":*) ;;
    # Only bash can tell whether SIGPIPE has come from the producer's own pipe.
    141:*) [ -z "${BASH_VERSION-}" ] || _wq_reader_has_left ;;
    *:ReaderHasLeft) _wq_reader_has_left ;;
    *:ReaderLeavesSoon) _wq_reader_leaves_soon ;;
    *) return 1 ;;
    esac
}

# The writing end of a pipe is readable once it has no reader.
_wq_reader_has_left() {
    # shellcheck disable=SC3045
    [ -n "${BASH_VERSION-}" ] && [ -p /dev/stdout ] && read -r -t 0 <&1
}

# A reader that awaits the end of its input cannot leave, because the guard still holds the pipe.
_wq_reader_leaves_soon() {
    [ -n "${BASH_VERSION-}" ] || return
    for _wq_delay in 0.01 0.04 0.15 0.3 0.5; do
        _wq_reader_has_left && return
        command -p sleep $_wq_delay
    done
    _wq_reader_has_left
}
