# Completion of commands and flags for bash, as `marmot help` lists them.

_marmot()
{
    local current=${COMP_WORDS[COMP_CWORD]} about=() known
    local skip='  \[[a-z]' # the flags that belong to certain commands

    COMPREPLY=()
    if [ "$COMP_CWORD" -gt 1 ] && [[ ${COMP_WORDS[1]} != -* ]]; then
        about=("${COMP_WORDS[1]}")
    fi
    if [ "$COMP_CWORD" -eq 1 ] || [[ $current == -* ]] ||
        [ "${about[0]-}" = help ]; then
        [ "${about[0]-}" != help ] || about=() skip='^$'
        known=$("${COMP_WORDS[0]}" help "${about[@]}" 2>/dev/null |
            sed -n -e "/$skip/d" -e 's/^  \(-\{0,1\}[a-z][a-z-]*\).*/\1/p')
        mapfile -t COMPREPLY < <(compgen -W "$known" -- "$current")
    fi
}

complete -o default -F _marmot marmot
