/* Flags from the environment, such as MARMOT_DB_DIR. */
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/environment.h"
#include "base/flags.h"
#include "base/log.h"
#include "base/match.h"
#include "node/options/values.h"

bool options_in_environment(void)
{
    return environment_flag("node-id") != NULL ||
           environment_flag("peers") != NULL ||
           environment_flag("config") != NULL;
}

static bool is_known(const char *entry)
{
    /* Commands, libraries and child processes use these. Kubernetes sets the
     * last two kinds for a Service named "marmot". */
    static const char others[] =
        "MARMOT_@(ABORT_ON_BUG|AFTER|BEGIN|DB|DEV|DEV_CRASH|FAIL*|GAP|"
        "HOOK_KEY|INIT_FD|LIBRARY|PATHS|SHOW_LOCAL|"
        "LOCK_WAIT|LOG|PANE|PUBLISH_URL|READ|REQUIRE|RESULTS|RESUMES|SINGLETON|"
        "STREAMS|UNFILTERED|PORT*|SERVICE_*)=*";
    char name[ENVIRONMENT_NAME_BYTES];

    for (const struct node_flag *f = node_flags; f->text.name != NULL; f++) {
        environment_name(f->text.name, name);
        if (assigns(entry, name)) {
            return true;
        }
    }
    return fnmatch(others, entry, FNM_EXTMATCH) == 0;
}

void options_log_unknown_variables(void)
{
    for (char **entry = environ; *entry != NULL; entry++) {
        if (fnmatch("MARMOT_*", *entry, 0) == 0 && !is_known(*entry)) {
            log_warn("unknown_variable",
                     "name=%.*s why=\"it sets no flag. Check its spelling with "
                     "marmot help\"",
                     (int)strcspn(*entry, "="), *entry);
        }
    }
}

/* A repeatable flag has one value on each line. */
static int take_values(struct parse *p, const struct node_flag *flag,
                       const char *text)
{
    char *copy = strdup(text), *rest = copy, *value;
    int rv = copy == NULL ? options_bad(p, "out of memory") : 0;

    while (rv == 0 &&
           (value = strsep(&rest, flag->repeatable ? "\n" : "")) != NULL) {
        if (flag->list) {
            flags_trim_list(value);
        }
        rv = *value == '\0' ? 0 : options_take(p, flag, value);
    }
    free(copy);
    return rv;
}

int options_read_variables(struct parse *p)
{
    char name[ENVIRONMENT_NAME_BYTES], cause[1024];

    if (p->config == NULL) {
        p->config = environment_flag("config");
    }
    for (const struct node_flag *f = node_flags; f->text.name != NULL; f++) {
        const char *text = environment_flag(f->text.name);
        if (text == NULL || f->one_time || (p->given & node_flag_bit(f)) != 0) {
            continue;
        }
        p->given |= node_flag_bit(f);
        if (take_values(p, f, text) != 0) {
            environment_name(f->text.name, name);
            snprintf(cause, sizeof cause, "%s", p->why);
            return options_bad(p, "%s: %s", name, cause);
        }
    }
    return 0;
}
