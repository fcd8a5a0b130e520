/* -archive and the flags that belong to it. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "archive/released/history.h"
#include "node/options/values.h"

#define EVERY_MS 10000u
#define KEEP_MS UINT64_C(604800000)
#define RATE 5u

/* A relative directory is made absolute, since `marmot status` shows it. */
int options_take_archive_url(struct parse *p, const char *text)
{
    char *url = options_destination(p), cwd[PATH_MAX];
    size_t size = p->flag->size;
    bool relative = text[0] != '/' && strstr(text, "://") == NULL &&
                    getcwd(cwd, sizeof cwd) != NULL;
    int len = snprintf(url, size, "%s%s%s", relative ? cwd : "",
                       relative ? "/" : "", text);

    if (relative && strncmp(text, "s3:", 3) == 0) {
        return options_bad(p,
                           "-%s %s: write s3://BUCKET/PREFIX, or begin the "
                           "name of a directory with ./",
                           p->flag->text.name, text);
    }
    return text[0] == '\0' || (size_t)len >= size
               ? options_bad(p, "-%s: the URL is empty or too long",
                             p->flag->text.name)
               : options_check_typos(p, text, VALUE_URL);
}

int options_take_restore(struct parse *p, const char *text)
{
    struct archive_options *o = &p->o->archive;

    if (text != NULL && strlen(text) < sizeof o->choice &&
        history_choice_valid(text)) {
        snprintf(o->choice, sizeof o->choice, "%s", text);
        o->restore = true;
    } else if (options_take_switch(p, text) != 0) {
        return options_bad(p,
                           "-archive-restore %s: must be true or false, or ids "
                           "of timelines or clusters, separated by commas",
                           text);
    }
    return 0;
}

bool options_is_single_container(const struct options *o)
{
    return o->exec[0] != '\0' && o->archive.restore &&
           o->archive.url[0] != '\0' && o->n_members <= 1 &&
           o->join[0] == '\0' && o->peers[0] == '\0' &&
           o->archive.restore_from[0] == '\0';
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
    /* An application that is deployed on an empty disk must get its rows. */
    if (!o->restore_given && o->url[0] != '\0' && p->o->exec[0] != '\0') {
        o->restore = true;
    }
    if (o->lease_given && o->requires_lease &&
        !options_is_single_container(p->o)) {
        return options_bad(p,
                           "-archive-lease required is for a single node with "
                           "-exec and -archive that restores from its own "
                           "archive. Remove the flag");
    }
    o->every_ms = o->every_ms != 0 ? o->every_ms : EVERY_MS;
    o->keep_ms = o->keep_ms != 0 ? o->keep_ms : KEEP_MS;
    o->rate = o->rate != 0 ? o->rate : RATE;
    return 0;
}
