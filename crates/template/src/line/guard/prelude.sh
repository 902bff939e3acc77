# shellcheck shell=sh disable=SC2034,SC2154
_wq_save=_wq_save _wq_restore=_wq_restore _wq_check=_wq_check _wq_load=$_wq_failure
unset _wq_prelude _wq_failure

_wq_save() {
    _wq_name=$1 _wq_answer=$2 _wq_head=$3 _wq_options=$-
    set +ex
}

_wq_restore() {
    case $_wq_options in *e*) set -e ;; esac
    case $_wq_options in *x*) set -x ;; esac
}

_wq_check() {
    [ "$1" = 0 ] || { eval "$_wq_load" && _wq_judge "$1"; }
}
