/* -changes and its related flags. */
#include <stdlib.h>
#include <string.h>

#include "changes/sinks/url.h"
#include "node/options/values.h"

#define PUBLISH_MAX 16

static int add(struct parse *p, const char *text, char ***list, unsigned *n)
{
    char **grown = realloc(*list, (*n + 1) * sizeof *grown);

    if (grown == NULL) {
        return options_bad(p, "out of memory");
    }
    *list = grown;
    (*list)[*n] = strdup(text);
    return (*list)[(*n)++] != NULL ? 0 : options_bad(p, "out of memory");
}

int options_take_skip(struct parse *p, const char *pattern)
{
    struct capture_skip *skip = &p->o->changes_skip;

    if (strchr(pattern, '.') == NULL) {
        return options_bad(
            p, "-changes-skip %s: must be DB.TABLE or DB.TABLE.COLUMN",
            pattern);
    }
    return options_check_typos(p, pattern, VALUE_PATTERN) != 0
               ? -1
               : add(p, pattern, &skip->list, &skip->n);
}

static bool has_scheme(const char *text, const char *scheme)
{
    size_t len = strlen(scheme);

    return strncmp(text, scheme, len) == 0 && text[len] != '\0';
}

static bool is_url(const char *text)
{
    const char *target = url_target(text);

    return has_scheme(target, "exec:") || has_scheme(target, "http://") ||
           has_scheme(target, "https://") || has_scheme(text, "nats://") ||
           has_scheme(text, "tls://");
}

int options_take_publish(struct parse *p, const char *url)
{
    struct publish_urls *urls = &p->o->publish;
    char shown[200];

    if (!is_url(url)) {
        url_show(url, shown, sizeof shown);
        return options_bad(p,
                           "-publish %s: must begin with exec:, http://, "
                           "https://, nats:// or tls://; the first three may "
                           "have the prefix debezium+",
                           shown);
    }
    if (!has_scheme(url_target(url), "exec:") &&
        options_check_typos(p, url, VALUE_URL) != 0) {
        return -1;
    }
    if (urls->n == PUBLISH_MAX) {
        return options_bad(p, "-publish: at most %d", PUBLISH_MAX);
    }
    return add(p, url, &urls->list, &urls->n);
}

int options_check_changes(struct parse *p)
{
    const struct options *o = p->o;
    const char *flag = o->changes_skip.n > 0  ? "changes-skip"
                       : o->changes_keep != 0 ? "changes-keep"
                       : o->publish.n > 0     ? "publish"
                                              : NULL;

    if (o->changes[0] == '\0' && flag != NULL) {
        return options_bad(p, "-%s needs -changes DIR", flag);
    }
    return 0;
}

static void free_all(char **list, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        free(list[i]);
    }
    free(list);
}

void options_close_changes(struct options *o)
{
    free_all(o->changes_skip.list, o->changes_skip.n);
    free_all(o->publish.list, o->publish.n);
    o->changes_skip = (struct capture_skip){0};
    o->publish = (struct publish_urls){0};
}
