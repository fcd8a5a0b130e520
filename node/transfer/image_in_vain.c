/* Content that no node has: the files were deleted everywhere, or the flags of
 * all nodes name other paths since the last start. It may yet come with a node
 * that is away or still reads its file, so it goes on being asked for. */
#include <inttypes.h>
#include <stdio.h>

#include "base/log.h"
#include "node/copy/member_file.h"
#include "node/core/members.h"
#include "node/transfer/copies.h"
#include "node/transfer/image_fetch.h"
#include "replication/database.h"
#include "replication/fsm/state_machine.h"

static bool is_somewhere(struct node *n, struct database *db)
{
    struct pane_copy copies[NODES_MAX];

    return copies_whole(copies, copies_list(n, db, copies), true) > 0;
}

static void say_what_to_do(const struct node *n, const struct database *db,
                           char *why, size_t size)
{
    const char *who = n->n_members == 1
                          ? "its file is gone, and there is no other node"
                          : "no reachable node has its content ready";
    char old[PATH_MAX];

    if (db->apply != NULL) {
        snprintf(why, size,
                 "its file lacks commits, and there is no other node to fetch "
                 "them from. Stop the node and run marmot recover -db %s -from "
                 "FILE with the newest copy. To continue without those "
                 "commits, use %.2000s as FILE",
                 db->name, db->path);
    } else if (member_file_was_at(n->options, db, old)) {
        snprintf(why, size,
                 "%s. This node had it at %.2000s: stop the node and move that "
                 "file, with its -wal, to %.2000s, or restore the old path in "
                 "the flag",
                 who, old, db->path);
    } else if (n->n_members > 1 && machine_only_importer_holds(db->m)) {
        char label[NODE_LABEL_BYTES];

        snprintf(why, size,
                 "%s. It was imported by %s, and no other node has "
                 "received it. Start that node with the imported file under "
                 "this name, import a copy with marmot recover -from, or "
                 "cancel the import with marmot drop %s",
                 who, member_label(n, db->m->enrolled_by, label), db->m->name);
    } else {
        snprintf(why, size, "%s: %simport a copy with marmot recover -from",
                 who,
                 n->n_members == 1
                     ? "mount its disk, or "
                     : "wait for nodes that are still opening their files, "
                       "start the nodes that are down, or, if none has it, ");
    }
}

/* This follows marmot recover -accept-incomplete. */
static bool is_behind_alone(const struct node *n, const struct database *db)
{
    return n->n_members == 1 && db->copy.n_corrupt == 0 &&
           db->copy.blocked == BLOCKED_NONE;
}

void image_look_in_vain(struct node *n, struct database *db)
{
    struct image_fetch *f = db->fetch;
    uint64_t since = db->env->now_us(db->env->data) - f->helped_us;
    char why[TEXT_MAX + 512];

    if (db->copy.blocked == BLOCKED_NO_SOURCE ||
        (db->apply != NULL && !is_behind_alone(n, db)) ||
        since < HEALTH_PATIENCE_US || is_somewhere(n, db)) {
        return;
    }
    say_what_to_do(n, db, why, sizeof why);
    (void)copy_blocked(db, BLOCKED_NO_SOURCE, why);
    log_error("nobody_has_it", "db=%s path=%s why=\"%s\"", db->name, db->path,
              why);
}
