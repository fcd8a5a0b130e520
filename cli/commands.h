/* The reference: every command and every flag, with what is said about it.
 *
 * The command line is read by these tables, `marmot help` prints them, and
 * scripts/reference makes docs/REFERENCE.md and the lists of the manual page of
 * them. Texts are plain sentences: flags, commands and WORDS for values are set
 * apart by how they are written. */
#ifndef CLI_COMMANDS_H
#define CLI_COMMANDS_H

#include <getopt.h>
#include <stddef.h>

struct call;

struct command {
    const char *name;
    const char *arguments; /* "SHARD NODE", or "" */
    const char *brief;     /* half a line, for the list */
    const char *more;      /* what to know before it is used, or "" */
    /* NULL: it asks no node, and node/main.c runs it. */
    int (*run)(const struct call *c);
    int count; /* of arguments; -1: looked at by the command; -2: what comes
                  after the first one is no flag of ours either */
};

struct flag {
    const char *name;   /* without dashes */
    const char *value;  /* "HOST:PORT", or "" for a switch */
    const char *preset; /* what counts without it, or "" */
    const char *brief;
    const char *more;
};

/* Places in node_flags. */
enum node_flag {
    F_NODE_ID,
    F_DB_PATH,
    F_DB_DIR,
    F_DB_SUBDIRS,
    F_DB_EXCLUDE,
    F_FILE_CHANGES,
    F_CLAIM,
    F_SOCKET_DIR,
    F_BIND,
    F_ADVERTISE,
    F_SECRET_FILE,
    F_TLS_DIR,
    F_INSECURE,
    F_BOOTSTRAP,
    F_JOIN,
    F_PEERS,
    F_EXPECT,
    F_ROLE,
    F_LEAD,
    F_WRITE_THROUGH,
    F_SHARDS,
    F_RAFT_PATH,
    F_MAX_LOG_BYTES,
    F_MAX_LOG_ENTRIES,
    F_ABSENT_LOG_BYTES,
    F_SINGLE_COPY,
    F_IMAGE_RATE,
    F_SCRUB_HOURS,
    F_IDLE_SECONDS,
    F_GROUP_COMMIT,
    F_READ_YOUR_WRITES,
    F_CHANGES,
    F_CHANGES_KEEP,
    F_CHANGES_SKIP,
    F_PUBLISH,
    F_PUBLISH_TIMEOUT,
    F_ARCHIVE,
    F_ARCHIVE_EVERY,
    F_ARCHIVE_KEEP,
    F_ARCHIVE_RATE,
    F_ARCHIVE_KEYS,
    F_ARCHIVE_RESTORE_FROM,
    F_ARCHIVE_RESTORE,
    F_ACCEPT_CLUSTER_COPY,
    F_CLEANUP,
    F_BIND_PANE,
    F_PANE_COMPAT,
    F_BIND_MONITOR,
    F_STOP_DELAY,
    F_EXEC,
    F_DATABASE_METRICS,
    F_REPLICATE,
    F_CONFIG,
    F_VERBOSE,
    F_HELP,
    NODE_FLAGS
};

/* Places in command_flags. */
enum command_flag {
    C_PANE,
    C_CONFIG,
    C_CA,
    C_JSON,
    C_TIMEOUT,
    C_YES,
    C_AFTER,
    C_FOLLOW,
    C_TABLES,
    C_ALL,
    C_RUN,
    C_SINGLETON,
    C_ONLINE,
    C_AT,
    C_TXID,
    C_HISTORY,
    C_OUTPUT,
    C_ARCHIVE,
    C_ARCHIVE_KEYS,
    C_HELP,
    COMMAND_FLAGS
};

/* Each ends with an entry whose name is NULL. */
extern const struct command commands[];
extern const struct flag node_flags[];    /* of `marmot -node-id N` */
extern const struct flag command_flags[]; /* of commands that ask a node */

/* NULL: there is none. */
const struct command *command_find(const char *name);

/* What getopt returns for flags[0]; the others follow. */
#define FLAG_FIRST 256

/* `flags` for flags_next(), and -h for -help; `out` has two entries more than
 * they are. What a switch takes is `switches`: no_argument, or
 * optional_argument. */
void flags_known(const struct flag *flags, int switches, struct option *out);

#endif
