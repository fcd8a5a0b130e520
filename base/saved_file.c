#include "base/saved_file.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/err.h"
#include "base/own_mark.h"
#include "base/probe.h"

#define DIGITS "0123456789"

int saved_file_name(const char *path, enum saved_reason reason,
                    unsigned attempt, char name[PATH_MAX])
{
    time_t now = time(NULL);
    char suffix[64], number[16] = "";
    struct tm tm;

    if (reason == SAVED_DROPPED) {
        snprintf(suffix, sizeof suffix, SAVED_DROPPED_INFIX "%lld",
                 (long long)now);
    } else {
        strftime(suffix, sizeof suffix, SAVED_REPLACED_INFIX "%Y%m%d-%H%M%S",
                 localtime_r(&now, &tm));
    }
    if (attempt > 1) {
        snprintf(number, sizeof number, "-%u", attempt);
    }
    return snprintf(name, PATH_MAX, "%s%s%s", path, suffix, number) < PATH_MAX
               ? 0
               : -ENAMETOOLONG;
}

/* Only one job at a time saves a database, so a free name stays free. */
static int take_name(const char *from, const char *name,
                     enum saved_method method)
{
    int rv;

    if (method == SAVED_BY_LINK) {
        return link(from, name) == 0 ? 0 : -errno;
    }
    rv = probe_path(name);
    if (rv != ERR_NOT_FOUND) {
        return rv == 0 ? -EEXIST : rv;
    }
    return rename(from, name) == 0 ? 0 : -errno;
}

int saved_file_make(const char *from, const char *path,
                    enum saved_reason reason, enum saved_method method,
                    char name[PATH_MAX])
{
    int err = -EEXIST;
    struct stat st;

    for (unsigned i = 1; err == -EEXIST && i <= SAVED_ATTEMPTS_MAX; i++) {
        err = saved_file_name(path, reason, i, name);
        if (err == 0) {
            err = take_name(from, name, method);
        }
    }
    if (err == 0 && lstat(name, &st) == 0 && S_ISREG(st.st_mode)) {
        own_mark_set(name);
    }
    return err;
}

bool saved_file_matches(const char *base_name)
{
    for (const char *at = base_name;
         (at = strstr(at, SAVED_DROPPED_INFIX)) != NULL; at++) {
        if (isdigit((unsigned char)at[strlen(SAVED_DROPPED_INFIX)])) {
            return true;
        }
    }
    return strstr(base_name, SAVED_REPLACED_INFIX) != NULL;
}

/* Returns the text after exactly `count` digits, or NULL. */
static const char *after_digits(const char *text, size_t count)
{
    return text != NULL && strspn(text, DIGITS) == count ? text + count : NULL;
}

/* Returns the text after the infix and the time that begin at `at`, or NULL. */
static const char *after_time(const char *at)
{
    size_t dropped = strlen(SAVED_DROPPED_INFIX);
    size_t replaced = strlen(SAVED_REPLACED_INFIX);

    if (strncmp(at, SAVED_DROPPED_INFIX, dropped) == 0) {
        return after_digits(at + dropped, 10);
    }
    at = strncmp(at, SAVED_REPLACED_INFIX, replaced) == 0
             ? after_digits(at + replaced, 8)
             : NULL;
    return at != NULL && *at == '-' ? after_digits(at + 1, 6) : NULL;
}

size_t saved_file_origin(const char *name)
{
    const char *dot = strrchr(name, '.');
    const char *rest = dot != NULL ? after_time(dot) : NULL;

    if (rest != NULL && rest[0] == '-' && isdigit((unsigned char)rest[1])) {
        rest += 1 + strspn(rest + 1, DIGITS);
    }
    return rest != NULL && *rest == '\0' ? (size_t)(dot - name) : 0;
}
