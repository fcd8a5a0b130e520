#include "base/typos.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/match.h"
#include "base/path.h"

enum {
    PATH = 1,
    FILE_NAME = 2,
    URL = 4,
    PATTERN = 8,
    ANY = PATH | URL | PATTERN
};

#define LIST "this looks like several values, or a value with a comment. "
#define ONE_VALUE \
    LIST "Give one value, and repeat the setting if it is repeatable"

/* The first rule with a matching shell pattern applies. */
static const struct rule {
    unsigned subjects;
    const char *patterns[8];
    const char *advice;
} rules[] = {
    {ANY,
     {"[\"'`]*", "“*", "”*", "‘*", "’*", "„*", "«*"},
     "remove the quotes, because they would be part of the value"},
    {ANY,
     {"[ \t]*", "*[!\\\\][ \t\r]", "\u00a0*", "*\u00a0"},
     "remove the space or carriage return around the value"},
    {ANY, {"*[!\\\\][,;]"}, "remove the final comma or semicolon"},
    {PATH,
     {"~*", "$[A-Z{]*"},
     "~ and $NAME are not expanded here. Write the full path"},
    {PATH, {"*[,; ]/*", "*[,; ]*=/*", "[!/]*[,;]*", "* ;*", "*; *"}, ONE_VALUE},
    {FILE_NAME, {"*.*[,;]*", "*.db *.db", "*.sqlite* *.sqlite*"}, ONE_VALUE},
    {URL,
     {"* *://*", "*[,;]http*://*", "*[,;]s3://*", "* ;*", "*; *", "* //*"},
     ONE_VALUE},
    {PATTERN,
     {"*[!\\\\[][,;|]*", "[*]*[!\\\\] [*].*", "* //*"},
     LIST "Repeat the setting for each pattern. In a pattern for files, write "
          "\\, for a comma"},
};

static const char *advice_for(const char *text, unsigned subject)
{
    for (size_t i = 0; i < sizeof rules / sizeof *rules; i++) {
        if ((rules[i].subjects & subject) != 0 &&
            matches_any(text, rules[i].patterns, 0)) {
            return rules[i].advice;
        }
    }
    return NULL;
}

static bool is_missing(const char *path)
{
    struct stat st;

    return lstat(path, &st) != 0 && errno == ENOENT;
}

/* In a directory with an unusual name, the file need not exist yet. */
static const char *typo_in_path(const char *path)
{
    const char *name = path_name(path), *advice = advice_for(path, PATH);
    char directory[PATH_MAX];

    snprintf(directory, sizeof directory, "%.*s", (int)(name - path), path);
    if (advice_for(directory, PATH) != NULL && !is_missing(directory)) {
        return NULL;
    }
    advice = advice != NULL ? advice : advice_for(name, FILE_NAME);
    return advice != NULL && is_missing(path) ? advice : NULL;
}

const char *typo_in(const char *value, enum value_kind kind)
{
    size_t name_len = strcspn(value, "=/");

    if (kind == VALUE_PATTERN) {
        return advice_for(value, PATTERN);
    }
    if (kind == VALUE_URL && strstr(value, "://") != NULL) {
        return advice_for(value, URL);
    }
    return typo_in_path(kind == VALUE_NAMED_PATH && value[name_len] == '='
                            ? value + name_len + 1
                            : value);
}
