#include "node/incomplete.h"

#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "base/probe.h"
#include "base/sidecar.h"
#include "node/import/pending.h"
#include "node/unapplied.h"
#include "replication/fsm/state_machine.h"

struct check {
    const char *raft_path;
    const struct options *options;
    struct unapplied *log;
    unsigned count;
};

static void warn_unchecked(const char *what, int rv)
{
    fprintf(stderr, "marmot: warning: cannot tell whether %s is complete: %s\n",
            what, err_str(rv));
}

static bool is_configured(const struct options *o, const char *name)
{
    for (unsigned i = 0; i < o->n_dbs; i++) {
        if (strcmp(o->dbs[i].name, name) == 0) {
            return true;
        }
    }
    return o->db_dir[0] != '\0' && !o->witness;
}

/* A node need not host every database, and only its flags tell which. */
static void check_unrecorded(struct check *c, const struct machine_db *db)
{
    bool hosted = is_configured(c->options, db->name);

    if (!unapplied_can_build(c->log, db)) {
        fprintf(stderr, "marmot: %sthis node has not received database %s\n",
                hosted ? "" : "warning: ", db->name);
        c->count += hosted;
    }
}

static void check_database(void *arg, const struct machine_db *db)
{
    struct check *c = arg;
    struct pending_import import;
    struct member_record r;
    char marker[PATH_MAX + 16];
    bool gap = false;
    int rv = member_record_read(c->raft_path, db->name, &r, NULL, 0);

    if (import_read(c->raft_path, db->name, &import) == 0) {
        return;
    }
    if (rv == ERR_NOT_FOUND ||
        (rv == 0 && !uuid_equal(&r.database, &db->uuid))) {
        check_unrecorded(c, db);
        return;
    }
    sidecar_path(marker, sizeof marker, r.path, SIDECAR_SOCKET);
    if (rv == 0 && probe_path(marker) == ERR_NOT_FOUND) {
        rv = probe_path(r.path); /* The file was detached or moved. */
    } else if (rv == 0) {
        rv = unapplied_find_gap(c->log, db, &r, &gap);
    }
    if (rv != 0) {
        warn_unchecked(db->name, rv);
    } else if (gap) {
        fprintf(stderr,
                "marmot: database %s: %s lacks commits that are not in this "
                "node's log\n",
                db->name, r.path);
        c->count++;
    }
}

unsigned incomplete_report(const struct recover *store, const char *raft_path,
                           const struct options *o)
{
    struct check c = {.raft_path = raft_path, .options = o};
    int rv = unapplied_new(store, raft_path, &c.log);

    if (rv != 0) {
        warn_unchecked("this node's data", rv);
        return 0;
    }
    unapplied_each(c.log, check_database, &c);
    unapplied_free(c.log);
    return c.count;
}
