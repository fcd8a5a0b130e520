#include "hosting/systemd/unit.h"

#include <stdlib.h>
#include <string.h>

#include "base/out_of_memory.h"
#include "hosting/systemd/drop_in.h"

bool unit_is(const char *unit, const char *suffix)
{
    const char *dot = strrchr(unit, '.');

    return dot != NULL && strcmp(dot, suffix) == 0;
}

const char *unit_with_suffix(const char *word)
{
    return unit_is(word, ".service") || unit_is(word, ".timer") ||
                   unit_is(word, ".socket")
               ? word
               : kept_format("%s.service", word);
}

const char *unit_stem(const char *unit)
{
    return kept_format("%.*s", (int)(strrchr(unit, '.') - unit), unit);
}

static char *ask(const char *unit, const char *name)
{
    char *value = system_ask(
        NULL, WORDS("systemctl", "show", "--value", "-p", name, "--", unit));

    return value != NULL ? value : must_alloc(1);
}

const char *unit_property(const char *unit, const char *name)
{
    char *value = ask(unit, name);

    (void)kept(value);
    return value;
}

bool unit_property_is(const char *unit, const char *name, const char *value)
{
    return strcmp(unit_property(unit, name), value) == 0;
}

/* systemctl quotes a word that has a backslash, and doubles the backslash. */
static char *next_word(char **rest)
{
    char *word = strsep(rest, " \n"), *end = word;

    if (word == NULL || word[0] != '"') {
        return word;
    }
    for (const char *at = word + 1; *at != '"' && *at != '\0'; at++) {
        at += at[0] == '\\' && at[1] != '\0';
        *end++ = *at;
    }
    *end = '\0';
    return word;
}

struct list unit_words(const char *unit, const char *names)
{
    char *rest = kept(ask(unit, names));
    struct list words = {0};

    for (const char *word; (word = next_word(&rest)) != NULL;) {
        if (word[0] != '\0') {
            list_add(&words, word);
        }
    }
    return words;
}

bool unit_is_active(const char *unit)
{
    const char *state = unit_property(unit, "ActiveState");

    return strcmp(state, "active") == 0 || strcmp(state, "activating") == 0 ||
           strcmp(state, "reloading") == 0;
}

bool unit_is_enabled(const char *unit)
{
    return unit_property_is(unit, "UnitFileState", "enabled");
}

/* Returns NULL if systemd names no file of the service that can be read. */
static char *read_lines(const char *service)
{
    char *main = ask(service, "FragmentPath");
    char *others = ask(service, "DropInPaths"), *rest = others;
    char *own = system_format(UNIT_DROP_IN_FORMAT, service);
    char *text = system_read_text(main);
    char *lines = text != NULL ? drop_in_collect("", text) : NULL;

    for (const char *path;
         lines != NULL && (path = next_word(&rest)) != NULL;) {
        free(text);
        text = strcmp(path, own) != 0 ? system_read_text(path) : NULL;
        if (text != NULL) {
            char *more = drop_in_collect(lines, text);

            free(lines);
            lines = more;
        }
    }
    free(text);
    free(own);
    free(others);
    free(main);
    return lines;
}

const char *unit_lines(const char *service)
{
    const char *lines = kept(read_lines(service));

    return lines != NULL ? lines : "";
}

bool unit_is_outdated(const char *service)
{
    char *path = system_format(UNIT_DROP_IN_FORMAT, service);
    char *text = system_read_text(path);
    char *lines = text != NULL ? read_lines(service) : NULL;
    bool outdated = lines != NULL && drop_in_is_outdated(text, lines);

    free(lines);
    free(text);
    free(path);
    return outdated;
}

bool unit_command(const char *words, const struct list *units)
{
    struct list argv = {0};

    list_add(&argv, "systemctl");
    list_add_split(&argv, words, " ");
    list_add_all(&argv, units);
    return units->count == 0 || system_run(NULL, argv.items);
}

/* The command fails for a unit that systemd has unloaded. */
void unit_reset_failed(const struct list *units)
{
    struct list argv = {0};

    list_add_split(&argv, "sh,-c,systemctl reset-failed \"$@\" 2>&1,-", ",");
    list_add_all(&argv, units);
    if (units->count > 0 && !system_is_dry_run()) {
        free(system_ask(NULL, argv.items));
    }
}
