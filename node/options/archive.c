/* -archive and the flags that belong to it. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "archive/history.h"
#include "node/options/values.h"

#define EVERY_MS 10000u
#define EVERY_MS_MIN 100u
#define KEEP_MS UINT64_C(604800000)
#define DAY_MS UINT64_C(86400000)
#define RATE 5u
#define RATE_MAX 10000u

/* A relative directory is made absolute, since `marmot status` shows it. */
static int take_url(struct parse *p, const char *flag, const char *text,
                    char *url)
{
    char cwd[PATH_MAX];
    size_t size = sizeof p->o->archive.url;
    bool relative = text[0] != '/' && strstr(text, "://") == NULL &&
                    getcwd(cwd, sizeof cwd) != NULL;
    int len = snprintf(url, size, "%s%s%s", relative ? cwd : "",
                       relative ? "/" : "", text);

    return text[0] == '\0' || (size_t)len >= size
               ? options_bad(p, "-%s: the URL is empty or too long", flag)
               : 0;
}

/* A bare number counts seconds. */
static int take_every(struct parse *p, const char *text)
{
    uint64_t *ms = &p->o->archive.every_ms;
    int rv;

    if (text[strspn(text, "0123456789")] != '\0') {
        return options_parse_duration(p, "archive-every", text, 1, EVERY_MS_MIN,
                                      DAY_MS, ms);
    }
    rv = options_parse_duration(p, "archive-every", text, 1000, 1,
                                DAY_MS / 1000, ms);
    *ms *= 1000;
    return rv;
}

/* A bare number is refused, because a misread unit would delete backups. */
static int take_keep(struct parse *p, const char *text)
{
    if (text[strspn(text, "0123456789")] == '\0') {
        return options_bad(p, "-archive-keep %s: add a unit, as in 7d or 36h",
                           text);
    }
    return options_parse_duration(p, "archive-keep", text, 1, 1000,
                                  36500 * DAY_MS, &p->o->archive.keep_ms);
}

static int take_restore(struct parse *p, const char *text)
{
    struct archive_options *o = &p->o->archive;

    if (text != NULL && strlen(text) < sizeof o->choice &&
        history_choice_valid(text)) {
        snprintf(o->choice, sizeof o->choice, "%s", text);
        o->restore = true;
    } else if (options_parse_bool(p, "archive-restore", text, &o->restore) !=
               0) {
        return options_bad(p,
                           "-archive-restore %s: must be true or false, or ids "
                           "of histories or clusters, separated by commas",
                           text);
    }
    return 0;
}

int options_take_archive(struct parse *p, enum node_flag flag, const char *arg)
{
    struct archive_options *o = &p->o->archive;

    switch (flag) {
    case F_ARCHIVE_EVERY:
        return take_every(p, arg);
    case F_ARCHIVE_KEEP:
        return take_keep(p, arg);
    case F_ARCHIVE_RATE:
        return options_parse_number(p, "archive-rate", arg, 1, RATE_MAX,
                                    &o->rate);
    case F_ARCHIVE_KEYS:
        if (*arg == '\0' || strlen(arg) >= sizeof o->keys) {
            return options_bad(p, "-archive-keys: not a usable path");
        }
        snprintf(o->keys, sizeof o->keys, "%s", arg);
        return 0;
    case F_ARCHIVE_RESTORE:
        return take_restore(p, arg);
    case F_ARCHIVE_RESTORE_FROM:
        return take_url(p, "archive-restore-from", arg, o->restore_from);
    default:
        return take_url(p, "archive", arg, o->url);
    }
}

int options_check_archive(struct parse *p)
{
    struct archive_options *o = &p->o->archive;
    const char *flag = o->restore           ? "restore"
                       : o->every_ms != 0   ? "every"
                       : o->keep_ms != 0    ? "keep"
                       : o->rate != 0       ? "rate"
                       : o->keys[0] != '\0' ? "keys"
                                            : NULL;

    if (o->restore_from[0] != '\0') {
        o->restore = true;
    } else if (o->url[0] == '\0' && flag != NULL) {
        return options_bad(p, "-archive-%s needs -archive URL", flag);
    }
    o->every_ms = o->every_ms != 0 ? o->every_ms : EVERY_MS;
    o->keep_ms = o->keep_ms != 0 ? o->keep_ms : KEEP_MS;
    o->rate = o->rate != 0 ? o->rate : RATE;
    return 0;
}
