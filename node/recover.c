/* marmot recover: one node that was left of a cluster goes on alone, after its
 * number was typed. Its store is changed (consensus/store/recover.h), and the
 * file of the members, while it does not run. */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/environment.h"
#include "base/err.h"
#include "base/flags.h"
#include "base/probe.h"
#include "cli/internal.h"
#include "cli/node_choice.h"
#include "cli/node_name.h"
#include "consensus/store/recover.h"
#include "import/acting.h"
#include "node/cluster/roster.h"
#include "node/import/recover_from.h"
#include "node/incomplete.h"
#include "node/node.h"
#include "node/offline.h"
#include "node/recover.h"
#include "vfs/file/lock_store.h"
#include "wire/entry.h"

struct recovery {
    struct host_node installed; /* `config` may point into it. */
    const char *config, *raft_path;
    const char *node;        /* The value of -node-id may be NULL. */
    struct options options;  /* They come from `config`, if it is read. */
    const char *from, *name; /* a file that becomes the truth; NULL */
    uint64_t node_id;
    bool yes, accept_incomplete;
    struct roster roster;
    struct uuid cluster; /* the new one */
};

static const char incomplete_advice[] =
    "A cluster of one cannot fetch the missing data, so nothing was changed.\n"
    "Do one of the following:\n"
    "- Run marmot recover on a node that has complete copies.\n"
    "- Run marmot recover -db NAME -from FILE for each outdated file, and "
    "repeat\n"
    "  this command. FILE is the newest copy or backup, or the outdated file "
    "itself.\n"
    "- Add -accept-incomplete. These databases then stay locked until you run\n"
    "  marmot recover -from, or marmot drop and marmot import.\n";

/* ---- flags --------------------------------------------------------------- */

static int complain(const char *why)
{
    fprintf(stderr, "marmot: %s\n", why);
    return 2;
}

/* Returns 0 or the exit status. */
static int take_flags(const struct call *c, struct recovery *r)
{
    r->raft_path = call_value(c, "raft-path");
    r->config = call_value(c, "config");
    r->node = call_value(c, "node-id");
    r->from = call_value(c, "from");
    r->name = call_value(c, "db");
    r->yes = call_has(c, "yes");
    r->accept_incomplete = call_has(c, "accept-incomplete");
    if (r->node != NULL && !node_name_valid(r->node)) {
        return complain("-node-id: must be a positive number or a host name");
    }
    if (r->raft_path == NULL && r->config == NULL && !call_has(c, "name")) {
        r->raft_path = environment_flag("raft-path");
        r->config = environment_flag("config");
    }
    if (call_has(c, "name") ||
        (r->raft_path == NULL && r->config == NULL && host_node_count() > 0)) {
        int status =
            node_choice_make(c, (node_test_fn *const[]){NULL}, &r->installed);

        if (status != 0) {
            return status;
        }
        r->config = r->installed.config;
    }
    if (r->raft_path == NULL && r->config == NULL) {
        return complain(
            "cannot find the node. Add -raft-path DIR or -config FILE; see "
            "marmot help recover");
    }
    return r->name != NULL && r->from == NULL
               ? complain("-db needs -from FILE; see marmot help recover")
               : 0;
}

/* With -cleanup the parser derives the paths, and checks nothing else. The
 * configuration need not name a database if the Raft directory is known. */
static int read_config(struct recovery *r)
{
    char *words[] = {(char *)"marmot",
                     (char *)"-cleanup",
                     (char *)"-config",
                     (char *)r->config,
                     (char *)"-raft-path",
                     (char *)r->raft_path,
                     NULL};
    char why[1024];
    int rv = r->config == NULL
                 ? 0
                 : options_parse(&r->options, r->raft_path != NULL ? 6 : 4,
                                 words, why, sizeof why);

    if (r->raft_path == NULL) {
        r->raft_path = r->options.raft_path;
    }
    return rv == 0 ? 0 : complain(why);
}

/* The member file says which node a Raft directory belongs to. */
static int find_node(struct recovery *r, char *why, size_t size)
{
    if (r->node != NULL && flags_number(r->node, 1, INT64_MAX, &r->node_id)) {
        return 0;
    }
    for (unsigned i = 0; i < r->roster.n; i++) {
        const struct member_info *m = &r->roster.members[i];
        char label[NODE_LABEL_BYTES];
        if (!uuid_equal(&m->store, &r->roster.store)) {
            continue;
        }
        if (r->node != NULL && !address_matches(m->address, r->node)) {
            snprintf(why, size, "%s belongs to %s, not to %s", r->raft_path,
                     address_label(m->id, m->address, label), r->node);
            return ERR_MISMATCH;
        }
        r->node_id = m->id;
        return 0;
    }
    r->node_id = r->options.node_id;
    if (r->node_id == 0) {
        snprintf(why, size,
                 "cannot tell which node %s belongs to. Check the path, or add "
                 "-node-id with the node's number",
                 r->raft_path);
        return ERR_NOT_FOUND;
    }
    return 0;
}

/* ---- asking -------------------------------------------------------------- */

static const char *rejoin_advice(const struct recovery *r)
{
    return r->config != NULL ? options_rejoin_advice(&r->options)
                             : "an empty -raft-path and -join or -peers";
}

static void explain(const struct recovery *r, const struct recover *store)
{
    char text[UUID_TEXT_BYTES], label[NODE_LABEL_BYTES];

    uuid_text(&recover_identity(store)->cluster, text);
    printf("Node %" PRIu64 " of cluster %s, %u shards, in %s\n\n", r->node_id,
           text, recover_identity(store)->shards, r->raft_path);
    printf(
        "This node becomes a cluster of one, with a new cluster id.\n"
        "- Commits that only the other nodes have are lost.\n"
        "- Unacknowledged commits in this node's log take effect.\n\n");
    for (unsigned i = 0; i < r->roster.n; i++) {
        const struct member_info *m = &r->roster.members[i];
        if (m->id != r->node_id) {
            printf("The new cluster refuses %s, which must not be running.\n",
                   address_label(m->id, m->address, label));
        }
    }
    printf(
        "Other nodes can join with %s.\n"
        "If you can still start a majority, do that instead, and remove lost "
        "nodes with\nmarmot remove.\n\n",
        rejoin_advice(r));
}

static bool confirmed(const struct recovery *r)
{
    char line[64];
    uint64_t typed;
    char *end;

    if (r->yes) {
        return true;
    }
    printf("Type the number of this node to continue: ");
    fflush(stdout);
    if (fgets(line, sizeof line, stdin) == NULL) {
        return false;
    }
    typed = strtoull(line, &end, 10);
    return line[0] >= '1' && line[0] <= '9' && typed == r->node_id &&
           (*end == '\n' || *end == '\0');
}

/* ---- doing it ------------------------------------------------------------ */

/* Its address is what it says itself as soon as it runs. */
static void describe(const struct recovery *r, const struct recover *store,
                     struct member_info *m)
{
    *m = (struct member_info){.id = r->node_id,
                              .store = recover_identity(store)->store};
    snprintf(m->address, sizeof m->address, "unknown:0");
    for (unsigned i = 0; i < r->roster.n; i++) {
        if (r->roster.members[i].id == m->id) {
            memcpy(m->address, r->roster.members[i].address, ADDRESS_MAX);
        }
    }
}

static int change_store(struct recovery *r, struct recover *store,
                        const struct member_info *self, char *why, size_t size)
{
    struct entry_members e = {.action = MEMBERS_ALONE, .n = 1};
    struct buf last;
    int rv;

    buf_init(&last, PACKET_BYTES_MAX);
    rv = entry_encode_members(&e, self, &last);
    if (rv == 0 && uuid_random(&r->cluster) != 0) {
        rv = ERR_IO;
    }
    if (rv != 0) {
        snprintf(why, size, "%s", err_str(rv));
    } else {
        struct recover_change change = {
            .cluster = r->cluster, .last = last.data, .last_len = last.len};
        rv = recover_alone(store, &change, why, size);
    }
    buf_close(&last);
    return rv;
}

static int write_members(const struct recovery *r, const struct recover *store,
                         const struct member_info *self, char *why, size_t size)
{
    struct roster alone = {.cluster = r->cluster,
                           .store = self->store,
                           .shards = recover_identity(store)->shards,
                           .n = 1,
                           .members = {*self}};

    if (roster_write(r->raft_path, &alone) != 0) {
        snprintf(
            why, size,
            "cannot write %s/members. Check the disk, and repeat the command",
            r->raft_path);
        return ERR_IO;
    }
    return 0;
}

static int recover(struct recovery *r, struct recover *store)
{
    struct member_info self;
    char why[1024], text[UUID_TEXT_BYTES];

    if (!r->accept_incomplete &&
        incomplete_report(store, r->raft_path, &r->options) > 0) {
        fputs(incomplete_advice, stderr);
        return 1;
    }
    explain(r, store);
    if (!confirmed(r)) {
        printf("Nothing was changed.\n");
        return 1;
    }
    describe(r, store, &self);
    if (change_store(r, store, &self, why, sizeof why) != 0 ||
        write_members(r, store, &self, why, sizeof why) != 0) {
        fprintf(stderr, "marmot: %s\n", why);
        return 1;
    }
    uuid_text(&r->cluster, text);
    printf("Node %" PRIu64
           " is now the only member of cluster %s.\nStart it with its usual "
           "configuration.\n",
           r->node_id, text);
    return 0;
}

/* Whoever only follows proposes nothing. */
static int make_truth(const struct recovery *r)
{
    const struct recover_from from = {.raft_path = r->raft_path,
                                      .node_id = r->node_id,
                                      .file = r->from,
                                      .name = r->name,
                                      .yes = r->yes};

    for (unsigned i = 0; i < r->roster.n; i++) {
        if (r->roster.members[i].id == r->node_id &&
            r->roster.members[i].replica) {
            (void)complain(
                "-from: this node is a replica: run the command on a voter");
            return 1;
        }
    }
    return recover_from(&from);
}

int recover_run(const struct call *c)
{
    static struct recovery r;
    struct recover *store;
    char why[1024];
    int rv = take_flags(c, &r), status;

    if (rv == 0) {
        rv = read_config(&r);
    }
    if (rv != 0) {
        return rv;
    }
    if (!offline_act_as_node(r.raft_path, &r.options)) {
        return 1;
    }
    lock_store_release_stopped(r.raft_path);
    rv = roster_read(r.raft_path, &r.roster, why, sizeof why);
    if (rv == 0 && r.roster.joining && r.roster.n == 0) {
        snprintf(why, sizeof why, "the node in %s has not joined a cluster",
                 r.raft_path);
        rv = ERR_MISMATCH;
    }
    if (rv == 0 || rv == ERR_NOT_FOUND) {
        rv = find_node(&r, why, sizeof why);
    }
    if (rv == 0) {
        rv = recover_open(r.raft_path, r.node_id, &store, why, sizeof why);
    }
    if (rv != 0) {
        fprintf(stderr, "marmot: %s\n", why);
        acting_end();
        return 1;
    }
    status = r.from != NULL ? make_truth(&r) : recover(&r, store);
    recover_close(store);
    options_close(&r.options);
    acting_end();
    return status;
}
