/* The node's command line: flags, defaults, and their checks. */
#ifndef NODE_OPTIONS_OPTIONS_H
#define NODE_OPTIONS_OPTIONS_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"
#include "consensus/transport/secrets.h"
#include "vfs/shared/directory_rules.h"

struct option_db {
    char name[DB_NAME_MAX + 1];
    char path[PATH_MAX];
};

struct option_member {
    uint64_t id;
    char address[ADDRESS_MAX];
    bool replica;
};

/* What is never written to -changes: DB.TABLE or DB.TABLE.COLUMN. */
struct capture_skip {
    char **list;
    unsigned n;
};

struct archive_options {
    char url[768];       /* It is empty without -archive. */
    char keys[PATH_MAX]; /* It is empty without -archive-keys. */
    uint64_t every_ms, keep_ms, rate;
    bool restore, restore_given;
    bool requires_lease; /* It applies only to a single container. */
    bool lease_given;
    char restore_from[768]; /* It is empty if `url` is the source. */
    char choice[4096]; /* It lists the ids that -archive-restore prefers. */
};

enum read_your_writes {
    READ_YOUR_WRITES_AUTO,
    READ_YOUR_WRITES_ALWAYS,
    READ_YOUR_WRITES_NEVER,
    READ_YOUR_WRITES_SERVING,
    /* The flag is absent: SERVING while the node accepts writes, else NEVER. */
    READ_YOUR_WRITES_BY_ROLE
};

struct options {
    struct option_db *dbs; /* freed by options_close */
    unsigned n_dbs;
    char db_dir[PATH_MAX];          /* empty: not given */
    char unconnected_dir[PATH_MAX]; /* It has the same form as socket_dir. */
    char socket_dir[PATH_MAX]; /* An absolute path, or empty if not given. */
    bool db_subdirs;           /* The flag was given. */
    /* The subdirectories of -db-dir are not replicated yet, after an upgrade.
     * node/directory/ owns this field. */
    bool subdirs_local;
    struct directory_rules rules; /* -db-exclude */
    bool claim;
    uint64_t node_id;
    char bind[ADDRESS_MAX];
    char advertise[ADDRESS_MAX];
    bool advertises_host_name; /* `advertise` was derived from the host name. */
    struct option_member members[NODES_MAX]; /* sorted by id, this node too */
    unsigned n_members;
    char join[1024];  /* "host:port,..."; empty: not given */
    char peers[1024]; /* node/options/peer_addresses.h; empty: not given */
    unsigned expect;  /* With -peers, it is at least 1. */
    bool expect_given;
    bool only_joins; /* -expect is 0. */
    bool rejoin;
    unsigned shards;
    bool shards_given;
    char config[PATH_MAX]; /* This is the file of -config, or "". */
    char raft_path[PATH_MAX];
    bool replica;
    bool witness; /* The node is a voter that hosts no database. */
    bool never_leads, write_through;
    bool verbose;
    bool cleanup;
    char secret_file[PATH_MAX], tls_dir[PATH_MAX]; /* empty: not given */
    bool insecure;
    bool accept_cluster_copy;
    bool help;
    uint64_t max_log_bytes;
    unsigned max_log_entries;
    uint64_t absent_log_bytes;
    bool refuse_single_copy;
    uint64_t image_rate;   /* bytes a second; 0: no bound */
    uint64_t scrub_hours;  /* 0: never */
    uint64_t saved_keep_s; /* 0 keeps saved copies indefinitely. */
    uint64_t idle_seconds; /* in a transaction; 0: for ever */
    bool group_commit;
    enum read_your_writes read_your_writes;
    char changes[PATH_MAX]; /* empty: not given */
    uint64_t changes_keep;  /* bytes a database; 0: not given */
    struct capture_skip changes_skip;
    struct publish_urls {
        char **list;
        unsigned n;
    } publish;
    uint64_t publish_timeout_s; /* 0: never */
    struct archive_options archive;
    char pane[ADDRESS_MAX];
    char monitor[ADDRESS_MAX];        /* This is empty without -bind-monitor. */
    char follow[ADDRESS_MAX];         /* This is empty without -bind-follow. */
    struct follower_client *follower; /* It is NULL except in marmot follow. */
    uint32_t copy_mode;               /* This is a follower's -mode, or 0. */
    uint64_t stop_delay_ms;
    char exec[EXEC_BYTES_MAX]; /* This is "" without -exec. */
    uint32_t database_metrics;
    bool raft_path_given, role_given, pane_given, pane_compat, replicate_given;
    bool role_twice; /* the last one counts, where any does */
};

/* Returns 0, or -1 with one line in `why` that says what is wrong and what to
 * do. Also reads the environment and the file of -config; does not print. */
int options_parse(struct options *o, int argc, char **argv, char *why,
                  size_t why_size);
void options_close(struct options *o);

/* Returns true if the environment alone can configure a node. */
bool options_in_environment(void);

/* Warns about each MARMOT_ variable that no part of Marmot reads. */
void options_log_unknown_variables(void);

/* What a removed node with these options needs to join its cluster again. */
const char *options_rejoin_advice(const struct options *o);

/* Returns true if `path` is below -unconnected-dir. */
bool options_is_unconnected(const struct options *o, const char *path);

/* What peers prove themselves with; `o` keeps the texts. */
struct secrets_options options_secrets(const struct options *o);

/* Returns true for one node with -exec that restores from its own archive. Such
 * a node holds a lease in the archive. */
bool options_is_single_container(const struct options *o);

#endif
