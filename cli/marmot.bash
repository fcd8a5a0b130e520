# Completion of commands and flags for bash, as `marmot help -all` lists them.

_marmot()
{
    local current=${COMP_WORDS[COMP_CWORD]} about=-all known=
    local skip='  \[[a-z]' # internal commands, and the flags of certain commands

    COMPREPLY=()
    if [ "$COMP_CWORD" -gt 1 ] && [[ ${COMP_WORDS[1]} != -* ]]; then
        about=${COMP_WORDS[1]}
    fi
    if [ "$COMP_CWORD" -eq 1 ] || [[ $current == -* ]] || [ "$about" = help ]; then
        [ "$about" != help ] || about=-all skip='  \[internal' known='node '
        known+=$("${COMP_WORDS[0]}" help "$about" 2>/dev/null |
            sed -n -e "/$skip/d" -e 's/^  \(-\{0,1\}[a-z][a-z-]*\).*/\1/p')
        mapfile -t COMPREPLY < <(compgen -W "$known" -- "$current")
    fi
}

complete -o default -F _marmot marmot
