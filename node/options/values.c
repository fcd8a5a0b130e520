#include "node/options/values.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/flags.h"

#define MONTHS_MAX 24

int options_bad(struct parse *p, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(p->why, p->why_size, format, args);
    va_end(args);
    return -1;
}

int options_check_typos(struct parse *p, const char *text, enum value_kind kind)
{
    const char *advice = typo_in(text, kind);
    bool shows = kind != VALUE_URL; /* A URL can hold a password. */

    return advice == NULL
               ? 0
               : options_bad(p, "-%s%s%.200s: %s", p->flag->text.name,
                             shows ? " " : "", shows ? text : "", advice);
}

int options_parse_number(struct parse *p, const char *flag, const char *text,
                         uint64_t min, uint64_t max, uint64_t *out)
{
    if (!flags_number(text, min, max, out)) {
        return options_bad(p, "-%s %s: must be a number from %llu to %llu",
                           flag, text, (unsigned long long)min,
                           (unsigned long long)max);
    }
    return 0;
}

int options_take(struct parse *p, const struct node_flag *flag,
                 const char *value)
{
    p->flag = flag;
    if (flag->given != 0) {
        *(bool *)((char *)p->o + flag->given) = true;
    }
    return flag->take != NULL ? flag->take(p, value) : 0;
}

void *options_destination(const struct parse *p)
{
    return (char *)p->o + p->flag->offset;
}

static int store(struct parse *p, uint64_t number)
{
    if (p->flag->size == sizeof(bool)) {
        *(bool *)options_destination(p) = number != 0;
    } else if (p->flag->size == sizeof(unsigned)) {
        *(unsigned *)options_destination(p) = (unsigned)number;
    } else {
        *(uint64_t *)options_destination(p) = number;
    }
    return 0;
}

int options_take_number(struct parse *p, const char *text)
{
    const struct node_flag *f = p->flag;
    uint64_t n = 0;
    int rv = options_parse_number(p, f->text.name, text, f->min, f->max, &n);

    return rv != 0 ? rv : store(p, n);
}

int options_take_switch(struct parse *p, const char *text)
{
    int on = text == NULL ? 1 : flags_switch(text);

    return on >= 0 ? store(p, (unsigned)on)
                   : options_bad(p, "-%s %s: must be true or false",
                                 p->flag->text.name, text);
}

int options_take_choice(struct parse *p, const char *text)
{
    char words[64], listed[2 * sizeof words] = "", *rest = words;
    int position = flags_choice(p->flag->text.value, text);

    if (position >= 0) {
        return store(p, (unsigned)position);
    }
    snprintf(words, sizeof words, "%s", p->flag->text.value);
    for (unsigned i = 0; rest != NULL; i++) {
        const char *word = strsep(&rest, "|");
        const char *separator = rest != NULL ? ", " : " or ";
        size_t len = strlen(listed);
        snprintf(listed + len, sizeof listed - len, "%s%s",
                 i > 0 ? separator : "", word);
    }
    return options_bad(p, "-%s %s: must be %s", p->flag->text.name, text,
                       listed);
}

int options_take_path(struct parse *p, const char *text)
{
    if (*text == '\0' || strlen(text) > p->flag->max) {
        return options_bad(p, "-%s %s: not a usable path", p->flag->text.name,
                           text);
    }
    snprintf(options_destination(p), p->flag->size, "%s", text);
    return options_check_typos(p, text, VALUE_PATH);
}

static void print_size(uint64_t bytes, char out[32])
{
    static const char *const units[] = {"", "KiB", "MiB", "GiB", "TiB"};
    unsigned i = 0;

    for (; i < 4 && bytes > 0 && bytes % 1024 == 0; i++) {
        bytes /= 1024;
    }
    snprintf(out, 32, "%llu%s", (unsigned long long)bytes, units[i]);
}

int options_take_size(struct parse *p, const char *text)
{
    const char *flag = p->flag->text.name;
    uint64_t min = p->flag->min, max = p->flag->max, bytes;
    char least[32], most[32];

    if (flags_size(text, min, max, &bytes)) {
        return store(p, bytes);
    }
    print_size(min, least);
    print_size(max, most);
    if (max >= INT64_MAX) {
        return options_bad(p, "-%s %s: must be a size of at least %s", flag,
                           text, least);
    }
    return options_bad(p, "-%s %s: must be a size from %s to %s", flag, text,
                       least, most);
}

static void print_duration(uint64_t ms, char out[32])
{
    static const struct {
        const char *name;
        uint64_t ms;
    } units[] = {
        {"d", 86400000}, {"h", 3600000}, {"m", 60000}, {"s", 1000}, {"ms", 1}};
    unsigned i = 0;

    while (ms % units[i].ms != 0) {
        i++;
    }
    snprintf(out, 32, "%llu%s", (unsigned long long)(ms / units[i].ms),
             ms == 0 ? "" : units[i].name);
}

/* Backup tools such as restic read "6m" as six months. A retention of so few
 * minutes is unlikely, and would delete the backups. */
static bool may_mean_months(const char *text)
{
    char *unit;
    unsigned long count = strtoul(text, &unit, 10);

    unit += strspn(unit, " ");
    return unit != text && (strcmp(unit, "M") == 0 ||
                            (strcmp(unit, "m") == 0 && count <= MONTHS_MAX));
}

int options_take_duration(struct parse *p, const char *text)
{
    const struct node_flag *f = p->flag;
    const char *flag = f->text.name;
    bool bare = text[strspn(text, "0123456789")] == '\0';
    uint64_t unit_ms = bare ? f->bare_unit_ms : f->unit_ms, min, n;
    char least[32], most[32], step[32];

    if (unit_ms == 0) {
        return options_bad(p, "-%s %s: add a unit, as in 7d or 36h", flag,
                           text);
    }
    if (f->bare_unit_ms == 0 && may_mean_months(text)) {
        return options_bad(p,
                           "-%s %s: this could mean months or minutes. Write "
                           "days, as in 90d, or minutes, as in 3min",
                           flag, text);
    }
    min = (f->min + unit_ms - 1) / unit_ms;
    if (flags_duration(text, unit_ms, min, f->max / unit_ms, &n)) {
        return store(p, n * unit_ms / f->unit_ms);
    }
    print_duration(min * unit_ms, least);
    print_duration(f->max, most);
    print_duration(unit_ms, step);
    return options_bad(p,
                       "-%s %s: must be a duration from %s to %s, in steps of "
                       "%s. The units are ms, s, m, h, d and w",
                       flag, text, least, most, step);
}

/* The host may be empty, which stands for all addresses. */
int options_copy_address(struct parse *p, const char *flag, const char *text,
                         const char *port, char *out)
{
    char host[ADDRESS_MAX];
    uint64_t number;

    port = address_with_port(text, port, out) ? address_split(out, host) : NULL;
    if (port == NULL || strchr(host, ' ') != NULL ||
        typo_in(host, VALUE_PATTERN) != NULL) {
        return options_bad(p, "-%s %s: must be HOST or HOST:PORT", flag, text);
    }
    return options_parse_number(p, flag, port, 1, 65535, &number);
}

int options_take_address(struct parse *p, const char *text)
{
    return options_copy_address(p, p->flag->text.name, text, p->flag->port,
                                options_destination(p));
}

int options_take_address_or_none(struct parse *p, const char *text)
{
    *(char *)options_destination(p) = '\0';
    return strcmp(text, "none") == 0 ? 0 : options_take_address(p, text);
}

int options_take_advertise(struct parse *p, const char *text)
{
    snprintf(p->advertise, sizeof p->advertise, "%s", text);
    return options_copy_address(p, "advertise", text, PEER_PORT,
                                p->o->advertise);
}

int options_take_role(struct parse *p, const char *text)
{
    struct options *o = p->o;

    o->role_twice = o->role_given;
    o->role_given = true;
    o->replica = strcmp(text, "replica") == 0;
    o->witness = strcmp(text, "witness") == 0;
    return o->replica || o->witness || strcmp(text, "voter") == 0
               ? 0
               : options_bad(p, "-role %s: must be voter, replica or witness",
                             text);
}

int options_take_exec(struct parse *p, const char *text)
{
    if (text[0] == '\0' || strlen(text) >= sizeof p->o->exec) {
        return options_bad(p, "-exec: give a command of 1 to %d bytes",
                           EXEC_BYTES_MAX - 1);
    }
    memcpy(p->o->exec, text, strlen(text) + 1);
    return 0;
}

int options_take_metrics(struct parse *p, const char *text)
{
    uint64_t n = strcmp(text, "all") == 0 ? UINT32_MAX : 0;

    if (n == 0 && strcmp(text, "none") != 0 &&
        !flags_number(text, 0, UINT32_MAX, &n)) {
        return options_bad(
            p, "-database-metrics %s: must be all, none or a number", text);
    }
    p->o->database_metrics = (uint32_t)n;
    return 0;
}
