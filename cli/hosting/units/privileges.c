#include "cli/hosting/units/privileges.h"

#include <ftw.h>
#include <glob.h>
#include <linux/capability.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>

#include "cli/hosting/units/compose.h"

#define NAMES_MAX 12
#define OPEN_DIRECTORIES 32

/* nftw() passes no argument to its function. */
static struct {
    size_t root_len;
    struct strings with_capabilities, with_ids;
} found;

static int visit(const char *path, const struct stat *st, int kind,
                 struct FTW *at)
{
    struct strings *list = NULL;

    (void)at;
    if (kind != FTW_F || !S_ISREG(st->st_mode) || (st->st_mode & 0111) == 0) {
        return 0;
    }
    if (lgetxattr(path, "security.capability", NULL, 0) > 0) {
        list = &found.with_capabilities;
    } else if ((st->st_mode & (S_ISUID | S_ISGID)) != 0) {
        list = &found.with_ids;
    }
    if (list != NULL && list->count <= NAMES_MAX &&
        system_is_plain(path + found.root_len)) {
        strings_add(list, kept_format("%s", path + found.root_len));
    }
    return 0;
}

static const char *text_of(const char *process, const char *file)
{
    const char *text =
        kept(system_read_text(kept_format("%s/%s", process, file)));

    return text != NULL ? text : "";
}

/* Returns the directory in /proc of the container's process 1, or NULL. */
static const char *find_init(const struct container *c)
{
    const char *cgroup = c->project != NULL ? compose_container_id(c)
                                            : kept_format("/%s/", c->unit);
    const char *init = NULL;
    glob_t all = {0};

    (void)glob("/proc/[1-9]*", 0, NULL, &all);
    for (size_t i = 0; cgroup != NULL && i < all.gl_pathc; i++) {
        const char *process = all.gl_pathv[i];

        if (strstr(text_of(process, "cgroup"), cgroup) != NULL &&
            strstr(text_of(process, "status"), "\t1\nNSpgid:") != NULL) {
            init = kept_format("%s", process);
        }
    }
    globfree(&all);
    return init;
}

static bool is_unaffected(const char *status)
{
    const char *mask = strstr(status, "\nCapEff:");

    return strstr(status, "\nNoNewPrivs:\t1") != NULL ||
           (mask != NULL &&
            (strtoull(strchr(mask, ':') + 1, NULL, 16) >> CAP_SYS_ADMIN & 1) !=
                0);
}

/* Returns false if the search is incomplete. */
static bool search(const char *init, struct strings *out)
{
    const char *root = kept_format("%s/root/.", init);
    bool is_complete;

    memset(&found, 0, sizeof found);
    found.root_len = strlen(root);
    is_complete =
        nftw(root, visit, OPEN_DIRECTORIES, FTW_PHYS | FTW_MOUNT) == 0;
    *out = found.with_capabilities;
    strings_add_all(out, &found.with_ids);
    return is_complete;
}

void privileges_report(const struct container *c)
{
    const char *init = find_init(c);
    struct strings programs = {0};
    bool has_more;

    if (init != NULL && (is_unaffected(text_of(init, "status")) ||
                         (search(init, &programs) && programs.count == 0))) {
        return;
    }
    has_more = programs.count > NAMES_MAX;
    programs.count = has_more ? NAMES_MAX : programs.count;
    printf(
        "Note: under Marmot, set-user-id programs and file capabilities give "
        "no privileges in %s.%s%s%s\n",
        c->project != NULL ? c->service : c->unit,
        programs.count > 0 ? " That affects " : "",
        strings_join(&programs, ", "),
        has_more             ? " and others."
        : programs.count > 0 ? "."
                             : "");
}
