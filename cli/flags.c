#include "cli/commands.h"

#include <string.h>

const struct flag node_flags[] = {
    [F_NODE_ID] =
        {"node-id", "N", "",
         "this node's id, a positive number that is unique in the cluster",
         "Required unless you use -peers."},
    [F_DB_PATH] = {"db-path", "[NAME=]PATH", "/tmp/marmot.db",
                   "a database to replicate; repeatable",
                   "NAME defaults to main and must be the same on all nodes. "
                   "The path may differ."},
    [F_DB_DIR] =
        {"db-dir", "DIR", "", "replicate every database in this directory",
         "This includes databases that are created later, on any node."},
    [F_DB_SUBDIRS] = {"db-subdirs", "", "",
                      "replicate the subdirectories of -db-dir as well",
                      "Set it on every node. Without it, health warns about "
                      "databases in subdirectories."},
    [F_DB_EXCLUDE] =
        {"db-exclude", "PATTERN", "",
         "leave matching files in -db-dir alone; repeatable",
         "A shell pattern matches the name of a file or directory, or the "
         "relative path if it has a slash. "
         "A database that is already replicated stays replicated."},
    [F_FILE_CHANGES] =
        {"file-changes", "MODE", "inferred",
         "explicit or inferred: what deleting a file means",
         "With explicit, a program with Marmot drops a database by deleting "
         "it, and no change by another program reaches other hosts. "
         "With inferred, a deleted database returns, and a new file at its "
         "path replaces it."},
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
                "the address to listen on for other nodes",
                "If other hosts can reach it, you need -secret-file, -tls-dir "
                "or -insecure."},
    [F_ADVERTISE] = {"advertise", "HOST:PORT", "the -bind address",
                     "the address that other nodes connect to",
                     "Required if -bind is a wildcard, unless you use -peers."},
    [F_SECRET_FILE] = {"secret-file", "PATH", "",
                       "a shared secret that authenticates and encrypts "
                       "connections between nodes",
                       "Create one with marmot secret. The node reloads the "
                       "file when it changes."},
    [F_TLS_DIR] =
        {"tls-dir", "DIR", "",
         "use the certificates node.crt, node.key and ca.crt instead of a "
         "secret",
         "If DIR has pane.crt and pane.key, the control pane uses HTTPS."},
    [F_INSECURE] = {"insecure", "", "",
                    "also accept nodes that have no secret or certificate",
                    "Anyone who can reach -bind can then read and change every "
                    "database. Use it only on a private network."},
    [F_BOOTSTRAP] = {"bootstrap", "ID@HOST:PORT[/replica],...", "",
                     "the other nodes of a new cluster",
                     "Without -bootstrap, -join or -peers, the node creates a "
                     "cluster of one."},
    [F_JOIN] =
        {"join", "HOST:PORT,...", "",
         "join a running cluster through any of its nodes",
         "Use it instead of -bootstrap. The node needs an empty -raft-path and "
         "an unused id, and retries until a majority accepts it."},
    [F_PEERS] = {"peers", "NAME|_srv._tcp.NAME|HOST:PORT,...", "",
                 "the hosts of the cluster; the same value on every host",
                 "Use it instead of -node-id, -bootstrap and -join. It takes "
                 "host names, SRV names and addresses. The nodes create a "
                 "cluster together, or join the one that exists."},
    [F_EXPECT] =
        {"expect", "N", "3 with -peers",
         "the number of voters in a cluster that -peers creates",
         "The cluster is created when N voters are running. Nodes that join "
         "later become read-only replicas unless they have -role voter."},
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
    [F_SHARDS] = {"shards", "N", "16", "the number of shards of a new cluster",
                  "Each shard is a Raft group with at most 1024 databases. Add "
                  "more later with marmot shards."},
    [F_RAFT_PATH] = {"raft-path", "DIR",
                     "the first database's path followed by -raft",
                     "the directory for this node's Raft log and state",
                     "Without the flag, the node also finds a directory that "
                     "it created earlier beside another of its databases."},
    [F_MAX_LOG_BYTES] =
        {"max-log-bytes", "SIZE", "16 MiB",
         "compact the Raft logs of all shards to this total size",
         "The logs take this much memory and disk space. The file store.ring "
         "takes twice as much disk space in addition, at least 8 MiB and at "
         "most 64 MiB. The minimum SIZE is 1 MiB."},
    [F_MAX_LOG_ENTRIES] = {"max-log-entries", "N", "16384",
                           "compact the log of each shard to this many entries",
                           "The minimum is 16."},
    [F_ABSENT_LOG_BYTES] = {"absent-log-bytes", "SIZE", "256 MiB",
                            "extra log kept for a host that is down or behind",
                            "It takes memory and disk space, and can be 1 MiB "
                            "to 512 MiB. -single-copy decides what happens "
                            "beyond it. Use the same value on all nodes."},
    [F_SINGLE_COPY] =
        {"single-copy", "warn|refuse", "warn",
         "what to do when commits would be on one disk only",
         "With warn, writes continue and status shows a warning. With refuse, "
         "writers get SQLITE_BUSY. Use the same value on all nodes."},
    [F_IMAGE_RATE] =
        {"image-rate", "BYTES_PER_S", "none",
         "limit the rate at which full copies of databases are transferred",
         "The limit applies to all transfers together, in each direction, and "
         "not to commits. The minimum is 64 KiB."},
    [F_SCRUB_HOURS] =
        {"scrub-hours", "N", "24",
         "check every database for corruption at this interval; 0 turns it off",
         "The node compares each page with its hash, logs a corrupt page, and "
         "fetches it from another node."},
    [F_IDLE_SECONDS] = {"idle-seconds", "N", "20",
                        "how long an idle write transaction may block other "
                        "nodes; 0 is unlimited",
                        "A program is idle if it uses no processor time. It "
                        "then loses the write lock, and its COMMIT fails."},
    [F_GROUP_COMMIT] =
        {"group-commit", "on|off", "on",
         "let the writers of one database share round trips and "
         "syncs",
         "With on, a write transaction can read a commit that is still in "
         "progress, and fails if that commit fails."},
    [F_READ_YOUR_WRITES] =
        {"read-your-writes", "auto|always|never", "auto",
         "let commits on other nodes wait until this "
         "node's files show them",
         "With auto, commits wait for a database that a program has used here "
         "within the last minute, if this node is a voter with a round trip of "
         "less than 5 ms to the leader."},
    [F_CHANGES] = {"changes", "DIR", "",
                   "write a change event for every changed row to files in DIR",
                   "Each event is a line of JSON. It is on disk before the row "
                   "becomes visible on this node."},
    [F_CHANGES_KEEP] =
        {"changes-keep", "SIZE", "1 GiB",
         "how much of the change events to keep for each database",
         "The oldest files are deleted first. The minimum is 1 MiB."},
    [F_CHANGES_SKIP] =
        {"changes-skip", "DB.TABLE[.COLUMN]", "",
         "leave a table or column out of the change events; repeatable",
         "* matches any text. Use the same values on all nodes, because they "
         "affect how events are numbered."},
    [F_PUBLISH] =
        {"publish", "exec:COMMAND|URL", "",
         "send change events to a program, a web server or NATS; repeatable",
         "It needs -changes. One of the nodes with the same value sends the "
         "events, and another takes over if it fails."},
    [F_PUBLISH_TIMEOUT] =
        {"publish-timeout", "SECONDS", "60",
         "how long to wait for a receiver to acknowledge; 0 waits indefinitely",
         "The node then repeats the HTTP request, or restarts the exec: "
         "program with twice the timeout."},
    [F_ARCHIVE] =
        {"archive", "URL", "",
         "archive all commits to a directory or to s3://BUCKET/PREFIX",
         "Give the same value on all nodes. One node archives each database, "
         "and another takes over if it fails."},
    [F_ARCHIVE_EVERY] = {"archive-every", "DURATION", "10s",
                         "how often a database that changes is archived",
                         "At least 100ms."},
    [F_ARCHIVE_KEEP] = {"archive-keep", "DURATION", "7d",
                        "how far back a database can be restored",
                        "The value needs a unit."},
    [F_ARCHIVE_RATE] =
        {"archive-rate", "N", "5",
         "the maximum number of uploads and listings a second",
         "Above it, the databases that have waited longest go first."},
    [F_ARCHIVE_KEYS] =
        {"archive-keys", "FILE", "the environment",
         "a file that sets AWS_ACCESS_KEY_ID and the other S3 variables",
         "Changes to the file take effect without a restart."},
    [F_ARCHIVE_RESTORE_FROM] =
        {"archive-restore-from", "URL", "",
         "like -archive-restore, from an archive that is only read",
         "Use it to rehearse a recovery. It does not need -archive."},
    [F_ARCHIVE_RESTORE] =
        {"archive-restore", "", "",
         "restore from the archive any database that the cluster lacks",
         "Give it on all nodes. Programs wait until the archive has answered, "
         "also when they create a database. If the archive is ambiguous, "
         "-archive-restore=ID chooses a history or a cluster."},
    [F_ACCEPT_CLUSTER_COPY] =
        {"accept-cluster-copy", "", "",
         "replace a local database that differs from the cluster's",
         "The old file is saved as PATH.before-marmot-TIME."},
    [F_CLEANUP] =
        {"cleanup", "", "",
         "delete this node's cluster state, leave plain SQLite files, and exit",
         "Stop the node and the programs that use its databases first."},
    [F_BIND_PANE] =
        {"bind-pane", "HOST:PORT", "localhost:6010",
         "the address of the control pane (the admin HTTP server), or none",
         "It serves only this host unless AUTH_KEY is set."},
    [F_PANE_COMPAT] =
        {"pane-compat", "", "",
         "let the control pane accept changes by GET, like the original Marmot",
         ""},
    [F_BIND_MONITOR] =
        {"bind-monitor", "HOST:PORT", "none",
         "serve only /health and /metrics here, without a key",
         "Use it for load balancers and Prometheus on other hosts. It speaks "
         "plain HTTP, and shows the names and paths of databases."},
    [F_EXEC] = {"exec", "COMMAND", "",
                "run this application once the databases are ready, and exit "
                "with its status",
                "It runs under marmot run, without a shell. Signals go to the "
                "application, and the node stops after it."},
    [F_STOP_DELAY] = {"stop-delay", "DURATION", "0",
                      "how long /health reports 503 before the node stops",
                      "The node works normally meanwhile. Set it to more than "
                      "your load balancer needs to notice, so that a restart "
                      "sends no request to a host with old data. A second "
                      "signal ends the delay. The maximum is 1m."},
    [F_DATABASE_METRICS] =
        {"database-metrics", "all|none|N", "4096",
         "how many databases get their own series in /metrics",
         "Databases with a problem come first. The totals are always there."},
    [F_REPLICATE] =
        {"replicate", "TABLES", "",
         "ignored with a warning, because all tables are replicated", ""},
    [F_CONFIG] = {"config", "FILE", "",
                  "read more flags from FILE, one per line",
                  "A flag on the command line overrides all its lines in FILE. "
                  "See marmot.conf(5)."},
    [F_VERBOSE] = {"verbose", "", "", "also log debug messages", ""},
    [F_HELP] = {"help", "", "", "list all flags and commands", ""},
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
    [C_CA] = {"ca", "FILE", "the system's CAs",
              "the CA certificate for -pane https://...", ""},
    [C_JSON] = {"json", "", "", "print the result as JSON", ""},
    [C_TIMEOUT] = {"timeout", "SECONDS", "30", "how long to wait for the node",
                   ""},
    [C_YES] = {"yes", "", "", "do not ask for confirmation", ""},
    [C_AFTER] = {"after", "TXID", "the oldest event",
                 "for changes: start after this transaction", ""},
    [C_FOLLOW] = {"follow", "", "", "for changes: wait for new events", ""},
    [C_TABLES] = {"tables", "NAME,...", "all",
                  "for changes: show only these tables", "* matches any text."},
    [C_ALL] = {"all", "", "",
               "for status, backup, import and restore: include every database",
               ""},
    [C_RUN] =
        {"run", "", "", "for doctor: run the program and report what it did",
         "The program runs as under marmot run, and its writes are real."},
    [C_SINGLETON] =
        {"singleton", "DB", "",
         "for run: run the program on one host at a time",
         "DB is the name of a database, or its path if it contains a slash. "
         "-timeout is how long the program may take to exit after SIGTERM."},
    [C_ONLINE] =
        {"online", "", "", "for restore: do not stop any singleton",
         "Use it only if no singleton keeps rows of that database in memory."},
    [C_AT] = {"at", "TIME", "the newest state",
              "for restore: the last archived state up to this time",
              "Write 2026-12-15T14:05:00Z, '2026-12-15 14:05' for the local "
              "time zone, or '10 minutes ago'."},
    [C_TXID] = {"txid", "N", "",
                "for restore: the last archived state up to this transaction",
                ""},
    [C_HISTORY] = {"history", "ID", "the database's own",
                   "for restore: the history or cluster to restore from", ""},
    [C_OUTPUT] = {"o", "FILE", "",
                  "for restore: write a new file, without any node",
                  "With -all, it names a directory."},
    [C_ARCHIVE] = {"archive", "", "",
                   "for verify: check the archive instead of the nodes' copies",
                   ""},
    [C_ARCHIVE_KEYS] =
        {"archive-keys", "FILE", "the environment, then the configuration",
         "a file that sets AWS_ACCESS_KEY_ID and the other S3 variables", ""},
    [C_HELP] = {"help", "", "", "describe the command", ""},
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
