# The words after `--` are another command line, which is completed as it was typed, including quotes.
function __fish_NAME_command
    set -l command (string replace -r '^.*?\s--\s+' '' -- (commandline -cp))
    complete -C "$command"
end
complete -c NAME -n 'contains -- -- (commandline -opc)' -f -a '(__fish_NAME_command)'
