# The words after `--` are another command line. Delegate to bash-completion if it is loaded; otherwise complete
# command names, then files.
    local -i word
    for ((word = 1; word < COMP_CWORD; word++)); do
        [[ ${COMP_WORDS[word]} == -- ]] || continue
        if declare -F _comp_command_offset >/dev/null; then
            _comp_command_offset $((word + 1))
        elif declare -F _command_offset >/dev/null; then
            _command_offset $((word + 1))
        elif ((word + 1 == COMP_CWORD)); then
            COMPREPLY=($(compgen -c -- "${COMP_WORDS[COMP_CWORD]}"))
        fi
        return 0
    done
