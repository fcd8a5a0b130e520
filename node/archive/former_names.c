#include "node/archive/former_names.h"

#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "node/archive/used_names.h"
#include "node/core/catalog.h"

static bool applies(const struct archiver *a)
{
    return a->options->restore && !a->restores_own;
}

void former_names_add(const struct archiver *a, const char *name)
{
    int rv = applies(a) ? used_names_add(a->node->options->raft_path, name) : 0;

    if (rv != 0) {
        log_warn("archive_failed",
                 "db=%s why=\"cannot write to -raft-path: %s. Restart the node "
                 "without -archive-restore-from, or this database is restored "
                 "again after a drop or a rename\"",
                 name, err_str(rv));
    }
}

void former_names_note_start(struct archiver *a)
{
    if (!applies(a) || a->auto_restores.from_start) {
        return;
    }
    for (unsigned bucket = 0; bucket < CATALOG_BUCKETS; bucket++) {
        if (catalog_has_release(a->node, bucket)) {
            return;
        }
    }
    a->auto_restores.from_start = true;
    /* After a failure, the next process acts like a node that joined later. */
    (void)used_names_add(a->node->options->raft_path, USED_NAMES_FROM_START);
}

int former_names_find(const struct archiver *a, const char *name)
{
    const char *raft_path = a->node->options->raft_path;
    int rv;

    if (!applies(a)) {
        return ERR_NOT_FOUND;
    }
    rv = used_names_find(raft_path, USED_NAMES_FROM_START);
    return rv == 0 || rv == ERR_NOT_FOUND ? used_names_find(raft_path, name)
                                          : rv;
}

bool former_names_report_doubt(struct archiver *a, const char *name)
{
    if (!applies(a) || a->auto_restores.from_start ||
        !catalog_has_release(a->node, catalog_bucket(name)) ||
        used_names_find(a->node->options->raft_path, USED_NAMES_FROM_START) ==
            0) {
        return false;
    }
    archiver_notice(a, NOTICE_INCOMPLETE, name,
                    "%s was not restored, because the cluster may have dropped "
                    "or renamed it before this node joined. If you need it, "
                    "use marmot restore",
                    name);
    return true;
}
