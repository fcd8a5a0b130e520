/* The fixed description of each condition, which is one kind of problem that a
 * node or its cluster can have (pane/conditions.h).
 *
 * An entry begins with three texts: the name that JSON and the metrics use, the
 * cause, and the remedy. `severity` decides whether the condition makes the
 * node unhealthy or degraded. `status` is set if the condition also makes
 * /health fail. With `own_advice`, the messages that report the condition have
 * their own advice, so the remedy is not appended to them. */
#include "pane/conditions.h"

#include "base/version.h"

static const struct condition_info table[CONDITIONS] = {
    [CONDITION_STOPPING] = {"stopping", "this node is stopping",
                            "Send requests to another node",
                            .severity = SEVERITY_UNHEALTHY,
                            .status = PANE_STOPPING},
    [CONDITION_REMOVED] =
        {"removed", "this node was removed from its cluster",
         "Stop it, or let it join again with an empty -raft-path",
         .severity = SEVERITY_UNHEALTHY, .status = PANE_REMOVED,
         .own_advice = true},
    [CONDITION_DISK_FULL] = {"disk-full",
                             "a disk of this node is full, so writes fail",
                             "Free some space; the node resumes automatically",
                             .severity = SEVERITY_UNHEALTHY,
                             .status = PANE_DISK_FULL, .own_advice = true},
    [CONDITION_DISK_HANGS] = {"disk-hangs",
                              "the disk of the Raft log does not respond",
                              "Check the disk; the node resumes automatically",
                              .severity = SEVERITY_UNHEALTHY,
                              .status = PANE_DISK_HANGS},
    [CONDITION_LOG_CORRUPT] =
        {"log-corrupt", "the Raft log is corrupt and awaits repair",
         "Keep the other nodes running until they have repaired it",
         .severity = SEVERITY_UNHEALTHY, .status = PANE_LOG_CORRUPT,
         .own_advice = true},
    [CONDITION_NO_QUORUM] =
        {"no-quorum",
         "no majority, so writes fail and reads may be out of date",
         "Start the other voters and check the network, or use marmot recover "
         "if they are lost permanently",
         .severity = SEVERITY_UNHEALTHY, .status = PANE_NO_QUORUM,
         .own_advice = true},
    [CONDITION_NO_LEADER] = {"no-leader",
                             "a shard has no reachable leader, so writes fail "
                             "and reads may be out of date",
                             "Check the network and the disks of the voters",
                             .severity = SEVERITY_UNHEALTHY,
                             .status = PANE_NO_QUORUM},
    [CONDITION_SPLIT] =
        {"split",
         "a member has an earlier cluster, so data may be missing here",
         "Choose one of the two clusters, as the message describes",
         .severity = SEVERITY_UNHEALTHY, .status = PANE_SPLIT,
         .own_advice = true},
    [CONDITION_DISK_FAILING] =
        {"disk-failing",
         "a disk of this node is read-only or failing, so writes fail",
         "Check the disk, and mount it for writing",
         .severity = SEVERITY_UNHEALTHY, .status = PANE_LOCKED,
         .own_advice = true},
    [CONDITION_LOCKED] =
        {"locked", "a database cannot be written through this node",
         "Fix the cause that marmot status gives for the database",
         .severity = SEVERITY_UNHEALTHY, .status = PANE_LOCKED,
         .own_advice = true},
    [CONDITION_LAGGING] = {"lagging",
                           "readers on this node see old data or none",
                           "Let the copy catch up, or fix the cause that "
                           "marmot status gives for the database",
                           .severity = SEVERITY_UNHEALTHY,
                           .status = PANE_LAGGING, .own_advice = true},
    [CONDITION_STARTING] = {"starting", "this node is starting",
                            "Let it find its cluster and catch up",
                            .severity = SEVERITY_UNHEALTHY,
                            .status = PANE_STARTING, .own_advice = true},
    [CONDITION_NOT_CONNECTED] =
        {"not-connected",
         "this host has a separate file at the path of a replicated database",
         "Run marmot connect, or move the file away",
         .severity = SEVERITY_UNHEALTHY, .status = PANE_NOT_CONNECTED,
         .own_advice = true},
    [CONDITION_NO_ROUTE] =
        {"no-route",
         "this host cannot forward connections to a singleton's active host",
         "Check the network between the hosts, and the port of -forward",
         .severity = SEVERITY_UNHEALTHY, .status = PANE_NO_ROUTE,
         .own_advice = true},
    [CONDITION_MAJORITY_DOWN] =
        {"majority-down",
         "no majority is connected, so writes fail and reads may be out of "
         "date",
         "Start the other voters, and check the network",
         .severity = SEVERITY_UNHEALTHY},
    [CONDITION_APPLICATION_DOWN] =
        {"application-down",
         "an application on this host is down or fails its check",
         "Read its log", .severity = SEVERITY_UNHEALTHY, .own_advice = true},
    [CONDITION_APPLICATION_OUTAGE] =
        {"application-outage", "no host has served an application for 30 s",
         "Fix the causes that marmot status lists with it",
         .severity = SEVERITY_UNHEALTHY},

    [CONDITION_APPLICATION_STOPPED] =
        {"application-stopped", "an application is stopped for maintenance",
         "Run marmot resume", .severity = SEVERITY_DEGRADED,
         .own_advice = true},
    [CONDITION_APPLICATION_DIFFERS] =
        {"application-differs",
         "hosts have connected an application in different ways",
         "Repeat marmot connect with the same units, -singleton, -only-one and "
         "-check on every host",
         .severity = SEVERITY_DEGRADED},
    [CONDITION_APPLICATION_UNWATCHED] =
        {"application-unwatched",
         "an application's companion on this host does not report",
         "Start the unit in the message, and read its log",
         .severity = SEVERITY_DEGRADED, .own_advice = true},
    [CONDITION_APPLICATION_FAULT] =
        {"application-fault",
         "an application fails on some host, or could not start there",
         "Fix the cause in the message", .severity = SEVERITY_DEGRADED,
         .own_advice = true},
    [CONDITION_APPLICATION_STARTING] =
        {"application-starting",
         "an application has not finished starting on some host",
         "If this lasts, read its log, and try the address of -check",
         .severity = SEVERITY_DEGRADED, .own_advice = true},
    [CONDITION_SINGLETON_CRASHING] =
        {"singleton-crashing", "a singleton keeps exiting soon after its start",
         "Read the output of its program", .severity = SEVERITY_DEGRADED},
    [CONDITION_SINGLETON_DOWN] =
        {"singleton-down",
         "a singleton runs nowhere, is paused, or cannot commit",
         "Start marmot run -singleton on a fit host, or use marmot retire",
         .severity = SEVERITY_DEGRADED, .own_advice = true},
    [CONDITION_SINGLETON_UNREACHABLE] =
        {"singleton-unreachable",
         "a host cannot forward connections to a singleton",
         "Check the ports of -forward and the firewall",
         .severity = SEVERITY_DEGRADED, .own_advice = true},
    [CONDITION_VOTER_DOWN] =
        {"voter-down", "a voter is not connected",
         "Start Marmot there and check the network, or replace the host",
         .severity = SEVERITY_DEGRADED},
    [CONDITION_REPLICA_DOWN] = {"replica-down", "a replica is not connected",
                                "Start Marmot there and check the "
                                "network, or use marmot remove",
                                .severity = SEVERITY_DEGRADED},
    [CONDITION_PEER_REFUSES] = {"peer-refuses", "a member refuses this node",
                                "Fix the cause that the member gives",
                                .severity = SEVERITY_DEGRADED,
                                .own_advice = true},
    [CONDITION_PEER_TOO_OLD] =
        {"peer-too-old",
         "this node refuses a member that is older than " VERSION_OLDEST_PEER,
         VERSION_REMEDY, .severity = SEVERITY_DEGRADED},
    [CONDITION_VOTER_MISSING] =
        {"voter-missing",
         "a voter was removed and not replaced, or does not vote yet",
         "Add a node, and let it catch up", .severity = SEVERITY_DEGRADED,
         .own_advice = true},
    [CONDITION_WRITERS_BLOCKED] =
        {"writers-blocked", "a transaction has blocked other writers for 25 s",
         "Let it finish, or stop the program that marmot status names",
         .severity = SEVERITY_DEGRADED, .own_advice = true},
    [CONDITION_ONE_COPY] =
        {"one-copy", "only one node hosts a database",
         "Start the other nodes, or run marmot attach for it there",
         .severity = SEVERITY_DEGRADED},
    [CONDITION_ONE_DISK] = {"one-disk",
                            "some commits of a database are on one disk only",
                            "Start the other nodes that host the database",
                            .severity = SEVERITY_DEGRADED, .own_advice = true},
    [CONDITION_NOT_HOSTED] =
        {"not-hosted",
         "this node cannot put a database of the cluster into -db-dir",
         "Fix the cause in the message", .severity = SEVERITY_DEGRADED,
         .own_advice = true},
    [CONDITION_UNUSED_DATABASE] =
        {"unused-database",
         "a database that no program uses here is locked or lagging",
         "Fix the cause in the message, or drop the database",
         .severity = SEVERITY_DEGRADED, .own_advice = true},
    [CONDITION_COPY_LAGGING] =
        {"copy-lagging", "a copy on another node lags by 5 s or more",
         "Run marmot status on that host, and check its disk and network",
         .severity = SEVERITY_DEGRADED},
    [CONDITION_COPY_MISSING] =
        {"copy-missing", "a copy is still being fetched, or cannot be used",
         "If this lasts, run marmot status on the host of that copy",
         .severity = SEVERITY_DEGRADED},
    [CONDITION_OUT_OF_STEP] = {"out-of-step",
                               "commits no longer wait for this node, so reads "
                               "here may miss the newest ones",
                               "Check this host's load, disk and network",
                               .severity = SEVERITY_DEGRADED},
    [CONDITION_ARCHIVE_BEHIND] =
        {"archive-behind",
         "the archive lacks commits that are several intervals old",
         "Check the archive, and raise -archive-rate if many databases wait",
         .severity = SEVERITY_DEGRADED},
    [CONDITION_ARCHIVE_FAILING] =
        {"archive-failing", "this node cannot use the archive",
         "Check the archive's address, credentials and free space",
         .severity = SEVERITY_DEGRADED, .own_advice = true},
    [CONDITION_ARCHIVE_RESTORE_WAITING] =
        {"archive-restore-waiting", "a database waits for -archive-restore",
         "Make the archive readable; the node retries automatically",
         .severity = SEVERITY_DEGRADED, .own_advice = true},
    [CONDITION_PUBLISHER_STALLED] =
        {"publisher-stalled",
         "a receiver of -publish lacks events that are 15 s old",
         "Check the receiver and the network; delivery resumes automatically",
         .severity = SEVERITY_DEGRADED},
    [CONDITION_CHANGES_FAILING] =
        {"changes-failing",
         "this node cannot use the directory of -changes, so it loses events",
         "Let the node's user write to the directory; the node resumes "
         "automatically",
         .severity = SEVERITY_DEGRADED},
    [CONDITION_TABLE_UNREADABLE] =
        {"table-unreadable", "a table produces no change events",
         "Upgrade SQLite on this host, or exclude the table with -changes-skip",
         .severity = SEVERITY_DEGRADED, .own_advice = true},
    [CONDITION_SINGLETON_NO_STANDBY] =
        {"singleton-no-standby", "no other host can take over a singleton",
         "Make a standby fit, or add one with marmot connect or marmot run "
         "-singleton",
         .severity = SEVERITY_DEGRADED},
    [CONDITION_APPLICATION_ONE_HOST] =
        {"application-one-host",
         "an application for all hosts runs on only one of them",
         "Run the same marmot connect on the other hosts",
         .severity = SEVERITY_DEGRADED},
    [CONDITION_APPLICATION_START_FAILED] =
        {"application-start-failed",
         "an application did not work at its last start on a standby",
         "Fix the cause in its log on that host, and run marmot drill "
         "APPLICATION",
         .severity = SEVERITY_DEGRADED},
    [CONDITION_APPLICATION_OUTDATED] =
        {"application-outdated",
         "an application has changed on the active host, but not on a standby",
         "Update that standby in the same way, and run marmot drill "
         "APPLICATION",
         .severity = SEVERITY_DEGRADED},
    [CONDITION_FILES_FAILED] = {"files-failed",
                                "a host cannot store or write mirrored files",
                                "Check its disk space and permissions",
                                .severity = SEVERITY_DEGRADED,
                                .own_advice = true},
    [CONDITION_FILES_SKIPPED] =
        {"files-skipped", "some files that a singleton stores are not mirrored",
         "Mirror, exclude or move the files that the message names",
         .severity = SEVERITY_DEGRADED, .own_advice = true},
    [CONDITION_FILES_LAGGING] =
        {"files-lagging", "the mirror of -files is behind",
         "Wait, or check the disk and network of that host",
         .severity = SEVERITY_DEGRADED, .own_advice = true},
    [CONDITION_LIMIT_REACHED] = {"limit-reached", "new databases are refused",
                                 "Raise the limit that the message names",
                                 .severity = SEVERITY_DEGRADED,
                                 .own_advice = true},

    [CONDITION_LOG_NOT_APPLIED] =
        {"log-not-applied",
         "a WAL or journal was copied beside a replicated database",
         "Run marmot restore with the original file, and move the saved files "
         "elsewhere",
         .severity = SEVERITY_WARNING, .own_advice = true},
    [CONDITION_DATABASE_REPLACED] =
        {"database-replaced", "a file from one host has replaced a database",
         "Restore the saved copy if you need it, and move it elsewhere",
         .severity = SEVERITY_WARNING, .own_advice = true},
    [CONDITION_SAVED_COMMITS] =
        {"saved-commits",
         "a saved copy may hold commits that the cluster lacks",
         "Copy the rows that you need, and move the file elsewhere; the file "
         "'replaced' in -raft-path lists all copies",
         .severity = SEVERITY_WARNING, .own_advice = true},
    [CONDITION_DELETION_UNDONE] =
        {"deletion-undone",
         "in the last hour, the node has undone a deletion or rename made "
         "without Marmot",
         "If you meant it, repeat it under marmot run",
         .severity = SEVERITY_WARNING},
    [CONDITION_FILES_SAVED] = {"files-saved",
                               "a host has saved files that the mirror lacks",
                               "Copy those that you need to the active host, "
                               "and delete the directory",
                               .severity = SEVERITY_WARNING,
                               .own_advice = true},
    [CONDITION_NOT_REPLICATED] =
        {"not-replicated",
         "a file in -db-dir may be a database, but is not replicated",
         "Fix the cause that not_attached gives in the log, or list the file "
         "in -db-exclude",
         .severity = SEVERITY_WARNING, .own_advice = true},
    [CONDITION_ARCHIVE_STRETCHED] =
        {"archive-stretched",
         "more databases change than the archive takes in one interval",
         "Raise -archive-rate or -archive-every", .severity = SEVERITY_WARNING},
    [CONDITION_ARCHIVE_CONFLICT] =
        {"archive-conflict", "another cluster has written to the archive",
         "Give each cluster its own prefix, and run marmot verify -archive",
         .severity = SEVERITY_WARNING, .own_advice = true},
    [CONDITION_ARCHIVE_NOT_RESTORED] =
        {"archive-not-restored", "a database was not restored from the archive",
         "Use marmot restore if you need its data",
         .severity = SEVERITY_WARNING, .own_advice = true},
    [CONDITION_ARCHIVE_CHANGED] = {"archive-changed",
                                   "files have disappeared from the archive",
                                   "Check the mount and any rule that deletes "
                                   "files, and run marmot verify -archive",
                                   .severity = SEVERITY_WARNING,
                                   .own_advice = true},
    [CONDITION_ARCHIVE_NOT_EXPIRING] =
        {"archive-not-expiring", "expired files remain in the archive",
         "Fix the cause in the message: a failed deletion or full copy",
         .severity = SEVERITY_WARNING},
    [CONDITION_DROP_UNACKNOWLEDGED] =
        {"drop-unacknowledged",
         "a receiver of -publish lacks only the gap of a dropped database",
         "Check that the receiver runs, and accepts a gap for a missing "
         "database",
         .severity = SEVERITY_WARNING},
    [CONDITION_FEW_VOTERS] = {"few-voters",
                              "the cluster has fewer than three voters",
                              "Add nodes", .severity = SEVERITY_WARNING,
                              .own_advice = true},
    [CONDITION_MEMBER_LIMIT] =
        {"member-limit", "the cluster has 64 members, so no node can join",
         "Remove the replicas that are down with marmot remove -down-for 10m",
         .severity = SEVERITY_WARNING},
    [CONDITION_PEER_NOT_LISTED] =
        {"peer-not-listed",
         "this node has moved, and finds a member at no address in -peers",
         "List the member's address in -peers, or use marmot remove",
         .severity = SEVERITY_WARNING, .own_advice = true},
    [CONDITION_LOOPBACK_ADDRESS] =
        {"loopback-address",
         "this node advertises an address that other hosts cannot reach",
         "Restart this node with a reachable -bind or -advertise",
         .severity = SEVERITY_WARNING},
    [CONDITION_SINGLETON_HOST_UNFIT] =
        {"singleton-host-unfit", "a host cannot run a singleton",
         "Fix the cause in the message", .severity = SEVERITY_WARNING,
         .own_advice = true},
    [CONDITION_COMPANION_OUTDATED] =
        {"companion-outdated",
         "a companion on this host runs the version from before an upgrade",
         "Restart the unit in the message", .severity = SEVERITY_WARNING,
         .own_advice = true},
    [CONDITION_NOT_WATCHED] =
        {"not-watched",
         "inotify cannot watch a path, so the node notices changes and readers "
         "late",
         "Raise fs.inotify.max_user_watches and fs.inotify.max_user_instances; "
         "the node resumes automatically",
         .severity = SEVERITY_WARNING},
    [CONDITION_LIMIT_NEAR] =
        {"limit-near", "the number of databases has reached 90% of a limit",
         "Raise the limit that the message names", .severity = SEVERITY_WARNING,
         .own_advice = true},
    [CONDITION_WAL_GROWING] =
        {"wal-growing", "a read transaction keeps a WAL from being reset",
         "Let the program end its transactions sooner",
         .severity = SEVERITY_WARNING, .own_advice = true},
    [CONDITION_WRITER_UNOBSERVED] =
        {"writer-unobserved",
         "the node cannot apply -idle-seconds to a long transaction",
         "Mount /proc in the program's container",
         .severity = SEVERITY_WARNING},
    [CONDITION_WRITE_REFUSED] =
        {"write-refused",
         "the library has refused a write in the last 10 minutes, because it "
         "could not replicate it",
         "Fix the cause in the message", .severity = SEVERITY_WARNING,
         .own_advice = true},
    [CONDITION_PROGRAM_RESTARTED] =
        {"program-restarted",
         "in the last 10 minutes, a program had to restart, because its driver "
         "cannot recover from a failed transaction",
         "Check that it runs again. marmot doctor PROGRAM names settings that "
         "avoid this",
         .severity = SEVERITY_WARNING},
    [CONDITION_LOCAL_DATABASE] =
        {"local-database",
         "in the last hour, a connected application has kept writing a "
         "database that is not replicated",
         "Repeat marmot connect with that path, or with -local PATH if other "
         "hosts do not need it",
         .severity = SEVERITY_WARNING},
    [CONDITION_LOCAL_FILES] =
        {"local-files",
         "an application on all hosts stores files that other hosts do not get",
         "Use shared storage, or repeat marmot connect with -local PATH if "
         "other hosts do not need the files",
         .severity = SEVERITY_WARNING, .own_advice = true},
    [CONDITION_HARD_LINK] = {"hard-link", "a database file has a hard link",
                             "Remove the link, and copy the file instead",
                             .severity = SEVERITY_WARNING},
    [CONDITION_SKIP_PATTERN] =
        {"skip-pattern",
         "a pattern of -changes-skip matches nothing, or more than it names",
         "Use the database name that marmot status shows",
         .severity = SEVERITY_WARNING, .own_advice = true},
    [CONDITION_FLAG_IGNORED] =
        {"flag-ignored",
         "a flag contradicts the cluster's state, and has no effect",
         "Change the flag, or run the command in the message",
         .severity = SEVERITY_WARNING, .own_advice = true},
    [CONDITION_DATABASE_WAITING] =
        {"database-waiting",
         "a database has been locked or lagging for less than 5 s",
         "No action is needed unless it lasts", .severity = SEVERITY_WARNING},
    [CONDITION_SAVED_COPIES] =
        {"saved-copies",
         "copies of replaced or dropped databases take up space in -db-dir",
         "Move them elsewhere, or set -saved-keep",
         .severity = SEVERITY_WARNING, .own_advice = true},

    [CONDITION_WITHOUT_MARMOT] = {"without-marmot",
                                  "a program without Marmot had a database "
                                  "open, and has exited in the last 10 minutes",
                                  "If the program must write, connect its unit "
                                  "or start it with marmot run",
                                  .severity = SEVERITY_NOTICE},
    [CONDITION_OTHER_FILES] =
        {"other-files",
         "files in -db-dir are not databases, so other hosts lack them",
         "Copy them to the other hosts if the application needs them",
         .severity = SEVERITY_NOTICE, .own_advice = true},
    [CONDITION_DISTANT_HOST] =
        {"distant-host",
         "commits wait for a host with a round trip of 5 ms or more",
         "If its readers may miss the newest commits, give that host "
         "-read-your-writes never",
         .severity = SEVERITY_NOTICE},
};

const struct condition_info *condition_info(enum condition c)
{
    return &table[c];
}

const char *severity_name(enum severity severity)
{
    static const char *const names[] = {[SEVERITY_UNHEALTHY] = "unhealthy",
                                        [SEVERITY_DEGRADED] = "degraded",
                                        [SEVERITY_WARNING] = "warning",
                                        [SEVERITY_NOTICE] = "notice"};

    return names[severity];
}
