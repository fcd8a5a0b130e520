/* Flags that are a number within bounds. */
#include <string.h>

#include "base/limits.h"
#include "node/options/values.h"

static int take_read_your_writes(struct parse *p, const char *arg)
{
    static const char *const words[] = {[READ_YOUR_WRITES_AUTO] = "auto",
                                        [READ_YOUR_WRITES_ALWAYS] = "always",
                                        [READ_YOUR_WRITES_NEVER] = "never"};

    for (unsigned i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (strcmp(arg, words[i]) == 0) {
            p->o->read_your_writes = (enum read_your_writes)i;
            return 0;
        }
    }
    return options_bad(p, "-read-your-writes %s: must be auto, always or never",
                       arg);
}

int options_take_bound(struct parse *p, enum node_flag flag, const char *arg)
{
    struct options *o = p->o;
    uint64_t entries;
    int rv;

    switch (flag) {
    case F_MAX_LOG_BYTES:
        return options_parse_size(p, "max-log-bytes", arg, 1 << 20, INT64_MAX,
                                  &o->max_log_bytes);
    case F_MAX_LOG_ENTRIES:
        rv = options_parse_number(p, "max-log-entries", arg, 16, 1 << 30,
                                  &entries);
        o->max_log_entries = rv == 0 ? (unsigned)entries : o->max_log_entries;
        return rv;
    case F_ABSENT_LOG_BYTES:
        return options_parse_size(p, "absent-log-bytes", arg, 1 << 20,
                                  512 << 20, &o->absent_log_bytes);
    case F_SINGLE_COPY:
        o->refuse_single_copy = strcmp(arg, "refuse") == 0;
        return o->refuse_single_copy || strcmp(arg, "warn") == 0
                   ? 0
                   : options_bad(p, "-single-copy %s: must be warn or refuse",
                                 arg);
    case F_IMAGE_RATE:
        return options_parse_size(p, "image-rate", arg, IMAGE_RATE_MIN,
                                  INT64_MAX, &o->image_rate);
    case F_SCRUB_HOURS:
        return options_parse_duration(p, "scrub-hours", arg, 3600000, 0,
                                      UINT64_C(24) * 365, &o->scrub_hours);
    case F_GROUP_COMMIT:
        o->group_commit = strcmp(arg, "on") == 0;
        return o->group_commit || strcmp(arg, "off") == 0
                   ? 0
                   : options_bad(p, "-group-commit %s: must be on or off", arg);
    case F_READ_YOUR_WRITES:
        return take_read_your_writes(p, arg);
    default: /* F_IDLE_SECONDS */
        return options_parse_duration(p, "idle-seconds", arg, 1000, 0,
                                      UINT64_C(24) * 3600, &o->idle_seconds);
    }
}
