/* A BEGIN statement is the keyword BEGIN at the start of the text or after a
 * semicolon. The BEGIN of a trigger never stands there, and a trigger's body
 * cannot hold a BEGIN statement, so it is enough to skip comments, strings and
 * quoted names (https://sqlite.org/draft/tokenreq.html). */
#include "shim/preload/begin_text.h"

#include <stdlib.h>
#include <string.h>

#include "vfs/shared/sql_words.h"

#define IMMEDIATE " IMMEDIATE"

/* Returns the text after the next semicolon, or the end of the text. */
static const char *skip_statement(const char *at)
{
    for (;;) {
        char quote[2] = "";

        at = sql_skip_space(at + strcspn(at, ";'\"`[-/"));
        if (*at == '\0' || *at == ';') {
            return *at == ';' ? at + 1 : at;
        }
        if (strchr("'\"`[", *at) != NULL) {
            quote[0] = (char)(*at == '[' ? ']' : *at);
        }
        at = sql_skip_until(at + 1, quote);
    }
}

/* Finds the next deferred BEGIN, searching from the start of a statement.
 * Returns the end of its keyword BEGIN, or NULL. The text from there to *rest
 * is the optional DEFERRED. */
static const char *find_deferred(const char *at, const char **rest)
{
    for (; *at != '\0'; at = skip_statement(at)) {
        const char *end = sql_after_keyword(sql_skip_space(at), "begin");
        const char *type = end == NULL ? NULL : sql_skip_space(end);

        if (type != NULL && sql_after_keyword(type, "immediate") == NULL &&
            sql_after_keyword(type, "exclusive") == NULL) {
            type = sql_after_keyword(type, "deferred");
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
