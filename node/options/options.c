#include "node/options/options.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/flags.h"
#include "base/probe.h"
#include "node/options/config_file.h"
#include "node/options/directory.h"
#include "node/options/network.h"
#include "node/options/values.h"
#include "wire/ids.h"

static bool name_is_good(const char *text, size_t len)
{
    char name[DB_NAME_MAX + 1];

    return len <= DB_NAME_MAX &&
           snprintf(name, sizeof name, "%.*s", (int)len, text) >= 0 &&
           db_name_valid(name);
}

static int check_db(struct parse *p, const struct option_db *db)
{
    for (unsigned i = 0; i < p->o->n_dbs; i++) {
        if (strcmp(p->o->dbs[i].name, db->name) == 0) {
            return options_bad(
                p,
                "-db-path: two databases are called %s; name them: "
                "-db-path NAME=PATH",
                db->name);
        }
        if (strcmp(p->o->dbs[i].path, db->path) == 0) {
            return options_bad(p, "-db-path: %s is named twice", db->path);
        }
    }
    return 0;
}

static int add_db(struct parse *p, const char *text)
{
    struct options *o = p->o;
    const char *eq = strchr(text, '=');
    const char *slash = strchr(text, '/');
    struct option_db db = {.name = "main"};
    struct option_db *dbs;
    size_t len;

    if (eq != NULL && (slash == NULL || eq < slash)) {
        len = (size_t)(eq - text);
        if (!name_is_good(text, len)) {
            return options_bad(
                p,
                "-db-path %s: a name has 1 to %d of the characters "
                "A-Z a-z 0-9 . _ -",
                text, DB_NAME_MAX);
        }
        snprintf(db.name, sizeof db.name, "%.*s", (int)len, text);
        text = eq + 1;
    }
    if (*text == '\0' || strlen(text) >= sizeof db.path - 32 ||
        strchr(text, '\n') != NULL) {
        return options_bad(p, "-db-path %s: not a usable path", text);
    }
    snprintf(db.path, sizeof db.path, "%s", text);
    if (o->n_dbs == DATABASES_MAX) {
        return options_bad(p, "-db-path: at most %d databases", DATABASES_MAX);
    }
    if (check_db(p, &db) != 0) {
        return -1;
    }
    dbs = realloc(o->dbs, (o->n_dbs + 1) * sizeof *dbs);
    if (dbs == NULL) {
        return options_bad(p, "out of memory");
    }
    dbs[o->n_dbs++] = db;
    o->dbs = dbs;
    return 0;
}

static int parse_unsigned(struct parse *p, const char *flag, const char *text,
                          uint64_t min, uint64_t max, unsigned *out)
{
    uint64_t n = 0;
    int rv = options_parse_number(p, flag, text, min, max, &n);

    *out = (unsigned)n;
    return rv;
}

static int copy_path(struct parse *p, const char *flag, const char *text,
                     char out[PATH_MAX])
{
    if (*text == '\0' || strlen(text) >= PATH_MAX - 64) {
        return options_bad(p, "-%s %s: not a usable path", flag, text);
    }
    snprintf(out, PATH_MAX, "%s", text);
    return 0;
}

/* Who the others are, and what this node is to them. */
static int take_others(struct parse *p, enum node_flag flag, const char *arg)
{
    struct options *o = p->o;

    switch (flag) {
    case F_NODE_ID:
        return options_parse_number(p, "node-id", arg, 1, INT64_MAX,
                                    &o->node_id);
    case F_SHARDS:
        o->shards_given = true;
        return parse_unsigned(p, "shards", arg, 1, SHARDS_MAX, &o->shards);
    case F_BIND:
        return options_copy_address(p, "bind", arg, PEER_PORT, o->bind);
    case F_ADVERTISE:
        snprintf(p->advertise, sizeof p->advertise, "%s", arg);
        return options_copy_address(p, "advertise", arg, PEER_PORT,
                                    o->advertise);
    case F_BOOTSTRAP:
        return options_take_bootstrap(p, arg);
    case F_JOIN:
        return options_take_join(p, arg);
    case F_PEERS:
        return options_take_peers(p, arg);
    case F_EXPECT:
        return parse_unsigned(p, "expect", arg, 1, NODES_MAX, &o->expect);
    case F_SECRET_FILE:
        return copy_path(p, "secret-file", arg, o->secret_file);
    case F_TLS_DIR:
        return copy_path(p, "tls-dir", arg, o->tls_dir);
    case F_INSECURE:
        return options_parse_bool(p, "insecure", arg, &o->insecure);
    default:
        return options_take_role(p, flag, arg);
    }
}

static int take_exec(struct parse *p, const char *command)
{
    if (command[0] == '\0' || strlen(command) >= sizeof p->o->exec) {
        return options_bad(p, "-exec: give a command of 1 to %d bytes",
                           EXEC_BYTES_MAX - 1);
    }
    memcpy(p->o->exec, command, strlen(command) + 1);
    return 0;
}

int options_take(struct parse *p, enum node_flag flag, const char *arg)
{
    struct options *o = p->o;

    switch (flag) {
    case F_DB_PATH:
        return add_db(p, arg);
    case F_DB_DIR:
    case F_DB_SUBDIRS:
    case F_DB_EXCLUDE:
    case F_FILE_CHANGES:
    case F_SOCKET_DIR:
    case F_CLAIM:
        return options_take_directory(p, flag, arg);
    case F_NODE_ID:
    case F_SHARDS:
    case F_BIND:
    case F_ADVERTISE:
    case F_BOOTSTRAP:
    case F_JOIN:
    case F_PEERS:
    case F_EXPECT:
    case F_SECRET_FILE:
    case F_TLS_DIR:
    case F_INSECURE:
    case F_ROLE:
    case F_LEAD:
    case F_WRITE_THROUGH:
        return take_others(p, flag, arg);
    case F_RAFT_PATH:
        o->raft_path_given = true;
        return copy_path(p, "raft-path", arg, o->raft_path);
    case F_MAX_LOG_BYTES:
    case F_MAX_LOG_ENTRIES:
    case F_ABSENT_LOG_BYTES:
    case F_SINGLE_COPY:
    case F_IMAGE_RATE:
    case F_SCRUB_HOURS:
    case F_IDLE_SECONDS:
    case F_GROUP_COMMIT:
    case F_READ_YOUR_WRITES:
        return options_take_bound(p, flag, arg);
    case F_ACCEPT_CLUSTER_COPY:
        return options_parse_bool(p, "accept-cluster-copy", arg,
                                  &o->accept_cluster_copy);
    case F_CHANGES ... F_PUBLISH_TIMEOUT:
        return options_take_changes(p, flag, arg);
    case F_ARCHIVE ... F_ARCHIVE_RESTORE:
        return options_take_archive(p, flag, arg);
    case F_EXEC:
        return take_exec(p, arg);
    case F_CLEANUP:
        return options_parse_bool(p, "cleanup", arg, &o->cleanup);
    case F_BIND_PANE:
    case F_BIND_MONITOR:
    case F_STOP_DELAY:
    case F_DATABASE_METRICS:
    case F_PANE_COMPAT:
        return options_take_pane(p, flag, arg);
    case F_REPLICATE:
        o->replicate_given = true;
        return 0;
    case F_VERBOSE:
        return options_parse_bool(p, "verbose", arg, &o->verbose);
    case F_HELP:
        o->help = true;
        return 0;
    case F_CONFIG: /* read before */
    case NODE_FLAGS:
        break;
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
             folder ? "/.marmot-raft" : "-raft");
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
    if (options_check_witness(p) != 0) {
        return -1;
    }
    if (o->n_dbs == 0 && o->db_dir[0] == '\0' && !o->witness) {
        o->default_path = true;
        if (add_db(p, "/tmp/marmot.db") != 0) {
            return -1;
        }
    }
    if (o->raft_path[0] == '\0' && derive_raft_path(p) != 0) {
        return -1;
    }
    if (o->cleanup || o->claim) {
        return 0;
    }
    if (options_check_changes(p) != 0 || options_check_archive(p) != 0 ||
        options_check_peers(p) != 0) {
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
static int note(struct parse *p, enum node_flag flag, const char *value)
{
    uint64_t bit = UINT64_C(1) << flag;

    if (flag == F_CONFIG) {
        p->config = value;
    }
    p->o->role_twice =
        p->o->role_twice || (flag == F_ROLE && (p->given & bit) != 0);
    p->given |= bit;
    return 0;
}

static int read_words(struct parse *p, int argc, char **argv,
                      int (*take)(struct parse *p, enum node_flag flag,
                                  const char *value))
{
    /* -role counts at the first start only, where two are refused. */
    static const int repeatable[] = {FLAG_FIRST + F_DB_PATH,
                                     FLAG_FIRST + F_DB_EXCLUDE,
                                     FLAG_FIRST + F_BOOTSTRAP,
                                     FLAG_FIRST + F_ROLE,
                                     FLAG_FIRST + F_CHANGES_SKIP,
                                     FLAG_FIRST + F_PUBLISH,
                                     0};
    struct option known[NODE_FLAGS + 2];
    struct flags flags = {.known = known, .repeatable = repeatable};
    int flag;

    flags_known(node_flags, optional_argument, known);
    while ((flag = flags_next(&flags, argc, argv, p->why, p->why_size)) != -1) {
        enum node_flag which = (enum node_flag)(flag - FLAG_FIRST);
        char *list;
        int rv;
        if (flag == FLAG_WRONG) {
            return -1;
        }
        list = options_is_list(which) ? flags_list(argc, argv) : NULL;
        rv = take(p, which, list != NULL ? list : optarg);
        free(list);
        if (rv != 0) {
            return -1;
        }
    }
    return optind == argc ? 0
                          : options_bad(p, "%s: not a flag; see marmot -help",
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
                          .scrub_hours = 24,
                          .idle_seconds = 20,
                          .group_commit = true,
                          .publish_timeout_s = 60,
                          .database_metrics = 4096};
    snprintf(o->bind, sizeof o->bind, "127.0.0.1:" PEER_PORT);
    snprintf(o->pane, sizeof o->pane, "localhost:" PANE_PORT);
    if (read_words(&p, argc, argv, note) != 0 ||
        (p.config != NULL && (p.given & (UINT64_C(1) << F_HELP)) == 0 &&
         config_file_read(&p) != 0) ||
        read_words(&p, argc, argv, options_take) != 0) {
        return -1;
    }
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
