/* How often a random test runs: under a sanitizer it goes the same ways,
 * several times as slowly, so a fifth will do. */
#ifndef TESTS_SEEDS_H
#define TESTS_SEEDS_H

#include <stdbool.h>
#include <stddef.h>

/* Is there in such a program alone.
 * NOLINTNEXTLINE(clang-diagnostic-reserved-identifier) */
extern void __asan_init(void) __attribute__((weak));
/* NOLINTNEXTLINE(clang-diagnostic-reserved-identifier) */
extern void __tsan_init(void) __attribute__((weak));

static inline bool is_sanitized(void)
{
    return __asan_init != NULL || __tsan_init != NULL;
}

static inline unsigned seeds(unsigned n)
{
    return is_sanitized() ? n / 5 : n;
}

#endif
