#include "node/options/directory.h"

#include <stdio.h>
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

int options_take_directory(struct parse *p, enum node_flag flag,
                           const char *arg)
{
    switch (flag) {
    case F_DB_DIR:
        return take_folder(p, arg);
    case F_DB_SUBDIRS:
        return options_parse_bool(p, "db-subdirs", arg, &p->o->db_subdirs);
    default: /* F_CLAIM */
        return options_parse_bool(p, "claim", arg, &p->o->claim);
    }
}
