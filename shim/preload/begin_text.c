/* A BEGIN statement is the keyword BEGIN at the start of the text or after a
 * semicolon. The BEGIN of a trigger never stands there, and a trigger's body
 * cannot hold a BEGIN statement, so it is enough to skip comments, strings and
 * quoted names (https://sqlite.org/draft/tokenreq.html). */
#include "shim/preload/begin_text.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#define IMMEDIATE " IMMEDIATE"

static const char *skip_until(const char *at, const char *end)
{
    const char *found = strstr(at, end);

    return found != NULL ? found + strlen(end) : at + strlen(at);
}

/* SQLite treats a byte order mark as white space. */
static const char *skip_space(const char *at)
{
    for (;;) {
        at += strspn(at, " \t\n\v\f\r");
        if (strncmp(at, "--", 2) == 0) {
            at = skip_until(at, "\n");
        } else if (strncmp(at, "/*", 2) == 0) {
            at = skip_until(at + 2, "*/");
        } else if (strncmp(at, "\xef\xbb\xbf", 3) == 0) {
            at += 3;
        } else {
            return at;
        }
    }
}

/* Returns the text after the next semicolon, or the end of the text. */
static const char *skip_statement(const char *at)
{
    for (;;) {
        char quote[2] = "";

        at = skip_space(at + strcspn(at, ";'\"`[-/"));
        if (*at == '\0' || *at == ';') {
            return *at == ';' ? at + 1 : at;
        }
        if (strchr("'\"`[", *at) != NULL) {
            quote[0] = (char)(*at == '[' ? ']' : *at);
        }
        at = skip_until(at + 1, quote);
    }
}

static bool is_name_character(unsigned char c)
{
    return c >= 0x80 || c == '_' || c == '$' || (c >= '0' && c <= '9') ||
           ((c | 0x20) >= 'a' && (c | 0x20) <= 'z');
}

/* Returns the text after the lower-case `keyword`, or NULL if `at` does not
 * start with it. strncasecmp() would depend on the program's locale. */
static const char *after_keyword(const char *at, const char *keyword)
{
    while (*keyword != '\0' && (*at | 0x20) == *keyword) {
        at++;
        keyword++;
    }
    return *keyword == '\0' && !is_name_character((unsigned char)*at) ? at
                                                                      : NULL;
}

/* Finds the next deferred BEGIN, searching from the start of a statement.
 * Returns the end of its keyword BEGIN, or NULL. The text from there to *rest
 * is the optional DEFERRED. */
static const char *find_deferred(const char *at, const char **rest)
{
    for (; *at != '\0'; at = skip_statement(at)) {
        const char *end = after_keyword(skip_space(at), "begin");
        const char *type = end == NULL ? NULL : skip_space(end);

        if (type != NULL && after_keyword(type, "immediate") == NULL &&
            after_keyword(type, "exclusive") == NULL) {
            type = after_keyword(type, "deferred");
            *rest = type != NULL ? type : end;
            return end;
        }
    }
    return NULL;
}

char *begin_text_rewrite(const char *sql)
{
    const char *rest = NULL, *end;
    size_t count = 0;
    char *text, *out;

    for (end = find_deferred(sql, &rest); end != NULL;
         end = find_deferred(skip_statement(rest), &rest)) {
        count++;
    }
    text =
        count == 0 ? NULL : malloc(strlen(sql) + count * strlen(IMMEDIATE) + 1);
    if (text == NULL) {
        return NULL;
    }
    out = text;
    for (end = find_deferred(sql, &rest); end != NULL;
         end = find_deferred(skip_statement(rest), &rest)) {
        out = stpcpy(mempcpy(out, sql, (size_t)(end - sql)), IMMEDIATE);
        sql = rest;
    }
    memcpy(out, sql, strlen(sql) + 1);
    return text;
}
