/* The databases that this node must host, but could not attach so far.
 *
 * They wait in n->unattached, which catalog/attached_list.c owns. Those in a
 * -db-dir that the node cannot open are not known by name. An unattached file
 * may lack commits that only the Raft log has, so the node still counts as a
 * host of its database. */
#ifndef NODE_CORE_UNATTACHED_H
#define NODE_CORE_UNATTACHED_H

#include "node/node.h"
#include "replication/database.h"

/* Describes how a database was hosted, or is to be hosted. */
struct former {
    struct list link;
    char name[DB_NAME_MAX + 1];
    char path[PATH_MAX];
    char saved[PATH_MAX]; /* A dropped file has this path now; or "". */
    const char *flag;
    enum db_origin origin;
    uint64_t import_due_us; /* See struct db_catalog. */
    bool again, drop;
    bool is_discarded;   /* A follower's file may be replaced unsaved. */
    bool renamed;        /* The path is to have another name than it had. */
    bool since_start;    /* The node has tried to attach it since its start. */
    struct uuid follows; /* With since_start, its member file has this id. */
    /* Attaching failed for this reason; "" if it was not attempted. */
    char why[TEXT_MAX];
};

/* Declares `f`, which must stay in the list during its turn.
 * NOLINTBEGIN(bugprone-macro-parentheses) */
#define for_each_unattached(f, n)                                             \
    for (struct former *f = unattached_after(n, &(n)->unattached); f != NULL; \
         f = unattached_after(n, &f->link))
/* NOLINTEND(bugprone-macro-parentheses) */

struct former *unattached_after(const struct node *n, const struct list *link);
struct former *unattached_find(const struct node *n, const char *name);

/* Returns true if the node may have a file of this database that it could not
 * attach. The database may have been renamed since. */
bool unattached_may_include(const struct node *n, const struct machine_db *m);

/* Returns true if the name or the resolved path belongs to a flag or a listed
 * database that waits for a retry. -db-dir must not take its place. */
bool unattached_reserves(const struct node *n, const char *name,
                         const char *path);

/* Returns true if the node has one database, attached or not, and no -db-dir.
 * If a start finds the wrong file for such a node, the node exits. */
bool node_has_one_database(const struct node *n);

/* Returns true if the Raft directory is derived from a database's path and is
 * missing. It may be on the same missing disk, so no new one must be made. */
bool unattached_may_hide_log(const struct node *n);

#endif
