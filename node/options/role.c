/* -role, and the flags that say what a node does in its role. */
#include <string.h>

#include "node/options/values.h"

static int take_role(struct parse *p, const char *text)
{
    struct options *o = p->o;

    o->role_given = true;
    o->replica = strcmp(text, "replica") == 0;
    o->witness = strcmp(text, "witness") == 0;
    return o->replica || o->witness || strcmp(text, "voter") == 0
               ? 0
               : options_bad(p, "-role %s: must be voter, replica or witness",
                             text);
}

int options_take_role(struct parse *p, enum node_flag flag, const char *arg)
{
    struct options *o = p->o;

    if (flag == F_ROLE) {
        return take_role(p, arg);
    }
    if (flag == F_WRITE_THROUGH) {
        return options_parse_bool(p, "write-through", arg, &o->write_through);
    }
    o->never_leads = strcmp(arg, "never") == 0;
    return o->never_leads || strcmp(arg, "auto") == 0
               ? 0
               : options_bad(p, "-lead %s: must be auto or never", arg);
}

int options_check_witness(struct parse *p)
{
    const struct options *o = p->o;

    if (o->witness && (o->n_dbs > 0 || o->db_dir[0] != '\0')) {
        return options_bad(p,
                           "a witness hosts no database: remove %s, or "
                           "use -role voter",
                           o->n_dbs > 0 ? "-db-path" : "-db-dir");
    }
    if (o->witness && o->raft_path[0] == '\0') {
        return options_bad(
            p, "a witness needs a directory for its log: add -raft-path DIR");
    }
    return 0;
}
