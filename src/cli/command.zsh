# The words after `--` are another command line. `_arguments` would offer commands without a `--` too, and none
# directly after it.
    local -i separator=${words[(i)--]}
    if (( separator < CURRENT )); then
        shift $separator words
        (( CURRENT -= separator ))
        _normal
        return
    fi
