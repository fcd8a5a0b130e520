#include "archive/timestamp.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "base/flags.h"

#define DIGITS "0123456789"

int64_t timestamp_now(void)
{
    struct timespec t;

    clock_gettime(CLOCK_REALTIME, &t);
    return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

/* The parsers advance *at over what they accept. */
static bool digits(const char **at, size_t count, int *out)
{
    if (strspn(*at, DIGITS) < count) {
        return false;
    }
    for (*out = 0; count > 0; count--) {
        *out = *out * 10 + *(*at)++ - '0';
    }
    return true;
}

static bool one_of(const char **at, const char *characters)
{
    bool found = **at != '\0' && strchr(characters, **at) != NULL;

    *at += found;
    return found;
}

static bool parse_ago(const char *text, int64_t *ago_ms)
{
    const char *last = strrchr(text, ' ');
    char duration[64];
    uint64_t ms;

    if (last == NULL || strcasecmp(last, " ago") != 0 ||
        snprintf(duration, sizeof duration, "%.*s", (int)(last - text), text) >=
            (int)sizeof duration ||
        duration[strspn(duration, DIGITS)] == '\0' ||
        !flags_duration(duration, 1, 0, INT64_MAX, &ms)) {
        return false;
    }
    *ago_ms = (int64_t)ms;
    return true;
}

static bool parse_clock(const char **at, struct tm *tm, int *ms)
{
    if (!digits(at, 2, &tm->tm_hour) || !one_of(at, ":") ||
        !digits(at, 2, &tm->tm_min)) {
        return false;
    }
    if (!one_of(at, ":")) {
        return true;
    }
    if (!digits(at, 2, &tm->tm_sec)) {
        return false;
    }
    if (one_of(at, ".")) {
        int digit, scale = 100;
        for (; digits(at, 1, &digit); scale /= 10) {
            *ms += digit * scale;
        }
        return scale < 100;
    }
    return true;
}

static bool parse_zone(const char *at, int *offset_s)
{
    int sign = *at == '-' ? -1 : 1, hours, minutes = 0;

    *offset_s = 0;
    if (strcasecmp(at, "Z") == 0 || strcasecmp(at, "UTC") == 0) {
        return true;
    }
    if (!one_of(&at, "+-") || !digits(&at, 2, &hours) ||
        ((one_of(&at, ":") || *at != '\0') && !digits(&at, 2, &minutes))) {
        return false;
    }
    *offset_s = sign * (hours * 3600 + minutes * 60);
    return *at == '\0' && hours < 24 && minutes < 60;
}

static bool parse_absolute(const char *at, int64_t *out, bool *local)
{
    struct tm tm = {.tm_isdst = -1}, normal;
    int ms = 0, offset_s = 0;
    time_t seconds;

    if (!digits(&at, 4, &tm.tm_year) || !one_of(&at, "-") ||
        !digits(&at, 2, &tm.tm_mon) || !one_of(&at, "-") ||
        !digits(&at, 2, &tm.tm_mday) ||
        (one_of(&at, "Tt ") && !parse_clock(&at, &tm, &ms))) {
        return false;
    }
    at += strspn(at, " ");
    *local = *at == '\0';
    if (!*local && !parse_zone(at, &offset_s)) {
        return false;
    }
    tm.tm_year -= 1900;
    tm.tm_mon--;
    normal = tm;
    seconds = *local ? mktime(&normal) : timegm(&normal);
    *out = ((int64_t)seconds - offset_s) * 1000 + ms;
    /* Normalizing changes a time that does not exist, such as 30 February. */
    return normal.tm_mon == tm.tm_mon && normal.tm_mday == tm.tm_mday &&
           normal.tm_hour == tm.tm_hour && normal.tm_min == tm.tm_min;
}

bool timestamp_parse(const char *text, int64_t now_ms, int64_t *ms, bool *local)
{
    bool is_local = false;
    int64_t value = 0;

    if (strcasecmp(text, "now") == 0 || parse_ago(text, &value)) {
        value = now_ms - value;
    } else if (!parse_absolute(text, &value, &is_local)) {
        return false;
    }
    if (value < 0) {
        return false;
    }
    *ms = value;
    if (local != NULL) {
        *local = is_local;
    }
    return true;
}

static struct tm split(int64_t ms, bool local)
{
    time_t seconds = (time_t)(ms / 1000);
    struct tm tm = {0};

    if ((local ? localtime_r(&seconds, &tm) : gmtime_r(&seconds, &tm)) ==
        NULL) {
        tm = (struct tm){.tm_mday = 1};
    }
    return tm;
}

const char *timestamp_utc(int64_t ms, char out[TIMESTAMP_BYTES])
{
    struct tm tm = split(ms, false);
    size_t len = strftime(out, TIMESTAMP_BYTES, "%Y-%m-%dT%H:%M:%S", &tm);

    snprintf(out + len, TIMESTAMP_BYTES - len, ".%03dZ", (int)(ms % 1000));
    return out;
}

const char *timestamp_local(int64_t ms, char out[TIMESTAMP_BYTES])
{
    struct tm tm = split(ms, true);
    size_t len = strftime(out, TIMESTAMP_BYTES, "%Y-%m-%d %H:%M:%S", &tm);
    long minutes = labs(tm.tm_gmtoff) / 60;

    snprintf(out + len, TIMESTAMP_BYTES - len, ".%03d %c%02ld:%02ld",
             (int)(ms % 1000), tm.tm_gmtoff < 0 ? '-' : '+', minutes / 60,
             minutes % 60);
    return out;
}

const char *timestamp_zone(int64_t ms, char out[TIMESTAMP_BYTES])
{
    struct tm tm = split(ms, true);

    out[strftime(out, TIMESTAMP_BYTES, "%Z", &tm)] = '\0';
    return out;
}
