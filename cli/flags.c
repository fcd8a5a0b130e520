#include "cli/commands.h"

#include <string.h>

const struct flag node_flags[] = {
    [F_NODE_ID] = {"node-id", "N", "", "positive, unique in the cluster",
                   "Required, but with -peers."},
    [F_DB_PATH] = {"db-path", "[NAME=]PATH", "/tmp/marmot.db",
                   "a database to replicate; repeatable",
                   "NAME (main without one) is the same on all nodes, the path "
                   "may differ."},
    [F_DB_DIR] = {"db-dir", "DIR", "",
                  "all databases in a folder, by file name",
                  "Also those that are made later, and those that other nodes "
                  "bring."},
    [F_DB_SUBDIRS] = {"db-subdirs", "", "",
                      "replicate the subdirectories of -db-dir as well",
                      "Set it on every node. Without it, health warns about "
                      "databases in subdirectories."},
    [F_CLAIM] = {"claim", "", "",
                 "claim the paths of -db-dir and -db-path, and exit",
                 "Programs then cannot write there until the node runs. Use it "
                 "before the first start."},
    [F_SOCKET_DIR] =
        {"socket-dir", "DIR", "beside each database",
         "the directory for the node's sockets",
         "Only regular files then lie beside the databases, which some "
         "applications need for their backups. Programs must reach DIR under "
         "the same path, and need a library of this version or later."},
    [F_BIND] = {"bind", "HOST:PORT", "127.0.0.1:8610",
                "where other nodes reach this one",
                "An address that other hosts reach needs -secret-file or "
                "-tls-dir, or -insecure."},
    [F_ADVERTISE] = {"advertise", "HOST:PORT", "the -bind address",
                     "what to tell the others",
                     "Required when -bind is a wildcard."},
    [F_SECRET_FILE] =
        {"secret-file", "PATH", "",
         "nodes with the same secret are peers, and what they say is encrypted",
         "marmot secret makes one. The file is read again when it changes."},
    [F_TLS_DIR] = {"tls-dir", "DIR", "",
                   "the same by certificates: node.crt, node.key, ca.crt",
                   "With pane.crt and pane.key in it the pane speaks HTTPS."},
    [F_INSECURE] = {"insecure", "", "", "take peers without a secret, too",
                    "Whoever reaches -bind can read and change every "
                    "database: for private networks."},
    [F_BOOTSTRAP] = {"bootstrap", "ID@HOST:PORT[/replica],...", "",
                     "the other initial nodes; none: a cluster of one", ""},
    [F_JOIN] = {"join", "HOST:PORT,...", "",
                "enter a running cluster through any of its nodes",
                "Instead of -bootstrap. The node asks until a majority has "
                "agreed; it needs an empty -raft-path and a number that no "
                "member has."},
    [F_PEERS] = {"peers", "NAME|_srv._tcp.NAME|HOST:PORT,...", "",
                 "where the nodes are: the same on every host",
                 "Instead of -node-id, -bootstrap and -join: names with all "
                 "their addresses, SRV names, and addresses. They found a "
                 "cluster together, or enter the one that is there."},
    [F_EXPECT] = {"expect", "N", "3 with -peers",
                  "how many voters found the cluster together",
                  "Fewer found nothing; who comes when there are N follows "
                  "only, unless it has -role voter. 1 founds alone."},
    [F_ROLE] = {"role", "voter|replica|witness", "voter",
                "a replica does not vote, and a witness hosts no database",
                "A replica is read-only without -write-through. A witness is a "
                "voter with -lead never, and needs -raft-path."},
    [F_LEAD] = {"lead", "auto|never", "auto",
                "whether this voter takes its share of the shards to lead",
                "With never, it leads only while no other voter can."},
    [F_WRITE_THROUGH] = {"write-through", "", "", "accept writes on a replica",
                         "The round trip to the voters must be shorter than "
                         "250 ms."},
    [F_SHARDS] = {"shards", "N", "16", "Raft groups of the first start",
                  "A database's name decides its group, which has at most 1024 "
                  "databases. More groups: marmot shards."},
    [F_RAFT_PATH] = {"raft-path", "DIR", "the first database's path and -raft",
                     "the log and state of this node",
                     "What an earlier start has put beside another one of the "
                     "databases is found there."},
    [F_MAX_LOG_BYTES] = {"max-log-bytes", "SIZE", "16 MiB",
                         "what the logs of all shards together are shortened "
                         "to",
                         "In memory and in the store; at least 1 MiB."},
    [F_MAX_LOG_ENTRIES] = {"max-log-entries", "N", "16384",
                           "the same for each shard, in entries",
                           "At least 16."},
    [F_ABSENT_LOG_BYTES] =
        {"absent-log-bytes", "SIZE", "256 MiB",
         "extra log kept for a host that is down or behind",
         "In memory and in the store; from 1 MiB to 512 MiB. Beyond it, "
         "see -single-copy. Use the same value on all nodes."},
    [F_SINGLE_COPY] =
        {"single-copy", "warn|refuse", "warn",
         "what to do when commits would be on one disk only",
         "With warn, writes continue and status shows a warning. With refuse, "
         "writers get SQLITE_BUSY. Use the same value on all nodes."},
    [F_IMAGE_RATE] = {"image-rate", "BYTES_PER_S", "none",
                      "bound for whole databases that are sent and received",
                      "For all transfers together, each way; at least 64 KiB. "
                      "What applications write is not counted and not slowed "
                      "down."},
    [F_SCRUB_HOURS] = {"scrub-hours", "N", "24",
                       "how often files are searched for damage; 0: never",
                       "Each database is read in small steps, and every page "
                       "is compared with the hash of what was written. A "
                       "damaged page is named in the log and fetched again "
                       "from another node."},
    [F_IDLE_SECONDS] = {"idle-seconds", "N", "20",
                        "a program that is idle in a write transaction for so "
                        "long gives way to other nodes; 0: never",
                        "Idle is who uses no processor time."},
    [F_GROUP_COMMIT] = {"group-commit", "WORD", "on",
                        "on: writers of one database share a round trip and a "
                        "sync; off: each waits for the one before",
                        "With on, a write transaction may read a commit that "
                        "is still on its way, and fails if that does."},
    [F_CHANGES] = {"changes", "DIR", "",
                   "write every row that changes to files in DIR",
                   "Lines of JSON, one file after the other for each database, "
                   "on disk before the row can be seen on this node."},
    [F_CHANGES_KEEP] = {"changes-keep", "SIZE", "1 GiB",
                        "how much of them is kept for each database",
                        "The oldest files go first; at least 1 MiB."},
    [F_CHANGES_SKIP] = {"changes-skip", "DB.TABLE[.COLUMN]", "",
                        "what must never be written there; repeatable",
                        "* stands for any text. Give the same on all nodes, "
                        "since the rows of a transaction are numbered."},
    [F_PUBLISH] = {"publish", "exec:COMMAND|URL", "",
                   "send the rows that change to a program, a web server or "
                   "NATS; repeatable",
                   "Needs -changes. One node of those with the same value does "
                   "it, and another one goes on when it is gone."},
    [F_PUBLISH_TIMEOUT] = {"publish-timeout", "SECONDS", "60",
                           "how long who gets the rows may be silent; 0: for "
                           "ever",
                           "A request to a web server is repeated then, and a "
                           "program of exec: that has lines is ended and "
                           "started again, with twice as long."},
    [F_ACCEPT_CLUSTER_COPY] = {"accept-cluster-copy", "", "",
                               "replace a database that differs from the "
                               "cluster's",
                               "The old file stays as "
                               "PATH.before-marmot-TIME."},
    [F_CLEANUP] = {"cleanup", "", "",
                   "forget the cluster, leave plain SQLite files, exit",
                   "Refused while the node or a session lives."},
    [F_BIND_PANE] = {"bind-pane", "HOST:PORT", "localhost:6010",
                     "the control pane: dashboard, JSON, metrics; none: "
                     "without",
                     "It serves loopback only unless AUTH_KEY is set."},
    [F_PANE_COMPAT] = {"pane-compat", "", "",
                       "the pane takes changes by GET as well", ""},
    [F_BIND_MONITOR] =
        {"bind-monitor", "HOST:PORT", "none",
         "serve only /health and /metrics here, without a key",
         "Use it for load balancers and Prometheus on other hosts. It speaks "
         "plain HTTP, and shows the names and paths of databases."},
    [F_DATABASE_METRICS] =
        {"database-metrics", "all|none|N", "4096",
         "how many databases get their own series in /metrics",
         "Databases with a problem come first. The totals are always there."},
    [F_REPLICATE] = {"replicate", "TABLES", "",
                     "accepted with a warning: all tables are replicated", ""},
    [F_CONFIG] = {"config", "FILE", "", "more flags, one a line",
                  "A flag on the command line takes the place of all its lines "
                  "in FILE. See marmot.conf(5)."},
    [F_VERBOSE] = {"verbose", "", "", "debug log", ""},
    [F_HELP] = {"help", "", "", "all flags and commands", ""},
    [NODE_FLAGS] = {NULL, NULL, NULL, NULL, NULL},
};

const struct flag command_flags[] = {
    [C_PANE] = {"pane", "HOST:PORT",
                "$MARMOT_PANE, the configuration, then localhost:6010",
                "the control pane of the node to ask",
                "The key comes from $AUTH_KEY. For the pane that the "
                "configuration names, it also comes from /etc/default/marmot."},
    [C_CONFIG] = {"config", "FILE", "/etc/marmot/marmot.conf",
                  "the configuration of the node to ask",
                  "Its bind-pane and tls-dir lines tell the command how to "
                  "reach the node."},
    [C_CA] = {"ca", "FILE", "the system's",
              "who vouches for the pane's certificate, with -pane https://...",
              ""},
    [C_JSON] = {"json", "", "", "answers for programs", ""},
    [C_TIMEOUT] = {"timeout", "SECONDS", "30", "how long to wait for the node",
                   ""},
    [C_YES] = {"yes", "", "", "ask nothing back", ""},
    [C_AFTER] = {"after", "TXID", "the oldest that is kept",
                 "marmot changes: from where on", ""},
    [C_FOLLOW] = {"follow", "", "", "marmot changes: wait for more", ""},
    [C_TABLES] = {"tables", "NAME,...", "all", "marmot changes: of these alone",
                  "* stands for any text."},
    [C_ALL] = {"all", "", "",
               "marmot status, marmot backup: include every database", ""},
    [C_SINGLETON] =
        {"singleton", "DB", "",
         "marmot run: run the program on one host at a time",
         "DB is the name of a database, or its path if it contains a slash. "
         "-timeout is how long the program may take to exit after SIGTERM."},
    [C_HELP] = {"help", "", "", "what the command does", ""},
    [COMMAND_FLAGS] = {NULL, NULL, NULL, NULL, NULL},
};

void flags_known(const struct flag *flags, int switches, struct option *out)
{
    int i = 0, help = 0;

    for (; flags[i].name != NULL; i++) {
        out[i] = (struct option){
            .name = flags[i].name,
            .has_arg = *flags[i].value != '\0' ? required_argument : switches,
            .val = FLAG_FIRST + i};
        help = strcmp(flags[i].name, "help") == 0 ? i : help;
    }
    out[i] = out[help];
    out[i++].name = "h";
    out[i] = (struct option){.name = NULL};
}
