#include "cli/commands.h"

#include <limits.h>
#include <string.h>

#include "base/limits.h"
#include "cli/archive/archive.h"
#include "cli/changes/changes.h"
#include "cli/cli.h"
#include "cli/dashboard.h"
#include "cli/dev/dev.h"
#include "cli/follow/follow.h"
#include "cli/hosting/companion/companion.h"
#include "cli/hosting/mirror/files.h"
#include "cli/hosting/setup.h"
#include "cli/internal.h"
#include "cli/scaler.h"

#define ANY INT_MAX /* The command checks its arguments itself. */
#define SETUP(step) .run = setup_run, .setup = (step)

static int recover_command(const struct call *c)
{
    return c->node->recover(c);
}

static int secret_command(const struct call *c)
{
    return c->node->print_secret();
}

const struct command commands[] = {
    {"dev", "[DATABASE|DIR] [-- PROGRAM [ARGUMENT]...]",
     "run three hosts in one terminal, to try Marmot or an application",
     "The hosts use temporary copies of DATABASE or of the databases in DIR, "
     "or an empty database. Each "
     "runs PROGRAM, with {db}, {dir} and {port} in the arguments replaced by "
     "its database, its directory and its port. The command reads sql, "
     "kill, kill-node, kill-in-commit, cut, pause, stop, start, status, log "
     "and quit from the terminal or a pipe. The "
     "exit status is 1 if a command from a pipe has failed. Without any input, "
     "the run ends when PROGRAM has exited on all hosts, and returns its "
     "status.",
     .example = "shop.db -- python3 app.py --db '{db}' --port '{port}'",
     .run = dev_run, .most = ANY, .traits = COMMAND_STARTS_PROGRAM},
    {"init", "HOST...", "install and start the first node of a cluster",
     "Run it as root on one of the hosts, from the tarball or the package. It "
     "writes the recommended settings, and prints a token for marmot join. "
     "The hosts get their node ids in the order of the arguments. "
     "With -name, it adds a separate node for one more application.",
     .example = "-user shop db1 db2 db3", SETUP(setup_init), .least = 1,
     .most = NODES_MAX},
    {"join", "[FILE]", "install and start another node of a cluster",
     "Run it as root. It reads the token from FILE, the terminal or a pipe, "
     "and waits until it has reached the other hosts that are running.",
     .example = "token.txt", SETUP(setup_join), .most = 1},
    {"token", "", "print the token for marmot join",
     "The token has the node's name and ports, the settings that all hosts "
     "share, and the cluster's secret.",
     .example = "> token.txt", SETUP(setup_token), .traits = COMMAND_REPORTS},
    {"connect", "UNIT... [NAME=]PATH...",
     "replicate the databases of an application's systemd units",
     "Run it as root on every host. UNIT is a service, timer, socket or path "
     "unit, and PATH is a database or a directory of databases. For a Compose "
     "service or a Quadlet unit, give the paths inside the container. The "
     "command stops the units, imports the databases or takes the cluster's, "
     "makes a test commit as each service, and starts the application. Repeat "
     "it with other arguments to change the application.",
     .example = "-check http://localhost:8000/ shop.service /srv/shop/shop.db",
     SETUP(setup_connect), .least = 2, .most = ANY},
    {"disconnect", "APPLICATION", "undo marmot connect on this host",
     "Name the application or one of its units. All of its units stay stopped, "
     "and its databases become ordinary SQLite files. The node keeps its own "
     "copies.",
     .example = "shop", SETUP(setup_disconnect), .least = 1, .most = 1},
    {"exec", "APPLICATION -- PROGRAM [ARGUMENT]...",
     "run an administration tool as a connected application",
     "Run it as root on any host. The program gets the user, groups, "
     "environment and working directory of the application's first service, or "
     "of the service that you name. Marmot names each database that the "
     "program writes and that is not replicated.",
     .example = "shop -- python3 manage.py migrate", SETUP(setup_exec),
     .least = 1, .most = 1, .traits = COMMAND_STARTS_PROGRAM},
    {"upgrade", "", "install this tarball, and restart the nodes",
     "Run it as root from the new tarball, on one host at a time. It first "
     "moves an active singleton to a standby. It needs -yes if a restart would "
     "cost the majority. To go back, run it with -yes from the former tarball.",
     .example = "", SETUP(setup_upgrade)},
    {"uninstall", "", "remove Marmot from this host, and keep its databases",
     "The connected services stay stopped, and all databases become ordinary "
     "SQLite files. On a host with several nodes, it removes the node of "
     "-name, and the program goes with the last node.",
     .example = "", SETUP(setup_uninstall)},
    {"status", "[TEXT]", "show the verdict, the hosts and any problems",
     "The first line is the verdict: healthy, degraded or unhealthy. Each "
     "problem follows with its remedy. Then come a row for each host, with the "
     "state of its applications, and up to 20 databases, those with a problem "
     "first. TEXT shows the copies, positions and programs of the databases "
     "whose names contain it. -all shows those for every database, including "
     "Marmot's own, and adds versions, events and shards. On a host with "
     "several nodes, it shows each of them, and with -json the key nodes maps "
     "their names to their documents.",
     .example = "", .run = show_status, .most = ANY,
     .traits = COMMAND_ASKS_NODE | COMMAND_REPORTS,
     .databases = DATABASE_FIRST},
    {"info", "", "show this node's id, role and addresses", "", .example = "",
     .run = show_info, .traits = COMMAND_ASKS_NODE | COMMAND_REPORTS},
    {"dashboard", "", "print a link that opens the dashboard with the key",
     "Run it on the node's host, as root or the node's user. Keep the link "
     "private, because its key permits backups and every change. If the node "
     "has AUTH_KEY, the link has no key, and the browser asks for it.",
     .example = "", .run = dashboard_command,
     .traits = COMMAND_ASKS_NODE | COMMAND_REPORTS},
    {"list", "[TEXT]", "list the databases on this node",
     "TEXT selects the databases whose names contain it.", .example = "tenant",
     .run = show_list, .most = ANY,
     .traits = COMMAND_ASKS_NODE | COMMAND_REPORTS,
     .databases = DATABASE_FIRST},
    {"move", "SHARD NODE", "make a node the leader of a shard",
     "NODE is a node id or a host name. It leads until it stops or is cut "
     "off, or until the next shuffle.",
     .example = "3 db2", .run = lead_move, .most = ANY,
     .traits = COMMAND_ASKS_NODE | COMMAND_WAITS},
    {"shuffle", "",
     "spread the leaders of the shards evenly over the connected voters",
     "This also cancels earlier moves.", .example = "", .run = lead_shuffle,
     .traits = COMMAND_ASKS_NODE | COMMAND_WAITS},
    {"remove", "NODE...", "remove nodes from the cluster",
     "NODE is a node id or a host name, and the node may be down. Run the "
     "command on another node. "
     "On a terminal, it asks before it removes a running node. "
     "It waits for the removal, which continues if you interrupt it. The last "
     "voter cannot be removed, and the remaining voters must have a reachable "
     "majority, so remove dead nodes first. "
     "If only that node has some transactions, the command names them and "
     "needs -yes. "
     "To join again, the node needs an empty -raft-path, and -join unless it "
     "uses -peers.",
     .example = "db3", .run = members_remove, .most = ANY,
     .traits = COMMAND_ASKS_NODE | COMMAND_WAITS},
    {"promote", "NODE", "make a replica a voter",
     "NODE is a node id or a host name. The node must be running. The command "
     "waits until it has caught up and votes in every shard. Its programs can "
     "then write without reconnecting. If it was read-only because of -role "
     "replica, restart those that have a compiled-in SQLite or use vfs=marmot.",
     .example = "db4", .run = members_promote, .most = ANY,
     .traits = COMMAND_ASKS_NODE | COMMAND_WAITS},
    {"demote", "NODE", "make a voter a replica",
     "NODE is a node id or a host name. The node keeps its databases and stops "
     "voting. The last voter cannot be demoted, and the remaining voters must "
     "have a reachable majority.",
     .example = "db3", .run = members_demote, .most = ANY,
     .traits = COMMAND_ASKS_NODE | COMMAND_WAITS},
    {"scaler", "URL TOKEN CA", "follow the replica count of a StatefulSet",
     "The Helm chart runs it beside each node. URL is the StatefulSet's scale "
     "in the Kubernetes API, and TOKEN and CA are the files of the service "
     "account. The command makes its node a voter, and removes the stopped "
     "nodes of surplus pods. After SIGTERM, it demotes a surplus node, and "
     "waits up to -timeout while the majority depends on its node.",
     .example = "https://kubernetes.default.svc/SCALE token ca.crt",
     .run = scaler_command, .least = 3, .most = 3,
     .traits = COMMAND_ASKS_NODE | COMMAND_INTERNAL},
    {"attach", "NAME=PATH", "replicate one more database on this node",
     "Attach the same name on the other nodes as well.",
     .example = "blog=/srv/blog/blog.db", .run = databases_attach, .most = ANY,
     .traits = COMMAND_ASKS_NODE | COMMAND_WAITS},
    {"detach", "NAME", "stop replicating a database on this node",
     "Its file remains as a plain SQLite database. The command waits up to 10 "
     "s if the cluster has not decided the file's import. A database of "
     "-db-dir cannot be detached.",
     .example = "blog", .run = databases_detach, .most = ANY,
     .traits = COMMAND_ASKS_NODE | COMMAND_WAITS, .databases = DATABASE_FIRST},
    {"drop", "NAME", "remove a database from all nodes",
     "Each node renames its file to PATH.dropped-TIME. The command asks for "
     "confirmation unless you pass -yes, and refuses while a singleton runs.",
     .example = "blog", .run = databases_drop, .most = ANY,
     .traits = COMMAND_ASKS_NODE | COMMAND_WAITS, .databases = DATABASE_FIRST},
    {"rename", "OLD NEW", "rename a database on all nodes",
     "Programs can keep using it, and wait for about half a second. The files "
     "keep their paths. A flag with the old name still works, with a warning.",
     .example = "shop store", .run = rename_command, .most = ANY,
     .traits = COMMAND_ASKS_NODE | COMMAND_WAITS, .databases = DATABASE_FIRST},
    {"shards", "[N]",
     "show the number of shards, or add shards until there are N",
     "The maximum is 1024. Databases move one by one while programs use them. "
     "The command waits for the end, and the cluster continues if you "
     "interrupt it.",
     .example = "32", .run = shards_command, .most = ANY,
     .traits = COMMAND_ASKS_NODE | COMMAND_WAITS},
    {"import", "FILE [NAME] | -all DIR",
     "copy an existing database into the cluster",
     "Run it on the host of any node. NAME defaults to the name of FILE. With "
     "-db-dir the command creates the database, with the node's owner and the "
     "directory's group. It refuses to replace a database that has tables. "
     "FILE is not changed. It is a database or an SQL dump, optionally "
     "compressed with gzip; - is the standard input. To import from an "
     "archive, first run marmot restore -o FILE URL/DB. With -all, the command "
     "imports a directory from marmot backup -all.",
     .example = "/var/backups/blog.db blog", .run = import_command, .most = ANY,
     .traits = COMMAND_ASKS_NODE | COMMAND_WAITS},
    {"backup", "DB FILE | -all DIR",
     "write a consistent copy of a live database",
     "The copy is verified. FILE must not exist; - is the standard output. "
     "With -all, every database of the node is written to DIR/NAME.",
     .example = "/srv/shop/shop.db /var/backups/shop.db", .run = backup_command,
     .most = ANY, .traits = COMMAND_ASKS_NODE | COMMAND_WAITS,
     .databases = DATABASE_FIRST_OF_TWO},
    {"restore", "DB FILE|URL", "replace a database's content, on all nodes",
     "Run it on the host of any node. Readers see the old content or the new, "
     "and writers wait. The old content is saved as PATH.before-marmot-TIME. "
     "On a terminal, the command asks first unless you pass -yes.\n"
     "FILE is a database or an SQL dump, optionally compressed with gzip; - is "
     "the standard input. marmot restore -all DIR restores a directory from "
     "marmot backup -all.\n"
     "URL is an archive, or a replica of Litestream 0.5; -at or -txid selects "
     "the point. "
     "marmot restore -o FILE URL/DB writes a file and needs no node. marmot "
     "restore -all URL restores every database of an archive.",
     .example = "/srv/shop/shop.db s3://backups/prod -at '10 minutes ago'",
     .run = restore_command, .most = ANY,
     .traits = COMMAND_ASKS_NODE | COMMAND_WAITS,
     .databases = DATABASE_FIRST_OF_TWO},
    {"create-archive", "URL", "prepare an empty archive for a first deployment",
     "URL is a directory or s3://BUCKET/PREFIX. A node with -exec or "
     "-archive-restore that has no data refuses any other empty location. Run "
     "the command once, as the node's user, and never in a start script, where "
     "it would hide a missing mount. It does not change an existing archive, "
     "and needs no node.",
     .example = "s3://bucket/shop", .run = create_archive_command, .least = 1,
     .most = 1},
    {"history", "URL [DB]", "list what an archive can restore",
     "Shows the oldest and the newest state of each database. Between them, "
     "the archive has one state for each -archive-every interval. It needs no "
     "node.",
     .example = "s3://backups/prod", .run = history_command, .most = ANY,
     .traits = COMMAND_ASKS_NODE | COMMAND_REPORTS,
     .databases = DATABASE_IN_ARCHIVE},
    {"changes", "DB", "print the change events of a database",
     "The node must run with -changes.", .example = "shop -follow",
     .run = follow_command, .most = ANY,
     .traits = COMMAND_ASKS_NODE | COMMAND_WAITS | COMMAND_REPORTS,
     .databases = DATABASE_FIRST},
    {"post", "URL", "send lines from the standard input to a web server",
     "Each request has at most 1000 lines, and is repeated until the server "
     "answers with 2xx. The command then prints the txid of the last complete "
     "transaction. If MARMOT_HOOK_KEY is set, the header X-Marmot-Signature "
     "has the HMAC-SHA256 of the body.",
     .example = "http://localhost:8000/hook", .run = post_command, .least = 1,
     .most = 1},
    {"verify", "[DB]...",
     "check every node's copy against the checksums in the log",
     "The command lists corrupt pages, which the nodes then repair. The exit "
     "status is 0 if all copies are intact. With -archive, it checks that the "
     "archive restores to the live checksum.",
     .example = "/srv/shop/shop.db", .run = verify_command, .most = ANY,
     .traits = COMMAND_ASKS_NODE | COMMAND_WAITS, .databases = DATABASE_ALL},
    {"doctor", "COMMAND [ARGUMENT]...",
     "check whether a program's writes will be replicated",
     "Finds the file that COMMAND finally executes, and checks how its SQLite "
     "can be replicated. The program is not run, but a Python interpreter is "
     "asked for its modules. With -run, it runs the program instead, and "
     "reports the databases that it opened, the method, and the replicated "
     "commits. Both name the reason if the program lacks Marmot's VFS. "
     "Then checks that the node answers, and that the current user can write "
     "its databases, or those among the arguments. "
     "The exit status is 0 if writes will be replicated, and 1 if they will "
     "not or if that is unknown. Put flags before COMMAND.",
     .example = "python3 app.py", .run = doctor_command, .least = 1,
     .most = ANY, .traits = COMMAND_ASKS_NODE | COMMAND_IN_ORDER},
    {"run", "-- PROGRAM [ARGUMENT]...",
     "run a program so that its writes are replicated",
     "The command sets LD_PRELOAD. For programs that cannot load the library, "
     "such as pure Go and static ones, a supervisor handles the system calls. "
     "It needs no privileges. Before Linux 5.19, only programs that load the "
     "library can write. Set-user-id files have no effect "
     "unless root runs the command. With -singleton, run the same command on "
     "every host: one host starts the program, and the others wait as "
     "standbys.",
     .example = "-- sqlite3 /srv/shop/shop.db", .run = run_command, .least = 1,
     .most = ANY, .traits = COMMAND_ASKS_NODE | COMMAND_IN_ORDER},
    {"files", "import DIR | list FILE | get FILE NAME/PATH",
     "import, list or extract mirrored files",
     "With import, this host supplies the first content of marmot run -files "
     "DIR. FILE is the path of the database DB.files, or of a backup of it. "
     "With get, one file goes to the standard output, or to the new file that "
     "-o names. The command needs no node.",
     .example = "list /var/backups/shop.db.files", .run = files_command,
     .most = ANY, .traits = COMMAND_REPORTS},
    {"companion", "FILE", "hold an application's role, and watch its units",
     "systemd runs this command in a unit that marmot connect creates. FILE is "
     "the description of the application.",
     .example = "/etc/marmot/marmot.applications/shop",
     .run = companion_command, .least = 1, .most = 1,
     .traits = COMMAND_INTERNAL},
    {"compose-unit", "SETTING...", "run the containers of a Compose project",
     "systemd runs this command in a unit that marmot connect creates.",
     .example = "-- SETTING...", .run = setup_compose_unit, .least = 1,
     .most = ANY, .traits = COMMAND_INTERNAL},
    {"stop", "APPLICATION", "stop an application on all hosts for maintenance",
     "The application stays stopped, also after a reboot, until you run marmot "
     "resume. The nodes keep running, and other programs can write. For marmot "
     "run -singleton, name the database.",
     .example = "shop", .run = stop_command, .least = 1, .most = 1,
     .traits = COMMAND_ASKS_NODE | COMMAND_WAITS | COMMAND_TAKES_APPLICATION,
     .databases = DATABASE_FIRST},
    {"resume", "APPLICATION", "start an application again after marmot stop",
     "The command waits until the application runs. A singleton prefers the "
     "host on which it ran last.",
     .example = "shop", .run = resume_command, .least = 1, .most = 1,
     .traits = COMMAND_ASKS_NODE | COMMAND_WAITS | COMMAND_TAKES_APPLICATION,
     .databases = DATABASE_FIRST},
    {"switchover", "DB [NODE]", "move a singleton program to another host",
     "DB is an application, or the database of marmot run -singleton. The "
     "command stops the active instance, and waits until "
     "the standby on the host NODE, or any standby, has run the program for 5 "
     "s. If no standby accepts the role, the program keeps running.",
     .example = "shop db2", .run = switchover_command, .most = ANY,
     .traits = COMMAND_ASKS_NODE | COMMAND_WAITS | COMMAND_TAKES_APPLICATION,
     .databases = DATABASE_FIRST},
    {"drill", "APPLICATION", "test that every host can run an application",
     "For a singleton, the command moves the role to each standby in turn, and "
     "back. Each move interrupts the application. A host has -timeout to start "
     "it. If a host fails or you interrupt the command, the role returns to a "
     "host that has worked. A standby that has missed an update is used only "
     "after a confirmation or with -yes. For an application on all hosts, the "
     "command checks each host and makes a test commit there. The exit status "
     "is 0 if the application works on every host.",
     .example = "shop", .run = drill_command, .least = 1, .most = 1,
     .traits = COMMAND_ASKS_NODE | COMMAND_WAITS | COMMAND_TAKES_APPLICATION,
     .databases = DATABASE_FIRST},
    {"retire", "DB", "stop monitoring a singleton that is no longer needed",
     "Stop marmot run -singleton on all hosts first. The database is not "
     "changed.",
     .example = "shop", .run = retire_command, .most = ANY,
     .traits = COMMAND_ASKS_NODE | COMMAND_WAITS | COMMAND_TAKES_APPLICATION,
     .databases = DATABASE_FIRST},
    {"follow", "TOKEN-FILE PATH",
     "keep read-only copies of a token's databases",
     "The follower is not a member, and needs neither root nor a "
     "configuration. It creates the file PATH, and updates it until it is "
     "stopped. With -dir, PATH is a directory. Programs read the copies with "
     "plain SQLite. TOKEN-FILE has the output of marmot follow-token.",
     .example = "token /srv/copy/shop.db", .run = follower_command, .least = 2,
     .most = 2},
    {"follow-token", "[LABEL DB...]",
     "create, list or revoke tokens for followers",
     "A token lets any number of followers read up to 16 databases or "
     "patterns, and nothing else. A name survives a restore, and ends when its "
     "database is deleted or renamed. A DB with *, ? or [ is a pattern as in "
     "-db-exclude, and grants all matching databases, also future ones. The "
     "token is printed only once. LABEL is your name for it.",
     .example = "-o token edge shop.db", .run = follower_token_command,
     .most = ANY, .traits = COMMAND_ASKS_NODE | COMMAND_WAITS | COMMAND_REPORTS,
     .databases = DATABASE_AFTER_LABEL},
    {"recover", "", "continue after the permanent loss of the majority",
     "Run it on the host of a stopped node. It finds the node through "
     "-raft-path, -config, -name or the host's only configuration, and asks "
     "for "
     "confirmation unless you pass -yes.\n"
     "Without -from, the node becomes a cluster of one with a new cluster id. "
     "Commits that only the other nodes had are lost, and unacknowledged "
     "commits in this node's log take effect. "
     "If the node has yet to fetch a database, the command fails unless you "
     "pass -accept-incomplete. "
     "The other nodes join again with an empty -raft-path, and with -join "
     "unless they use -peers.\n"
     "With -from, the SQLite database FILE replaces the content of NAME on all "
     "nodes. NAME is needed if the node has several databases. FILE may be the "
     "database's own file. "
     "It must have the same page size. The command checks "
     "FILE and copies it, including its WAL, to the Raft directory. "
     "When the node runs and has a majority, it commits the content as one "
     "transaction and logs order_done, even after a crash. Each node saves its "
     "old content as PATH.before-marmot-TIME.",
     .example = "", .run = recover_command},
    {"secret", "", "print a new secret for -secret-file",
     "All nodes need the same secret.", .example = "> /etc/marmot/secret",
     .run = secret_command},
    {"help", "[COMMAND|FLAG|node]",
     "list the main commands, or describe a command or a flag",
     "The argument node lists the flags of a node. With -json, the output is "
     "for programs.",
     .example = "connect", .run = help_command, .most = ANY,
     .traits = COMMAND_REPORTS},
    {"version", "", "print the version of this program", "", .example = "",
     .run = version_command, .traits = COMMAND_REPORTS},
    {.name = NULL},
};

const struct command *command_find(const char *name)
{
    for (const struct command *c = commands; c->name != NULL; c++) {
        if (strcmp(c->name, name) == 0) {
            return c;
        }
    }
    return NULL;
}
