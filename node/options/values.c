#include "node/options/values.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/flags.h"

int options_bad(struct parse *p, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(p->why, p->why_size, format, args);
    va_end(args);
    return -1;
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

int options_parse_bool(struct parse *p, const char *flag, const char *text,
                       bool *out)
{
    if (text == NULL || strcmp(text, "true") == 0 || strcmp(text, "1") == 0) {
        *out = true;
    } else if (strcmp(text, "false") == 0 || strcmp(text, "0") == 0) {
        *out = false;
    } else {
        return options_bad(p, "-%s %s: must be true or false", flag, text);
    }
    return 0;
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

int options_parse_size(struct parse *p, const char *flag, const char *text,
                       uint64_t min, uint64_t max, uint64_t *out)
{
    char least[32], most[32];

    if (flags_size(text, min, max, out)) {
        return 0;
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

/* NOLINTNEXTLINE(readability-function-size): options_parse_number and a unit */
int options_parse_duration(struct parse *p, const char *flag, const char *text,
                           uint64_t unit_ms, uint64_t min, uint64_t max,
                           uint64_t *out)
{
    char least[32], most[32], step[32];

    if (flags_duration(text, unit_ms, min, max, out)) {
        return 0;
    }
    print_duration(min * unit_ms, least);
    print_duration(max * unit_ms, most);
    print_duration(unit_ms, step);
    return options_bad(
        p, "-%s %s: must be a duration from %s to %s, in steps of %s", flag,
        text, least, most, step);
}

/* The host may be empty, which stands for all addresses. */
int options_copy_address(struct parse *p, const char *flag, const char *text,
                         const char *port, char *out)
{
    char host[ADDRESS_MAX];
    uint64_t number;

    port = address_with_port(text, port, out) ? address_split(out, host) : NULL;
    if (port == NULL) {
        return options_bad(p, "-%s %s: must be HOST or HOST:PORT", flag, text);
    }
    return options_parse_number(p, flag, port, 1, 65535, &number);
}

bool options_is_list(enum node_flag flag)
{
    return flag == F_BOOTSTRAP || flag == F_JOIN || flag == F_PEERS ||
           flag == F_REPLICATE;
}
