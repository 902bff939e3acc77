# shellcheck shell=sh disable=SC2034,SC2154
_wq_save=_wq_save _wq_restore=_wq_restore _wq_check=_wq_check _wq_load=$_wq_failure _wq_worker=${_wq_executable-false}
unset _wq_prelude _wq_failure _wq_executable

_wq_save() {
    _wq_name=$1 _wq_place=$2 _wq_answer=$3 _wq_excuse=$4 _wq_options=$-
    set +ex
}

_wq_restore() {
    case $_wq_options in *e*) set -e ;; esac
    case $_wq_options in *x*) set -x ;; esac
}

_wq_check() {
    [ "$1" = 0 ] || { eval "$_wq_load" && _wq_judge "$1"; }
}

_wq_ask() {
    { _wq_options=$- && set +ex; } 2>/dev/null
    (_wq_restore && "$@")
    { set -- $(($? == 1 ? _wq_answer : $?)) && _wq_restore && return "$1"; } 2>/dev/null
}
