#include "vfs/shared/sql_words.h"

#include <string.h>

const char *sql_skip_until(const char *at, const char *end)
{
    const char *found = strstr(at, end);

    return found != NULL ? found + strlen(end) : at + strlen(at);
}

/* SQLite treats a byte order mark as white space. */
const char *sql_skip_space(const char *at)
{
    while (*at < 'A' || *at > 'z') {
        at += strspn(at, " \t\n\v\f\r");
        if (strncmp(at, "--", 2) == 0) {
            at = sql_skip_until(at, "\n");
        } else if (strncmp(at, "/*", 2) == 0) {
            at = sql_skip_until(at + 2, "*/");
        } else if (strncmp(at, "\xef\xbb\xbf", 3) == 0) {
            at += 3;
        } else {
            break;
        }
    }
    return at;
}

static bool is_name_character(unsigned char c)
{
    return c >= 0x80 || c == '_' || c == '$' || (c >= '0' && c <= '9') ||
           ((c | 0x20) >= 'a' && (c | 0x20) <= 'z');
}

/* strncasecmp() would depend on the program's locale. */
const char *sql_after_keyword(const char *at, const char *keyword)
{
    while (*keyword != '\0' && (*at | 0x20) == *keyword) {
        at++;
        keyword++;
    }
    return *keyword == '\0' && !is_name_character((unsigned char)*at) ? at
                                                                      : NULL;
}
