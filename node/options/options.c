#include "node/options/options.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/flags.h"
#include "base/probe.h"
#include "base/sidecar.h"
#include "node/options/config_file.h"
#include "node/options/network.h"
#include "node/options/values.h"

static int check_witness(struct parse *p)
{
    const struct options *o = p->o;

    if (o->witness && (o->n_dbs > 0 || o->db_dir[0] != '\0')) {
        return options_bad(p,
                           "a witness hosts no database: remove %s, or "
                           "use -role voter",
                           o->n_dbs > 0 ? "-db-path" : "-db-dir");
    }
    if (o->witness && o->follow[0] != '\0') {
        return options_bad(
            p, "a witness has no database for followers: remove -bind-follow");
    }
    if (o->witness && o->raft_path[0] == '\0') {
        return options_bad(
            p, "a witness needs a directory for its log: add -raft-path DIR");
    }
    return 0;
}

/* The folder may hold no more than the certificate of the pane. */
static bool is_for_peers(const char *tls_dir)
{
    char own[PATH_MAX + 16], pane[PATH_MAX + 16];

    snprintf(own, sizeof own, "%s/node.crt", tls_dir);
    snprintf(pane, sizeof pane, "%s/pane.crt", tls_dir);
    return tls_dir[0] != '\0' &&
           (probe_path(own) != ERR_NOT_FOUND || access(pane, F_OK) != 0);
}

static int check_network(struct parse *p)
{
    struct options *o = p->o;
    char host[ADDRESS_MAX];

    if (p->advertise[0] != '\0' &&
        options_copy_address(p, "advertise", p->advertise,
                             address_split(o->bind, host), o->advertise) != 0) {
        return -1;
    }
    if (!options_is_loopback(o->bind) && !o->insecure &&
        o->secret_file[0] == '\0' && !is_for_peers(o->tls_dir)) {
        return options_bad(
            p,
            "-bind %s is reachable from other hosts, so nodes must "
            "authenticate each other. Run `marmot secret > FILE`, copy FILE to "
            "all hosts and add -secret-file FILE. On a private network you can "
            "add -insecure instead",
            o->bind);
    }
    o->advertises_host_name = o->advertise[0] == '\0' && o->peers[0] != '\0' &&
                              options_host_name(o->bind, o->advertise);
    if (o->advertise[0] == '\0') {
        if (options_is_wildcard(o->bind)) {
            return options_bad(
                p,
                "-bind %s is a wildcard: add -advertise HOST:PORT, the "
                "address at which the other nodes reach this one",
                o->bind);
        }
        snprintf(o->advertise, sizeof o->advertise, "%s", o->bind);
    }
    return 0;
}

static int check_members(struct parse *p)
{
    struct options *o = p->o;
    unsigned voters = 0;

    for (unsigned i = 0; i < o->n_members; i++) {
        if (o->members[i].id == o->node_id) {
            return options_bad(
                p,
                "-bootstrap names node %llu, which is this node: name "
                "only the others",
                (unsigned long long)o->node_id);
        }
    }
    if (options_add_member(p, o->node_id, o->advertise, o->replica) != 0) {
        return -1;
    }
    for (unsigned i = 0; i < o->n_members; i++) {
        voters += !o->members[i].replica;
    }
    if (o->join[0] != '\0' && o->n_members > 1) {
        return options_bad(p,
                           "-join and -bootstrap exclude each other: "
                           "-bootstrap creates a cluster, and -join joins one");
    }
    if (voters == 0 && o->join[0] == '\0') {
        return options_bad(p,
                           "no voter: at least one node must not be a replica");
    }
    return 0;
}

static void print_raft_path(const struct options *o, unsigned i,
                            char out[PATH_MAX])
{
    bool folder = i == o->n_dbs;

    snprintf(out, PATH_MAX, "%.*s%s", PATH_MAX - 64,
             folder ? o->db_dir : o->dbs[i].path,
             folder ? "/" RAFT_DIRECTORY : "-raft");
}

/* Beside the first database; or where an earlier start has put it, since what
 * is named first may be another one by now. */
static int derive_raft_path(struct parse *p)
{
    struct options *o = p->o;
    unsigned all = o->n_dbs + (o->db_dir[0] != '\0');
    char store[PATH_MAX + 16], path[PATH_MAX];

    if (o->n_dbs > 0 && strlen(o->dbs[0].path) >= PATH_MAX - 64) {
        return options_bad(p,
                           "-db-path is too long to derive -raft-path from it: "
                           "give one");
    }
    print_raft_path(o, 0, o->raft_path);
    for (unsigned i = 0; i < all; i++) {
        print_raft_path(o, i, path);
        snprintf(store, sizeof store, "%s/store.db", path);
        /* A store that cannot be examined fails the start later. */
        if (probe_path(store) != ERR_NOT_FOUND) {
            memcpy(o->raft_path, path, sizeof path);
            break;
        }
    }
    return 0;
}

static int finish(struct parse *p)
{
    struct options *o = p->o;

    if (o->db_subdirs && o->db_dir[0] == '\0') {
        return options_bad(p, "-db-subdirs needs -db-dir");
    }
    if (o->rules.patterns[0] != '\0' && o->db_dir[0] == '\0') {
        return options_bad(p, "-db-exclude needs -db-dir");
    }
    if (check_witness(p) != 0) {
        return -1;
    }
    /* -cleanup finds the databases that the Raft directory records. */
    if (o->n_dbs == 0 && o->db_dir[0] == '\0' && !o->witness &&
        !(o->cleanup && o->raft_path_given)) {
        return options_bad(p,
                           "no database is named: add -db-path FILE or -db-dir "
                           "DIR. If this node ran without either up to version "
                           "1.2.0, add -db-path /tmp/marmot.db");
    }
    if (o->raft_path[0] == '\0' && derive_raft_path(p) != 0) {
        return -1;
    }
    if (o->cleanup || o->claim) {
        return 0;
    }
    if (options_check_changes(p) != 0 || options_check_archive(p) != 0 ||
        options_check_directories(p) != 0 || options_check_peers(p) != 0) {
        return -1;
    }
    if (o->peers[0] != '\0') {
        return check_network(p);
    }
    if (o->node_id == 0) {
        return options_bad(
            p, "-node-id is required unless you use -peers: set one of them");
    }
    return check_network(p) != 0 || check_members(p) != 0 ? -1 : 0;
}

/* ---- the command line ---------------------------------------------------- */

/* What is on the command line: its flags take the place of those in a file. */
static int note(struct parse *p, const struct node_flag *flag,
                const char *value)
{
    if (flag == node_flag_find("config")) {
        p->config = value;
    }
    p->given |= node_flag_bit(flag);
    return flag->one_time ? options_take(p, flag, value) : 0;
}

static int read_words(struct parse *p, int argc, char **argv,
                      int (*take)(struct parse *p, const struct node_flag *flag,
                                  const char *value))
{
    int repeatable[NODE_FLAGS_MAX + 1] = {0}, flag;
    struct option known[NODE_FLAGS_MAX + 2];
    struct flags flags = {.known = known, .repeatable = repeatable};

    for (int i = 0, n = 0; node_flags[i].text.name != NULL; i++) {
        /* -role counts at the first start only, where two are refused. */
        if (node_flags[i].repeatable ||
            node_flags[i].take == options_take_role) {
            repeatable[n++] = FLAG_FIRST + i;
        }
    }
    flags_known(node_flag_texts(), optional_argument, known);
    while ((flag = flags_next(&flags, argc, argv, p->why, p->why_size)) != -1) {
        const struct node_flag *which;
        char *list;
        int rv;
        if (flag == FLAG_WRONG) {
            return -1;
        }
        which = &node_flags[flag - FLAG_FIRST];
        list = which->list ? flags_list(argc, argv) : NULL;
        rv = take(p, which, list != NULL ? list : optarg);
        free(list);
        if (rv != 0) {
            return -1;
        }
    }
    return optind == argc ? 0
                          : options_bad(p,
                                        "%s: not a flag. Put quotes around a "
                                        "value with spaces; see marmot -help",
                                        argv[optind]);
}

int options_parse(struct options *o, int argc, char **argv, char *why,
                  size_t why_size)
{
    struct parse p = {.o = o, .why = why, .why_size = why_size};

    *o = (struct options){.shards = 16,
                          .max_log_bytes = 16u << 20,
                          .max_log_entries = 16384,
                          .absent_log_bytes = 256u << 20,
                          .refuse_single_copy = true,
                          .read_your_writes = READ_YOUR_WRITES_BY_ROLE,
                          .archive.requires_lease = true,
                          .scrub_hours = 24,
                          .idle_seconds = 20,
                          .group_commit = true,
                          .publish_timeout_s = 60,
                          .database_metrics = 4096};
    snprintf(o->bind, sizeof o->bind, "127.0.0.1:" PEER_PORT);
    snprintf(o->pane, sizeof o->pane, "localhost:" PANE_PORT);
    if (read_words(&p, argc, argv, note) != 0 ||
        (!o->help && options_read_variables(&p) != 0) ||
        (p.config != NULL && !o->help && config_file_read(&p) != 0) ||
        read_words(&p, argc, argv, options_take) != 0) {
        return -1;
    }
    snprintf(o->config, sizeof o->config, "%s",
             p.config != NULL ? p.config : "");
    return o->help ? 0 : finish(&p);
}

void options_close(struct options *o)
{
    free(o->dbs);
    o->dbs = NULL;
    options_close_changes(o);
}

struct secrets_options options_secrets(const struct options *o)
{
    return (struct secrets_options){
        .secret_file = o->secret_file[0] != '\0' ? o->secret_file : NULL,
        .tls_dir = is_for_peers(o->tls_dir) ? o->tls_dir : NULL,
        .plain = o->insecure};
}
