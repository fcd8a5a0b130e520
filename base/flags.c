#include "base/flags.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Returns `FLAG_WRONG`. */
static int wrong(char *why, size_t size, const char *before, const char *word,
                 const char *behind)
{
    snprintf(why, size, "%s%.200s%s; see marmot -help", before, word, behind);
    return FLAG_WRONG;
}

/* The word that named the flag: the last one, or that before its value. */
static const char *word_of(char **argv)
{
    return argv[optarg != NULL && optarg == argv[optind - 1] ? optind - 2
                                                             : optind - 1];
}

static bool is_whole(const char *word, const char *name)
{
    size_t len;

    word += strspn(word, "-");
    len = strcspn(word, "=");
    return len == strlen(name) && strncmp(word, name, len) == 0;
}

static bool is_repeatable(const struct flags *f, int flag)
{
    for (const int *r = f->repeatable; r != NULL && *r != 0; r++) {
        if (*r == flag) {
            return true;
        }
    }
    return false;
}

/* Two names may stand for the same flag. */
static bool is_again(struct flags *f, int flag)
{
    unsigned at = 0;
    bool again;

    while (f->known[at].val != flag) {
        at++;
    }
    again = f->given[at];
    f->given[at] = true;
    return again && !is_repeatable(f, flag);
}

int flags_next(struct flags *f, int argc, char **argv, char *why, size_t size)
{
    int index = -1, flag;
    const char *word;

    if (!f->begun) {
        f->begun = true;
        opterr = 0;
        optind = 0; /* getopt() begins anew */
    }
    flag = getopt_long_only(argc, argv, f->in_order ? "+:" : ":", f->known,
                            &index);
    if (flag == -1) {
        return -1;
    }
    if (flag == ':') {
        return wrong(why, size, "", argv[optind - 1], " needs a value");
    }
    word = flag == '?' || index < 0 ? argv[optind - 1] : word_of(argv);
    if (flag == '?' || index < 0 || !is_whole(word, f->known[index].name)) {
        return wrong(why, size, "unknown flag ", word, "");
    }
    return is_again(f, flag) ? wrong(why, size, "", word, " is given twice")
                             : flag;
}

/* ---- words --------------------------------------------------------------- */

int flags_choice(const char *words, const char *text)
{
    for (int i = 0; *words != '\0'; i++) {
        size_t len = strcspn(words, "|");

        if (strncasecmp(words, text, len) == 0 && text[len] == '\0') {
            return i;
        }
        words += len + (words[len] == '|');
    }
    return -1;
}

int flags_switch(const char *text)
{
    int position = flags_choice("0|1|false|true|no|yes|off|on", text);

    return position < 0 ? -1 : position % 2;
}

/* ---- quantities ---------------------------------------------------------- */

#define DIGITS "0123456789"
#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define DECIMALS_MAX 6

struct unit {
    const char *names; /* Each name is followed by a space. */
    uint64_t factor;
};

/* Returns the text after the digits, or NULL if there is none or they overflow.
 * Unlike strtoull(), it leaves errno alone, which the client library needs. */
static const char *take_digits(const char *text, uint64_t *out)
{
    const char *end = text + strspn(text, DIGITS);

    *out = 0;
    for (const char *at = text; at < end; at++) {
        if (__builtin_mul_overflow(*out, 10, out) ||
            __builtin_add_overflow(*out, *at - '0', out)) {
            return NULL;
        }
    }
    return end > text ? end : NULL;
}

bool flags_number(const char *text, uint64_t min, uint64_t max, uint64_t *out)
{
    uint64_t n;
    const char *rest = take_digits(text, &n);

    if (rest == NULL || *rest != '\0' || n < min || n > max) {
        return false;
    }
    *out = n;
    return true;
}

/* Returns the factor of the unit that has this name, or 0. */
static uint64_t factor_of(const struct unit *unit, const char *name, size_t len)
{
    for (; unit->names != NULL; unit++) {
        for (const char *at = unit->names; *at != '\0';
             at = strchr(at, ' ') + 1) {
            if (strncasecmp(at, name, len) == 0 && at[len] == ' ') {
                return unit->factor;
            }
        }
    }
    return 0;
}

/* Adds one term such as "1.5 GiB" to *sum, rounding down. Returns the text that
 * follows the term, or NULL if the term is invalid or the sum overflows. */
static const char *add_term(const char *text, const struct unit *units,
                            uint64_t *sum)
{
    uint64_t whole, fraction = 0, scale = 1, factor;
    size_t len;

    text = take_digits(text, &whole);
    if (text == NULL) {
        return NULL;
    }
    if (*text == '.') {
        len = strspn(++text, DIGITS);
        if (len == 0 || len > DECIMALS_MAX) {
            return NULL;
        }
        for (; len > 0; len--, scale *= 10) {
            fraction = fraction * 10 + (uint64_t)(*text++ - '0');
        }
    }
    text += strspn(text, " ");
    len = strspn(text, LETTERS);
    factor = factor_of(units, text, len);
    if (factor == 0 || __builtin_mul_overflow(whole, factor, &whole) ||
        __builtin_add_overflow(*sum, whole, sum) ||
        __builtin_add_overflow(*sum, fraction * factor / scale, sum)) {
        return NULL;
    }
    return text + len;
}

bool flags_size(const char *text, uint64_t min, uint64_t max, uint64_t *out)
{
    static const struct unit units[] = {{"B ", 1},
                                        {"K Ki KiB ", UINT64_C(1) << 10},
                                        {"M Mi MiB ", UINT64_C(1) << 20},
                                        {"G Gi GiB ", UINT64_C(1) << 30},
                                        {"T Ti TiB ", UINT64_C(1) << 40},
                                        {"kB ", UINT64_C(1000)},
                                        {"MB ", UINT64_C(1000000)},
                                        {"GB ", UINT64_C(1000000000)},
                                        {"TB ", UINT64_C(1000000000000)},
                                        {NULL, 0}};
    uint64_t bytes = 0;
    const char *rest = add_term(text, units, &bytes);

    if (rest == NULL) {
        return flags_number(text, min, max, out);
    }
    if ((*rest != '\0' && strcmp(rest, "/s") != 0) || bytes < min ||
        bytes > max || fnmatch("*[KMGT]b/s", text, 0) == 0) {
        return false;
    }
    *out = bytes;
    return true;
}

bool flags_duration(const char *text, uint64_t unit_ms, uint64_t min,
                    uint64_t max, uint64_t *out)
{
    static const struct unit units[] = {{"ms ", 1},
                                        {"s sec secs second seconds ", 1000},
                                        {"m min mins minute minutes ", 60000},
                                        {"h hr hrs hour hours ", 3600000},
                                        {"d day days ", 86400000},
                                        {"w week weeks ", 604800000},
                                        {NULL, 0}};
    const char *rest = text;
    uint64_t ms = 0;

    if (fnmatch("*M", text, 0) == 0 || fnmatch("*M[ 0-9]*", text, 0) == 0) {
        return false;
    }
    do {
        rest = add_term(rest + (rest != text && *rest == ' '), units, &ms);
    } while (rest != NULL && *rest != '\0');
    if (rest == NULL) {
        return flags_number(text, min, max, out);
    }
    if (ms % unit_ms != 0 || ms / unit_ms < min || ms / unit_ms > max) {
        return false;
    }
    *out = ms / unit_ms;
    return true;
}

/* ---- lists --------------------------------------------------------------- */

char *flags_list(int argc, char **argv)
{
    char *list = strdup(optarg), *longer;

    while (list != NULL && *list != '\0' && list[strlen(list) - 1] == ',' &&
           optind < argc && argv[optind][0] != '-') {
        if (asprintf(&longer, "%s%s", list, argv[optind++]) < 0) {
            longer = NULL;
        }
        free(list);
        list = longer;
    }
    if (list != NULL) {
        flags_trim_list(list);
    }
    return list;
}

void flags_trim_list(char *list)
{
    char *to = list;

    for (const char *from = list; *from != '\0';) {
        size_t blanks = strspn(from, " \t");
        if (blanks > 0 && (to == list || to[-1] == ',' || from[blanks] == ',' ||
                           from[blanks] == '\0')) {
            from += blanks;
        } else {
            *to++ = *from++;
        }
    }
    *to = '\0';
}
