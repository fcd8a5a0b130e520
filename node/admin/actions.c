/* When leadership is moved by hand, every node is told, since each may come to
 * lead; who leads now hands over (consensus/leadership.c). A packet that is
 * lost costs a group that goes home again, and the command is given once more.
 */
#include "node/admin/actions.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/err.h"
#include "base/log.h"
#include "consensus/view.h"
#include "node/catalog/commands.h"
#include "node/cluster/membership.h"
#include "node/cluster/move.h"
#include "node/cluster/shards.h"
#include "node/copy/redundancy.h"
#include "node/core/catalog.h"
#include "node/core/members.h"
#include "node/core/send.h"
#include "node/hosting/roles.h"
#include "node/hosting/singleton_commands.h"
#include "node/node.h"

static void prefer(struct node *n, unsigned group,
                   const struct prefer_message *p)
{
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    if (prefer_message_encode(p, &out) == 0) {
        send_to_node(n, ALL_PEERS, MESSAGE_PREFER, group, &out);
    }
    buf_close(&out);
    (void)groups_prefer(n->groups, group, p->node, p->stand_in != 0);
}

static bool is_stopping(const struct node *n, char *why, size_t size)
{
    if (n->groups == NULL || n->stopping) {
        snprintf(why, size, "this node is stopping");
        return true;
    }
    return false;
}

/* Can `to` be given the group now? */
static int check(const struct node *n, uint64_t group, uint64_t to, char *why,
                 size_t size)
{
    const struct groups_member *m = member_find(n, to);
    char label[NODE_LABEL_BYTES];
    uint64_t leader;

    if (is_stopping(n, why, size)) {
        return ERR_CLOSED;
    }
    if (group >= n->options->shards) {
        snprintf(why, size,
                 "there is no shard %" PRIu64 ": they are numbered 0 to %u",
                 group, n->options->shards - 1);
        return ERR_NOT_FOUND;
    }
    if (m == NULL || m->leaving) {
        snprintf(why, size, "there is no node %" PRIu64 " in this cluster", to);
        return ERR_NOT_FOUND;
    }
    if (m->replica) {
        snprintf(why, size,
                 "%s is a replica: it cannot lead. Run marmot promote first",
                 member_label(n, to, label));
        return ERR_READONLY;
    }
    if (groups_never_leads(n->groups, to)) {
        snprintf(
            why, size,
            "%s is a witness or runs with -lead never. Choose another voter",
            member_label(n, to, label));
        return ERR_READONLY;
    }
    leader = groups_leader(n->groups, (unsigned)group);
    if (leader == 0 || !member_reached(n, leader)) {
        return groups_check_quorum(n->groups, (unsigned)group, why, size);
    }
    if (!member_reached(n, to)) {
        snprintf(why, size, "%s is not connected to this node",
                 member_label(n, to, label));
        return ERR_CLOSED;
    }
    return 0;
}

int action_move(struct node *n, uint64_t group, uint64_t to, uint64_t *from,
                char *why, size_t size)
{
    struct prefer_message p = {.node = to};
    int rv = check(n, group, to, why, size);

    if (rv != 0) {
        return rv;
    }
    *from = groups_leader(n->groups, (unsigned)group);
    log_info("move", "shard=%" PRIu64 " from=%" PRIu64 " to=%" PRIu64, group,
             *from, to);
    prefer(n, (unsigned)group, &p);
    return 0;
}

/* The voter in reach that has the fewest groups so far; 0: none. */
static uint64_t least(const struct node *n, const unsigned *given)
{
    unsigned found = NODES_MAX;

    for (unsigned i = 0; i < n->env.voters; i++) {
        if (member_reached(n, n->voter_ids[i]) &&
            !groups_never_leads(n->groups, n->voter_ids[i]) &&
            (found == NODES_MAX || given[i] < given[found])) {
            found = i;
        }
    }
    return found == NODES_MAX ? 0 : n->voter_ids[found];
}

static void count_for(const struct node *n, uint64_t id, unsigned *given)
{
    for (unsigned i = 0; i < n->env.voters; i++) {
        given[i] += n->voter_ids[i] == id;
    }
}

/* Each goes to its usual leader; those of nodes that are away are shared out
 * among the others until these are back. */
unsigned action_shuffle(struct node *n)
{
    unsigned given[NODES_MAX] = {0};
    unsigned moving = 0;

    if (n->groups == NULL || n->stopping || n->env.voters == 0) {
        return 0;
    }
    for (unsigned g = 0; g < n->options->shards; g++) {
        uint64_t usual = groups_usual_leader(n->groups, g);
        if (member_reached(n, usual)) {
            count_for(n, usual, given);
        }
    }
    for (unsigned g = 0; g < n->options->shards; g++) {
        uint64_t to = groups_usual_leader(n->groups, g);
        struct prefer_message p = {.node = 0};
        if (!member_reached(n, to)) {
            to = least(n, given);
            p = (struct prefer_message){.node = to, .stand_in = 1};
            count_for(n, to, given);
        }
        moving += to != 0 && to != groups_leader(n->groups, g);
        prefer(n, g, &p);
    }
    log_info("shuffle", "moving=%u", moving);
    return moving;
}

/* ---- members and databases ----------------------------------------------- */

int action_remove(struct node *n, uint64_t id, bool accept_loss, char *why,
                  size_t size)
{
    char label[NODE_LABEL_BYTES], reason[TEXT_MAX];
    int rv;

    if (is_stopping(n, why, size)) {
        return ERR_CLOSED;
    }
    if (!accept_loss && id != n->env.node_id && member_find(n, id) != NULL &&
        n->env.voters > 1 && redundancy_only_on(n, id, reason, sizeof reason)) {
        rv = ERR_READONLY;
    } else {
        rv = membership_remove(n, id, reason, sizeof reason);
    }
    if (rv != 0) {
        snprintf(why, size, "cannot remove %s: %s", member_label(n, id, label),
                 reason);
    }
    return rv;
}

int action_attach(struct node *n, const char *name, const char *path, char *why,
                  size_t size)
{
    return is_stopping(n, why, size)
               ? ERR_CLOSED
               : commands_attach(n, name, path, why, size);
}

int action_detach(struct node *n, const char *name, char *why, size_t size)
{
    const struct role *r = role_find(n, name);
    const struct database *db = catalog_find(n, name);

    /* The node would attach the file again at once. */
    if (db != NULL && db->m != NULL && database_is_of_directory(db)) {
        snprintf(why, size,
                 "cannot detach %s: every database in -db-dir is replicated. "
                 "Use marmot backup for a plain copy, or marmot drop to remove "
                 "it from all nodes",
                 name);
        return ERR_MISMATCH;
    }
    /* The supervisor would lose its role, or attach the file again. */
    if (r != NULL && role_report_of(n, r, n->env.node_id) != NULL) {
        snprintf(why, size,
                 "cannot detach %s: marmot run -singleton uses it on this "
                 "host. Stop it first",
                 name);
        return ERR_BUSY;
    }
    return is_stopping(n, why, size) ? ERR_CLOSED
                                     : commands_detach(n, name, why, size);
}

int action_shards(struct node *n, uint64_t shards, struct catalog_request **out,
                  char *why, size_t size)
{
    return is_stopping(n, why, size) ? ERR_CLOSED
                                     : shards_ask(n, shards, out, why, size);
}

int action_rename(struct node *n, const char *name, const char *to,
                  struct catalog_request **out, char *why, size_t size)
{
    return is_stopping(n, why, size) ? ERR_CLOSED
                                     : move_rename(n, name, to, out, why, size);
}

int action_drop(struct node *n, const char *name, bool online,
                struct catalog_request **out, char *why, size_t size)
{
    if (!online && singleton_refuses_drop(n, name, why, size)) {
        return ERR_MISMATCH;
    }
    return is_stopping(n, why, size) ? ERR_CLOSED
                                     : commands_drop(n, name, out, why, size);
}
