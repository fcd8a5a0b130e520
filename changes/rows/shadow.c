#include "changes/rows/shadow.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

/* ---- SQL tokens ---------------------------------------------------------- */

struct token {
    const char *text; /* The text excludes the quotes. */
    size_t len;
    bool quoted;
};

static const char *skip_space(const char *at)
{
    for (;;) {
        if (isspace((unsigned char)*at)) {
            at++;
        } else if (at[0] == '-' && at[1] == '-') {
            at += strcspn(at, "\n");
        } else if (at[0] == '/' && at[1] == '*') {
            const char *end = strstr(at + 2, "*/");
            at = end != NULL ? end + 2 : at + strlen(at);
        } else {
            return at;
        }
    }
}

static bool is_word_byte(char c)
{
    return isalnum((unsigned char)c) || c == '_' || c == '$' ||
           (unsigned char)c >= 0x80;
}

/* Reads the token at *sql and advances. Returns false at the end. */
static bool next_token(const char **sql, struct token *t)
{
    const char *at = skip_space(*sql), *end = at + 1;

    if (*at == '\0') {
        *t = (struct token){.text = at};
        return false;
    }
    if (strchr("'\"`[", *at) != NULL) {
        char quote = (char)(*at == '[' ? ']' : *at);
        while (*end != '\0' &&
               (*end != quote || (quote != ']' && end[1] == quote))) {
            end += *end == quote ? 2 : 1;
        }
        *t = (struct token){at + 1, (size_t)(end - at - 1), true};
        *sql = end + (*end != '\0');
        return true;
    }
    while (is_word_byte(*at) && is_word_byte(*end)) {
        end++;
    }
    *t = (struct token){at, (size_t)(end - at), false};
    *sql = end;
    return true;
}

static bool token_is(const struct token *t, const char *word)
{
    return t->len == strlen(word) && strncasecmp(t->text, word, t->len) == 0;
}

/* Finds the module argument NAME=VALUE. */
static bool find_option(const char *arguments, const char *name,
                        struct token *value)
{
    struct token before = {.text = ""}, t;

    while (next_token(&arguments, &t)) {
        if (!t.quoted && token_is(&t, "=") && token_is(&before, name)) {
            (void)next_token(&arguments, value);
            return true;
        }
        before = t;
    }
    return false;
}

static bool has_option(const char *arguments, const char *name,
                       const char *value)
{
    struct token found;

    return find_option(arguments, name, &found) && token_is(&found, value);
}

/* ---- modules ------------------------------------------------------------- */

/* Each suffix is followed by a space. '#' stands for two or more digits. */
static const struct module {
    const char *name, *suffixes;
} modules[] = {
    {"fts3", "content segments segdir stat "},
    {"fts4", "content segments segdir stat docsize "},
    {"fts5", "content data idx config docsize "},
    {"rtree", "node parent rowid "},
    {"rtree_i32", "node parent rowid "},
    {"geopoly", "node parent rowid "},
    {"spellfix1", "vocab "},
    {"vec0",
     "info chunks rowids auxiliary vector_chunks# metadatachunks# "
     "metadatatext# "},
    {"vss0", "index data "},
};

static bool has_suffix(const struct module *m, const char *suffix)
{
    for (const char *at = m->suffixes; *at != '\0'; at = strchr(at, ' ') + 1) {
        size_t len = strcspn(at, "# "), digits;
        if (strncasecmp(at, suffix, len) != 0) {
            continue;
        }
        digits = at[len] == '#' ? strspn(suffix + len, "0123456789") : 0;
        if (suffix[len + digits] == '\0' && (at[len] != '#' || digits >= 2)) {
            return true;
        }
    }
    return false;
}

/* Some options of full-text indexes do without a shadow table, which leaves its
 * name to the user: content=post_content is a common example. */
static bool is_disabled(const char *arguments, const char *suffix)
{
    struct token value;

    if (strcasecmp(suffix, "content") == 0) {
        return find_option(arguments, "content", &value) &&
               !has_option(arguments, "contentless_unindexed", "1");
    }
    return strcasecmp(suffix, "docsize") == 0 &&
           (has_option(arguments, "columnsize", "0") ||
            has_option(arguments, "matchinfo", "fts3"));
}

bool shadow_is_owned(const char *owner, const char *sql, const char *table)
{
    size_t len = strlen(owner);
    struct token t;

    if (strncasecmp(table, owner, len) != 0 || table[len] != '_') {
        return false;
    }
    while (next_token(&sql, &t) && (t.quoted || !token_is(&t, "USING"))) {
    }
    (void)next_token(&sql, &t);
    for (size_t i = 0; i < sizeof modules / sizeof *modules; i++) {
        if (token_is(&t, modules[i].name)) {
            return has_suffix(&modules[i], table + len + 1) &&
                   !is_disabled(sql, table + len + 1);
        }
    }
    return false;
}
