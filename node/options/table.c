/* One row describes each flag of the node. The parser finds the row by name,
 * and calls its `take` function, which checks the value and stores it at the
 * row's offset in struct options. The macros below fill in that function, the
 * offset and the bounds for each type. The help text comes from the same rows.
 */
#include "node/options/table.h"

#include <string.h>

#include "node/options/values.h"

#define MIB (UINT64_C(1) << 20)
#define SECOND UINT64_C(1000)
#define HOUR (3600 * SECOND)
#define DAY (24 * HOUR)

/* `f` is a field of struct options. */
#define FIELD(f)                           \
    .offset = offsetof(struct options, f), \
    .size = sizeof(((struct options *)NULL)->f)
#define GIVEN(f) .given = offsetof(struct options, f)
#define SWITCH(f) .take = options_take_switch, FIELD(f)
#define CHOICE(f) .take = options_take_choice, FIELD(f)
#define NUMBER(f, least, most) \
    .take = options_take_number, FIELD(f), .min = (least), .max = (most)
#define SIZE(f, least, most) \
    .take = options_take_size, FIELD(f), .min = (least), .max = (most)
#define DURATION(f, unit, bare_unit, least, most)               \
    .take = options_take_duration, FIELD(f), .unit_ms = (unit), \
    .bare_unit_ms = (bare_unit), .min = (least), .max = (most)
/* The node appends up to `suffix` bytes to the path. */
#define PATH(f, suffix) \
    .take = options_take_path, FIELD(f), .max = PATH_MAX - 1 - (suffix)
#define ADDRESS(f, usual) \
    .take = options_take_address, FIELD(f), .port = (usual)
#define ADDRESS_OR_NONE(f, usual) \
    .take = options_take_address_or_none, FIELD(f), .port = (usual)

const struct node_flag node_flags[] = {
    {{"node-id", "N", "",
      "this node's id, a positive number that is unique in the cluster",
      "Required unless you use -peers."},
     NUMBER(node_id, 1, INT64_MAX),
     .of_host = true},
    {{"db-path", "[NAME=]PATH", "", "a database to replicate; repeatable",
      "Required unless you use -db-dir. NAME defaults to main and must be the "
      "same on all nodes. The path may differ."},
     .take = options_take_db,
     .repeatable = true,
     .of_host = true},
    {{"db-dir", "DIR", "", "replicate every database in this directory",
      "This includes subdirectories, and databases that are created later on "
      "any node."},
     PATH(db_dir, DB_NAME_MAX + 64),
     .of_host = true},
    {{"db-subdirs", "", "",
      "after an upgrade, import this host's subdirectories of -db-dir at once",
      "You need it only if status asks for it, because hosts have separate "
      "databases at the same path."},
     .take = options_take_subdirs,
     FIELD(db_subdirs)},
    {{"db-exclude", "PATTERN", "",
      "leave matching files in -db-dir alone; repeatable",
      "A shell pattern matches the name of a file or directory, or the "
      "relative path if it has a slash. A database that is already replicated "
      "stays replicated."},
     .take = options_take_exclude,
     .repeatable = true},
    {{"file-changes", "explicit", "",
      "accepted for older configurations; it has no effect", ""},
     .take = options_take_file_changes},
    {{"claim", "", "", "claim the paths of -db-dir and -db-path, and exit",
      "Programs then cannot write there until the node runs. Use it before the "
      "first start."},
     SWITCH(claim)},
    {{"socket-dir", "DIR", "beside each database",
      "the directory for the node's sockets",
      "Only regular files then lie beside the databases, which some "
      "applications need for their backups. Programs must reach DIR under the "
      "same path."},
     .take = options_take_socket_dir,
     .of_host = true},
    {{"unconnected-dir", "DIR", "none",
      "where databases wait for marmot connect",
      "If this host has an unreplicated file where another host or the archive "
      "has a database, the node is unhealthy. marmot init and marmot join set "
      "this flag."},
     .take = options_take_unconnected_dir,
     .of_host = true},
    {{"bind", "HOST:PORT", "127.0.0.1:8610",
      "the address to listen on for other nodes",
      "If other hosts can reach it, you need -secret-file, -tls-dir or "
      "-insecure."},
     ADDRESS(bind, PEER_PORT),
     .of_host = true},
    {{"advertise", "HOST:PORT", "the -bind address",
      "the address that other nodes connect to",
      "Required if -bind is a wildcard, unless you use -peers."},
     .take = options_take_advertise,
     .of_host = true},
    {{"secret-file", "PATH", "",
      "a shared secret that authenticates and encrypts connections between "
      "nodes",
      "Create one with marmot secret. The node reloads the file when it "
      "changes."},
     PATH(secret_file, 64),
     .of_host = true},
    {{"tls-dir", "DIR", "",
      "use the certificates node.crt, node.key and ca.crt instead of a secret",
      "If DIR has pane.crt and pane.key, the control pane uses HTTPS."},
     PATH(tls_dir, 64)},
    {{"insecure", "", "",
      "also accept nodes that have no secret or certificate",
      "Anyone who can reach -bind can then read and change every database. Use "
      "it only on a private network."},
     SWITCH(insecure)},
    {{"bootstrap", "ID@HOST:PORT[/replica],...", "",
      "the other nodes of a new cluster",
      "Without -bootstrap, -join or -peers, the node creates a cluster of "
      "one."},
     .take = options_take_bootstrap,
     .list = true,
     .repeatable = true,
     .of_host = true},
    {{"join", "HOST:PORT,...", "",
      "join a running cluster through any of its nodes",
      "Use it instead of -bootstrap. The node needs an empty -raft-path and an "
      "unused id, and retries until a majority accepts it."},
     .take = options_take_join,
     .list = true,
     .of_host = true},
    {{"peers", "NAME|_srv._tcp.NAME|HOST:PORT,...", "",
      "the hosts of the cluster; the same value on every host",
      "Use it instead of -node-id, -bootstrap and -join. It takes host names, "
      "SRV names and addresses. The nodes create a cluster together, or join "
      "the one that exists."},
     .take = options_take_peers,
     .list = true},
    {{"expect", "N", "3 with -peers",
      "the number of voters in a cluster that -peers creates",
      "The cluster is created when N voters are running. Nodes that join later "
      "become read-only replicas, unless they replace a voter or have -role "
      "voter. With 0, this node never takes part in creating a cluster, and "
      "joins one as with the default."},
     NUMBER(expect, 0, NODES_MAX),
     GIVEN(expect_given)},
    {{"rejoin", "", "", "join again after the cluster has removed this node",
      "It needs -peers. The node deletes its Raft log, gets a new id, and "
      "brings its databases up to date. To remove such a node permanently, "
      "stop it first. The flag has no effect after marmot recover on another "
      "node."},
     SWITCH(rejoin)},
    {{"role", "voter|replica|witness", "voter",
      "a replica does not vote, and a witness hosts no database",
      "A replica is read-only without -write-through. A witness is a voter "
      "with -lead never, and needs -raft-path."},
     .take = options_take_role,
     .of_host = true},
    {{"lead", "auto|never", "auto",
      "whether this voter takes its share of the shards to lead",
      "With never, it leads only while no other voter can."},
     CHOICE(never_leads),
     .of_host = true},
    {{"write-through", "", "", "accept writes on a replica",
      "The round trip to the voters must be shorter than 250 ms."},
     SWITCH(write_through),
     .of_host = true},
    {{"shards", "N", "16", "the number of shards of a new cluster",
      "Each shard is a Raft group with at most 1024 databases. Add more later "
      "with marmot shards."},
     NUMBER(shards, 1, SHARDS_MAX),
     GIVEN(shards_given)},
    {{"raft-path", "DIR", "the first database's path followed by -raft",
      "the directory for this node's Raft log and state",
      "Without the flag, the node also finds a directory that it created "
      "earlier beside another of its databases."},
     PATH(raft_path, 64),
     GIVEN(raft_path_given),
     .of_host = true},
    {{"max-log-bytes", "SIZE", "16 MiB",
      "compact the Raft logs of all shards to this total size",
      "The logs take this much memory and disk space. The file store.ring "
      "takes twice as much disk space in addition, at least 8 MiB and at most "
      "64 MiB. The minimum SIZE is 1 MiB."},
     SIZE(max_log_bytes, MIB, INT64_MAX)},
    {{"max-log-entries", "N", "16384",
      "compact the log of each shard to this many entries",
      "The minimum is 16."},
     NUMBER(max_log_entries, 16, 1 << 30)},
    {{"absent-log-bytes", "SIZE", "256 MiB",
      "extra log kept for a host that is down or behind",
      "It takes memory and disk space, and can be 1 MiB to 512 MiB. "
      "-single-copy decides what happens beyond it. Use the same value on all "
      "nodes."},
     SIZE(absent_log_bytes, MIB, 512 * MIB)},
    {{"single-copy", "warn|refuse", "refuse",
      "what to do when commits would be on one disk only",
      "With refuse, writers get SQLITE_BUSY, unless the cluster has only one "
      "voter. With warn, writes continue, and are lost if that disk fails. Use "
      "the same value on all nodes."},
     CHOICE(refuse_single_copy)},
    {{"image-rate", "BYTES_PER_S", "none",
      "limit the rate at which full copies of databases are transferred",
      "The limit applies to all transfers together, in each direction, and not "
      "to commits. The minimum is 64 KiB."},
     SIZE(image_rate, IMAGE_RATE_MIN, INT64_MAX)},
    {{"scrub-hours", "N", "24",
      "check every database for corruption at this interval; 0 turns it off",
      "The node compares each page with its hash, logs a corrupt page, and "
      "fetches it from another node."},
     DURATION(scrub_hours, HOUR, HOUR, 0, 365 * DAY)},
    {{"saved-keep", "DURATION", "",
      "delete the saved copies of dropped and replaced databases at this age",
      "The value needs a unit. Without it, the node never deletes a saved "
      "copy, and keeps the change events of a dropped database for 7 days. A "
      "copy that may hold commits that the cluster lacks is always kept."},
     DURATION(saved_keep_s, SECOND, 0, SECOND, 36500 * DAY)},
    {{"idle-seconds", "N", "20",
      "how long an idle write transaction may block other nodes; 0 is "
      "unlimited",
      "A program is idle if it uses no processor time. It then loses the write "
      "lock, and its COMMIT fails."},
     DURATION(idle_seconds, SECOND, SECOND, 0, DAY)},
    {{"group-commit", "off|on", "on",
      "let the writers of one database share round trips and syncs",
      "With on, a write transaction can read a commit that is still in "
      "progress, and fails if that commit fails."},
     SWITCH(group_commit)},
    {{"read-your-writes", "auto|always|never|serving",
      "serving; never on a read-only replica",
      "let commits on other nodes wait until this node's files show them",
      "The value serving acts like always, except on a standby of a singleton, "
      "where a program must have used the database within the last minute. "
      "With auto, commits wait only for such a database, and only if this node "
      "is a voter with a round trip of less than 5 ms to the leader."},
     CHOICE(read_your_writes)},
    {{"changes", "DIR", "",
      "write a change event for every changed row to files in DIR",
      "Each event is a line of JSON. It is on disk before the row becomes "
      "visible on this node."},
     PATH(changes, DB_NAME_MAX + 64)},
    {{"changes-keep", "SIZE", "1 GiB",
      "how much of the change events to keep for each database",
      "The oldest files are deleted first. The minimum is 1 MiB."},
     SIZE(changes_keep, MIB, INT64_MAX)},
    {{"changes-skip", "DB.TABLE[.COLUMN]", "",
      "leave a table or column out of the change events; repeatable",
      "* matches any text. Use the same values on all nodes, because they "
      "affect how events are numbered."},
     .take = options_take_skip,
     .repeatable = true},
    {{"publish", "exec:COMMAND|URL", "",
      "send change events to a program, a web server or NATS; repeatable",
      "It needs -changes. One of the nodes with the same value sends the "
      "events, and another takes over if it fails."},
     .take = options_take_publish,
     .repeatable = true},
    {{"publish-timeout", "SECONDS", "60",
      "how long to wait for a receiver to acknowledge; 0 waits indefinitely",
      "The node then repeats the HTTP request, or restarts the exec: program "
      "with twice the timeout."},
     DURATION(publish_timeout_s, SECOND, SECOND, 0, DAY)},
    {{"archive", "URL", "",
      "archive all commits to a directory or to s3://BUCKET/PREFIX",
      "Give the same value on all nodes. One node archives each database, and "
      "another takes over if it fails."},
     .take = options_take_archive_url,
     FIELD(archive.url)},
    {{"archive-every", "DURATION", "10s",
      "how often a database that changes is archived", "At least 100ms."},
     DURATION(archive.every_ms, 1, SECOND, 100, DAY)},
    {{"archive-keep", "DURATION", "7d",
      "how far back a database can be restored", "The value needs a unit."},
     /* A misread unit would delete backups. */
     DURATION(archive.keep_ms, 1, 0, SECOND, 36500 * DAY)},
    {{"archive-rate", "N", "5", "the maximum number of uploads a second",
      "Above it, the databases that have waited longest go first. "
      "A stopping node ignores it."},
     NUMBER(archive.rate, 1, 10000)},
    {{"archive-keys", "FILE", "the environment",
      "a file that sets AWS_ACCESS_KEY_ID and the other S3 variables",
      "Changes to the file take effect without a restart."},
     PATH(archive.keys, 0),
     .of_host = true},
    {{"archive-lease", "optional|required", "required",
      "whether a single container needs its lease to write",
      "With required, the container refuses writes while it cannot renew its "
      "lease in the archive, so two containers never both commit."},
     CHOICE(archive.requires_lease),
     GIVEN(archive.lease_given)},
    {{"archive-restore-from", "URL", "",
      "like -archive-restore, from an archive that is only read",
      "Use it to rehearse a recovery. It does not need -archive."},
     .take = options_take_archive_url,
     FIELD(archive.restore_from)},
    {{"archive-restore", "", "true with -exec and -archive",
      "restore from the archive any database that the cluster lacks",
      "Give it on all nodes. After a start, new databases wait until the node "
      "has read the archive. A first deployment needs marmot create-archive. "
      "If the archive is ambiguous, -archive-restore=ID chooses a timeline."},
     .take = options_take_restore,
     FIELD(archive.restore),
     GIVEN(archive.restore_given)},
    {{"accept-cluster-copy", "", "",
      "replace a local database that differs from the cluster's",
      "The old file is saved as PATH.before-marmot-TIME."},
     SWITCH(accept_cluster_copy),
     .of_host = true},
    {{"cleanup", "", "",
      "delete this node's cluster state, leave plain SQLite files, and exit",
      "Stop the node and the programs that use its databases first."},
     SWITCH(cleanup),
     .one_time = true},
    {{"bind-pane", "HOST:PORT", "localhost:6010",
      "the address of the control pane (the admin HTTP server), or none",
      "It serves only this host unless AUTH_KEY is set."},
     ADDRESS_OR_NONE(pane, PANE_PORT),
     GIVEN(pane_given),
     .of_host = true},
    {{"pane-compat", "", "",
      "let the control pane accept changes by GET, like the original Marmot",
      ""},
     SWITCH(pane_compat)},
    {{"bind-monitor", "HOST:PORT", "none",
      "serve only /health and /metrics here, without a key",
      "Use it for load balancers and Prometheus on other hosts. It speaks "
      "plain HTTP, and shows the names of databases and conditions, but no "
      "paths."},
     ADDRESS_OR_NONE(monitor, "6011"),
     .of_host = true},
    {{"bind-follow", "HOST:PORT", "none", "serve followers here",
      "Connections are encrypted, and need a token of marmot follow-token. The "
      "usual port is 8612. A witness refuses this flag."},
     ADDRESS_OR_NONE(follow, "8612"),
     .of_host = true},
    {{"stop-delay", "DURATION", "0",
      "how long /health reports 503 before the node stops",
      "The node works normally meanwhile. Set it to more than your load "
      "balancer needs to notice, so that a restart sends no request to a host "
      "with old data. A second signal ends the delay, and the only host that "
      "serves an application skips it. The maximum is 1m."},
     DURATION(stop_delay_ms, 1, SECOND, 0, 60 * SECOND)},
    {{"exec", "COMMAND", "",
      "run this application once the databases are ready, and exit with its "
      "status",
      "It runs under marmot run, without a shell. Signals go to the "
      "application, and the node stops after it."},
     .take = options_take_exec},
    {{"database-metrics", "all|none|N", "4096",
      "how many databases get their own series in /metrics",
      "Databases with a problem come first. The totals are always there."},
     .take = options_take_metrics},
    {{"replicate", "TABLES", "",
      "ignored with a warning, because all tables are replicated", ""},
     GIVEN(replicate_given),
     .list = true},
    {{"config", "FILE", "", "read more flags from FILE, one per line",
      "A flag on the command line overrides all its lines in FILE. See "
      "marmot.conf(5)."},
     .one_time = true},
    {{"verbose", "", "", "also log debug messages", ""}, SWITCH(verbose)},
    {{"help", "", "", "list the main commands", ""},
     GIVEN(help),
     .one_time = true},
    {.text = {.name = NULL}},
};
_Static_assert(sizeof node_flags / sizeof node_flags[0] <= NODE_FLAGS_MAX + 1,
               "sets of flags have 64 bits");

const struct node_flag *node_flag_find(const char *name)
{
    for (const struct node_flag *f = node_flags; f->text.name != NULL; f++) {
        if (strcmp(f->text.name, name) == 0) {
            return f;
        }
    }
    return NULL;
}

bool node_flag_is_of_host(const char *name)
{
    const struct node_flag *f = node_flag_find(name);

    return f != NULL && f->of_host;
}

const struct flag *node_flag_texts(void)
{
    static struct flag texts[NODE_FLAGS_MAX + 1];

    for (size_t i = 0; node_flags[i].text.name != NULL; i++) {
        texts[i] = node_flags[i].text;
    }
    return texts;
}
