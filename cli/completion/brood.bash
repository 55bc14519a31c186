# bash completion for brood: the program itself says what could come next.
_brood() {
    local found line
    COMPREPLY=()
    found=$(brood complete "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null)
    while IFS=$'\t' read -r line _; do
        # A tenant chooses the key in a worker's name.
        [[ $line != */* ]] || printf -v line %q "$line"
        [ -z "$line" ] || COMPREPLY+=("$line")
    done <<<"$found"
}
complete -o default -F _brood brood
