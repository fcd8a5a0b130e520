/* What is no illness yet, and people should know: a database of which there is
 * one copy, a cluster that stands on its last majority, flags that do not do
 * what somebody may think. */
#include "node/admin/warnings.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "consensus/view.h"
#include "node/admin/singleton_status.h"
#include "node/archive/archiver.h"
#include "node/changes/changes.h"
#include "node/copy/redundancy.h"
#include "node/copy/replaced.h"
#include "node/copy/wal_limit.h"
#include "node/core/catalog.h"
#include "node/core/members.h"
#include "node/directory/folder.h"
#include "node/node.h"
#include "node/sessions/program.h"
#include "node/transfer/copies.h"

#define UNUSED_LISTED 5u

struct teller {
    warning_told each;
    void *arg;
};

static void tell(const struct teller *t, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static void tell(const struct teller *t, const char *format, ...)
{
    char text[1024];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    t->each(t->arg, text);
}

/* ---- flags --------------------------------------------------------------- */

static const char *role_name(bool replica)
{
    return replica ? "replica" : "voter";
}

/* This node knows its cluster, and goes by that. */
static void look_at_bootstrap(const struct node *n, const struct teller *t)
{
    const struct options *o = n->options;

    for (unsigned i = 0; n->roster.n > 0 && i < o->n_members; i++) {
        uint64_t id = o->members[i].id;
        const struct groups_member *m = member_find(n, id);
        if (m != NULL && id != o->node_id &&
            m->replica != o->members[i].replica) {
            tell(t,
                 "-bootstrap names node %" PRIu64
                 " as a %s, but it is a %s. The flag applies only to the first "
                 "start",
                 id, role_name(o->members[i].replica), role_name(m->replica));
        }
        if (m == NULL) {
            tell(t,
                 "-bootstrap names node %" PRIu64
                 ", which is not a member of this cluster. The flag applies "
                 "only to the first start. To add that node, start it with an "
                 "empty -raft-path and -join %s",
                 id, o->advertise);
        }
    }
}

/* The registry decides what a member is, from the first start on. */
static void look_at_role(const struct node *n, const struct teller *t)
{
    const struct options *o = n->options;

    if (o->role_given && o->replica != n->env.replica) {
        tell(t,
             "-role %s is for the first start: this node is a %s of its "
             "cluster. Remove the flag, or run marmot %s %" PRIu64,
             role_name(o->replica), role_name(n->env.replica),
             o->replica ? "demote" : "promote", o->node_id);
    }
}

static bool is_loopback(const char *address)
{
    return strncmp(address, "127.", 4) == 0 ||
           strncmp(address, "localhost:", 10) == 0 ||
           strncmp(address, "[::1]:", 6) == 0;
}

static void look_at_address(const struct node *n, const struct teller *t)
{
    if (!is_loopback(n->options->advertise)) {
        return;
    }
    for (unsigned i = 0; i < n->n_members; i++) {
        if (!is_loopback(n->members[i].address)) {
            tell(t,
                 "this node advertises the loopback address %s, which other "
                 "hosts cannot reach; node %" PRIu64
                 " is at %s. Restart it with a reachable -bind or -advertise",
                 n->options->advertise, n->members[i].id,
                 n->members[i].address);
            return;
        }
    }
}

/* ---- nodes --------------------------------------------------------------- */

struct voters {
    unsigned all, here;
    char away[1024]; /* The labels of the voters that are not connected. */
};

static void look_at_group(const struct node *n, unsigned group,
                          struct voters *v)
{
    uint64_t ids[NODES_MAX];
    char label[NODE_LABEL_BYTES];
    size_t used = 0;

    *v = (struct voters){.all = groups_voters(n->groups, group, ids)};
    for (unsigned i = 0; i < v->all; i++) {
        if (member_reached(n, ids[i])) {
            v->here++;
        } else if (used < sizeof v->away) {
            used += (size_t)snprintf(v->away + used, sizeof v->away - used,
                                     "%s%s", used > 0 ? ", " : "",
                                     member_label(n, ids[i], label));
        }
    }
}

static void look_at_majority(const struct node *n, const struct teller *t)
{
    struct voters v;

    for (unsigned i = 0; i < n->options->shards; i++) {
        look_at_group(n, i, &v);
        if (v.here != v.all / 2 + 1) {
            continue;
        }
        if (v.here < v.all) {
            tell(t, "not connected: %s. If one more voter fails, writes stop",
                 v.away);
        } else {
            tell(t,
                 "this cluster has %u voter%s, so one failure stops all "
                 "writes. Three voters tolerate one failure",
                 v.all, v.all == 1 ? "" : "s");
        }
        return;
    }
}

/* A member that refuses this node is running, and may have other data. */
static void look_at_refusals(const struct node *n, const struct teller *t)
{
    char label[NODE_LABEL_BYTES];
    struct peer_status peer;

    for (unsigned i = 0; i < n->n_members; i++) {
        groups_view_peer(n->groups, n->members[i].id, &peer);
        if (peer.refused[0] != '\0') {
            tell(t, "%s refuses this node: %s", member_label(n, peer.id, label),
                 peer.refused);
            return;
        }
    }
}

static void look_at_withheld(const struct node *n, const struct teller *t)
{
    char label[NODE_LABEL_BYTES];

    for (unsigned i = 0; i < n->n_members; i++) {
        const struct groups_member *m = &n->members[i];
        if (m->withheld && !member_reached(n, m->id)) {
            tell(t,
                 "this node's address has changed, so it looks for %s only at "
                 "the addresses in -peers. Start that node and list its "
                 "current address there, or run marmot remove %" PRIu64,
                 member_label(n, m->id, label), m->id);
            return;
        }
    }
}

/* ---- databases ----------------------------------------------------------- */

/* What has not lasted for long: an illness is told as such. */
static void look_at_waits(struct node *n, const struct teller *t)
{
    struct diagnosis d;

    for_each_active (db, n) {
        health_look(db, &d);
        if (d.trouble != TROUBLE_NONE && !d.ill) {
            tell(t, "database %s has had a problem for less than 5 s: %s",
                 db->name, d.why);
            return;
        }
    }
}

/* These problems last, but do not fail the node's health. */
static void look_at_unused(struct node *n, const struct teller *t)
{
    struct diagnosis d;
    unsigned count = 0;

    for_each_active (db, n) {
        health_look(db, &d);
        if (d.ill && health_is_dispensable(db, !n->watch.settled) &&
            ++count <= UNUSED_LISTED) {
            tell(t, "database %s, which no program uses here: %s", db->name,
                 d.why);
        }
    }
    if (count > UNUSED_LISTED) {
        tell(t, "%u more unused databases have a problem: see marmot list",
             count - UNUSED_LISTED);
    }
}

static void look_at_names(const struct node *n, const struct teller *t)
{
    for_each_active (db, n) {
        if (db->seen.names > 1) {
            tell(
                t,
                "%s has a hard link, and writes through that link do not reach "
                "database %s. Remove the link, and copy the file instead",
                db->path, db->name);
            return;
        }
    }
}

static void look_at_copies(struct node *n, const struct teller *t)
{
    const struct database *first;
    uint64_t on = 0;
    unsigned count = copies_on_one_node(n, &first, &on);
    char others[32] = "";

    if (count > 1) {
        snprintf(others, sizeof others, " (and %u more)", count - 1);
    }
    if (first != NULL) {
        tell(t,
             "database %s%s has one copy only, on node %" PRIu64
             ". Run marmot attach for it on the other nodes",
             first->name, others, on);
    }
}

static void look_at_single_copies(const struct node *n, const struct teller *t)
{
    char why[512];
    unsigned count = redundancy_single_copies(n, why, sizeof why);

    if (count == 1 && n->env.voters > 1) {
        tell(t, "%s", why);
    } else if (n->env.voters > 1 && count > 1) {
        tell(t, "%s. %u more databases are on one disk", why, count - 1);
    }
}

/* ---- all ----------------------------------------------------------------- */

void warnings_list(struct node *n, warning_told each, void *arg)
{
    struct teller t = {each, arg};

    replaced_warnings(n, each, arg);
    look_at_bootstrap(n, &t);
    look_at_role(n, &t);
    look_at_address(n, &t);
    if (n->groups == NULL || n->stopping) {
        return;
    }
    look_at_unused(n, &t);
    look_at_names(n, &t);
    program_warnings(n, each, arg);
    singleton_warnings(n, each, arg);
    changes_warnings(n, each, arg);
    archiver_warnings(n, each, arg);
    descriptors_warnings(n, each, arg);
    folder_warnings(n, each, arg);
    in_step_warnings(n, each, arg);
    wal_limit_warnings(n, each, arg);
    if (n->n_members == 1) {
        tell(&t,
             "this cluster has one node, so nothing is replicated. Start other "
             "nodes with -%s %s",
             n->options->peers[0] != '\0' ? "peers" : "join",
             n->options->advertise);
        return;
    }
    if (n->watch.settled) { /* else it is why the node is starting */
        look_at_waits(n, &t);
    }
    look_at_majority(n, &t);
    look_at_refusals(n, &t);
    look_at_withheld(n, &t);
    look_at_copies(n, &t);
    look_at_single_copies(n, &t);
}

static void say(void *arg, const char *text)
{
    (void)arg;
    log_warn("flags", "why=\"%s\"", text);
}

void warnings_of_flags(const struct node *n)
{
    struct teller t = {say, NULL};

    look_at_bootstrap(n, &t);
    look_at_role(n, &t);
    look_at_address(n, &t);
}
