#include "hosting/systemd/variables.h"

#include <string.h>

#include "base/match.h"

#define BLANKS " \t\r"

/* The result never gets longer than the source, so it is written in place. */
struct cursor {
    char *from, *to;
};

static char control_character(char letter)
{
    static const char letters[] = "abfnrtv", controls[] = "\a\b\f\n\r\t\v";
    const char *at = strchr(letters, letter);

    return at != NULL ? controls[at - letters] : letter;
}

const char *variables_get(const struct strings *all, const char *name)
{
    for (unsigned i = 0; i < all->count; i++) {
        if (assigns(all->items[i], name)) {
            return all->items[i] + strlen(name) + 1;
        }
    }
    return NULL;
}

void variables_unset(struct strings *all, const char *word)
{
    for (unsigned i = 0; i < all->count; i++) {
        if (assigns(all->items[i], word) || strcmp(all->items[i], word) == 0) {
            *all = strings_without(all, &(struct strings){&all->items[i], 1});
            return;
        }
    }
}

void variables_set(struct strings *all, const char *name, const char *value)
{
    variables_unset(all, name);
    strings_add(all, kept_format("%s=%s", name, value));
}

void variables_parse_words(struct strings *all, const char *source)
{
    char *text = kept_format("%s", source);

    while (*(text += strspn(text, " ")) != '\0') {
        bool is_quoted = *text == '"';
        struct cursor c = {text + is_quoted, text};
        char *word = text;

        while (*c.from != '\0' && *c.from != (is_quoted ? '"' : ' ')) {
            bool is_escape =
                is_quoted && c.from[0] == '\\' && c.from[1] != '\0';

            *c.to++ = is_escape ? control_character(c.from[1]) : c.from[0];
            c.from += 1 + is_escape;
        }
        text = c.from + (*c.from != '\0');
        *c.to = '\0';
        c.to = strchr(word, '=');
        if (c.to != NULL) {
            *c.to = '\0';
            variables_set(all, word, c.to + 1);
        }
    }
}

/* Copies one character, or what a backslash and the next one stand for. */
static void copy_escaped(struct cursor *c, const char *escapable)
{
    char next = c->from[1];

    if (c->from[0] == '\\' && next == '\n') {
        c->from += 2;
        return;
    }
    c->from += c->from[0] == '\\' && next != '\0' &&
               (escapable == NULL || strchr(escapable, next) != NULL);
    *c->to++ = *c->from++;
}

static void copy_quoted(struct cursor *c)
{
    char quote = *c->from++;

    while (*c->from != '\0' && *c->from != quote) {
        if (quote == '"') {
            copy_escaped(c, "\"\\`$");
        } else {
            *c->to++ = *c->from++;
        }
    }
    c->from += *c->from != '\0';
}

/* Quotes count only at the start of a value. Returns the next line. */
static char *read_value(char *value)
{
    struct cursor c = {value, value};
    char *end, *next;

    while (c.from += strspn(c.from, BLANKS),
           *c.from == '"' || *c.from == '\'') {
        copy_quoted(&c);
    }
    for (end = c.to; *c.from != '\0' && *c.from != '\n';) {
        bool is_blank = strchr(BLANKS, *c.from) != NULL;

        copy_escaped(&c, NULL);
        end = is_blank ? end : c.to;
    }
    next = c.from + (*c.from != '\0');
    *end = '\0';
    return next;
}

void variables_parse_file(struct strings *all, const char *source)
{
    char *text = kept_format("%s", source);

    while (*(text += strspn(text, BLANKS "\n")) != '\0') {
        char *name = text, *value = text + strcspn(text, "=\n");

        if (*name == '#' || *name == ';' || *value != '=') {
            text += strcspn(text, "\n");
            continue;
        }
        *value++ = '\0';
        text = read_value(value);
        for (size_t len = strlen(name);
             len > 0 && strchr(BLANKS, name[len - 1]);) {
            name[--len] = '\0';
        }
        if (strpbrk(name, BLANKS) == NULL) {
            variables_set(all, name, value);
        }
    }
}
