#include "node/options/directory.h"
#include "vfs/shared/path.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static int take_folder(struct parse *p, const char *arg)
{
    struct options *o = p->o;

    if (*arg == '\0' || strlen(arg) >= sizeof o->db_dir - DB_NAME_MAX - 64) {
        return options_bad(p, "-db-dir %s: not a usable path", arg);
    }
    snprintf(o->db_dir, sizeof o->db_dir, "%s", arg);
    return 0;
}

static int take_socket_dir(struct parse *p, const char *arg)
{
    struct options *o = p->o;
    char *path = *arg == '\0' ? NULL : path_resolve(arg);
    bool usable = path != NULL && path[0] == '/' &&
                  strlen(path) < sizeof o->socket_dir - 64;

    if (usable) {
        snprintf(o->socket_dir, sizeof o->socket_dir, "%s", path);
    }
    free(path);
    return usable ? 0
                  : options_bad(p,
                                "-socket-dir %s: not a usable path. Give "
                                "an absolute one",
                                arg);
}

int options_take_directory(struct parse *p, enum node_flag flag,
                           const char *arg)
{
    switch (flag) {
    case F_DB_DIR:
        return take_folder(p, arg);
    case F_SOCKET_DIR:
        return take_socket_dir(p, arg);
    case F_DB_SUBDIRS:
        return options_parse_bool(p, "db-subdirs", arg, &p->o->db_subdirs);
    case F_DB_EXCLUDE:
        return directory_rules_add(&p->o->rules, arg)
                   ? 0
                   : options_bad(
                         p,
                         "-db-exclude %s: give a name or a path relative to "
                         "-db-dir. All patterns together may have %zu bytes",
                         arg, sizeof p->o->rules.patterns - 1);
    case F_FILE_CHANGES:
        p->o->rules.explicit_changes = strcmp(arg, "explicit") == 0;
        return p->o->rules.explicit_changes || strcmp(arg, "inferred") == 0
                   ? 0
                   : options_bad(
                         p, "-file-changes %s: use explicit or inferred", arg);
    default: /* F_CLAIM */
        return options_parse_bool(p, "claim", arg, &p->o->claim);
    }
}
