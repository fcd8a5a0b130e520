/* Flags of a command line: getopt_long_only() without its guesses.
 *
 * -name value, -name=value, and the same with two dashes. A name is given
 * whole, and once, unless it may be repeated. */
#ifndef BASE_FLAGS_H
#define BASE_FLAGS_H

#include <getopt.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define FLAG_WRONG (-2)
#define FLAGS_MAX 96

struct flags {
    const struct option *known; /* at most FLAGS_MAX, then one of zeros */
    const int *repeatable;      /* values (`val`) of them, then 0; or NULL */
    bool in_order;              /* the first word that is no flag ends them */
    bool begun;                 /* ours from here on, false and 0 at first */
    bool given[FLAGS_MAX];      /* by place in `known` */
};

/* The next flag's `val`, its value in `optarg`; -1 when there is none left, the
 * other words are from argv[optind] on; or FLAG_WRONG with a line in `why`. */
int flags_next(struct flags *f, int argc, char **argv, char *why, size_t size);

/* Decimal digits alone, from `min` to `max`. */
bool flags_number(const char *text, uint64_t min, uint64_t max, uint64_t *out);

/* Returns the position of `text` in `words`, such as 1 for "on" in "off|on", or
 * -1. Case is ignored. */
int flags_choice(const char *words, const char *text);

/* Returns 1 for true, yes, on and 1, 0 for false, no, off and 0, or else -1. */
int flags_switch(const char *text);

/* A number of bytes: "4096", "16MiB", "1.5G", "10 MB". K, M, G and T, alone or
 * followed by iB, are powers of 1024. Followed by B they are powers of 1000.
 * Case is ignored, and so is a final "/s". "Mb/s" means bits, and is refused.
 */
bool flags_size(const char *text, uint64_t min, uint64_t max, uint64_t *out);

/* A duration: "20s", "500ms", "1.5h", "1h30m", "7d". A number without a unit,
 * the bounds and the result count units of `unit_ms` milliseconds. The duration
 * must be a whole number of these units. Case is ignored, but "M" is refused,
 * because it often means months. */
bool flags_duration(const char *text, uint64_t unit_ms, uint64_t min,
                    uint64_t max, uint64_t *out);

/* Returns the value of the list flag that flags_next() has just found. The
 * shell splits `-peers a, b` into words, so a value that ends with a comma
 * continues in the next word. The caller frees it. NULL means out of memory. */
char *flags_list(int argc, char **argv);

/* Removes the blanks around the commas of a list. */
void flags_trim_list(char *list);

#endif
