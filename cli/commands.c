#include "cli/commands.h"

#include <string.h>

#include "cli/internal.h"

const struct command commands[] = {
    {"status", "[TEXT]", "show the state of the cluster and its databases",
     "The first line is the verdict: healthy, degraded or unhealthy. The "
     "tables list up to 20 databases, those with a problem first, or all of "
     "them with -all. TEXT selects the databases whose names contain it.",
     show_status, -1},
    {"info", "", "show this node's id, role and addresses", "", show_info, 0},
    {"list", "[TEXT]", "list the databases on this node",
     "TEXT selects the databases whose names contain it.", show_list, -1},
    {"move", "SHARD NODE", "make a node the leader of a shard",
     "NODE is a node id or a host name. It leads until it stops or until the "
     "next shuffle.",
     lead_move, -1},
    {"shuffle", "", "spread leaders evenly",
     "They go to the voters that are there.", lead_shuffle, 0},
    {"remove", "NODE", "remove a node from the cluster",
     "NODE is a node id or a host name, and the node may be down. Run the "
     "command on another node. "
     "It waits for the removal, which continues if you interrupt it. The last "
     "voter cannot be removed, and the remaining voters must have a reachable "
     "majority, so remove dead nodes first. "
     "If only that node has some transactions, the command names them and "
     "needs -yes. "
     "To join again, the node needs an empty -raft-path, and -join unless it "
     "uses -peers.",
     members_remove, -1},
    {"promote", "NODE", "make a replica a voter",
     "NODE is a node id or a host name. The node must be running. The command "
     "waits until it has caught up and votes in every shard. Its programs can "
     "then write without reconnecting.",
     members_promote, -1},
    {"demote", "NODE", "make a voter a replica",
     "NODE is a node id or a host name. The node keeps its databases and stops "
     "voting. The last voter cannot be demoted, and the remaining voters must "
     "have a reachable majority.",
     members_demote, -1},
    {"attach", "NAME=PATH", "keep one more database on this node",
     "The other nodes need it, too.", databases_attach, -1},
    {"detach", "NAME", "let a database go on this node",
     "Its file stays, as a plain SQLite file.", databases_detach, -1},
    {"drop", "NAME", "let a database go on all nodes",
     "Asks for its name to be typed; -yes goes on without. Each node puts its "
     "file aside as PATH.dropped-TIME.",
     databases_drop, -1},
    {"rename", "OLD NEW", "give a database another name, on all nodes",
     "Programs may use it meanwhile, and wait for about half a second. Files "
     "stay where they are; a flag that names the old one is followed, with a "
     "warning, and should be changed.",
     rename_command, -1},
    {"shards", "[N]", "how many shards there are; add some until there are N",
     "At most 1024. Databases are moved one by one while programs use them. "
     "Waits for the end; when it is interrupted the cluster goes on by itself.",
     shards_command, -1},
    {"import", "FILE [NAME]", "copy an existing database into the cluster",
     "Run it on the host of any node. NAME defaults to the name of FILE. With "
     "-db-dir the command creates the database, with the node's owner and the "
     "directory's group. It refuses to replace a database that has tables. "
     "FILE is not changed.",
     import_command, -1},
    {"backup", "DB FILE | -all DIR",
     "write a consistent copy of a live database",
     "The copy is verified. FILE must not exist; - is the standard output. "
     "With -all, every database of the node is written to DIR/NAME.",
     backup_command, -1},
    {"restore", "DB FILE", "replace a database's content, on all nodes",
     "Run it on the host of any node. Readers see the old content or the new, "
     "and writers wait. The old content is saved as PATH.before-marmot-TIME. "
     "On a terminal, the command asks first unless you pass -yes.",
     restore_command, -1},
    {"changes", "DB", "the rows that change, a line each",
     "Of a node that runs with -changes. Prints what there is after -after, "
     "of -tables alone, and with -follow also what is still to come.",
     follow_command, -1},
    {"post", "URL", "send lines from standard input to a web server",
     "At most 1000 in a request, which is repeated until it is answered with "
     "2xx. Then the txid of the last whole transaction is printed. With "
     "MARMOT_HOOK_KEY in its environment X-Marmot-Signature has the "
     "HMAC-SHA256 of the body.",
     post_command, -1},
    {"verify", "[DB]...", "let all nodes compare their copies",
     "Page by page, with the checksums of the log; prints what is damaged. "
     "Exit status 0 when all copies are whole.",
     verify_command, -1},
    {"doctor", "COMMAND [ARGUMENT]...",
     "will what this program writes be replicated?",
     "Finds the file that COMMAND finally executes, and checks how its SQLite "
     "can be replicated. The program is not run, but a Python interpreter is "
     "asked for its modules. "
     "Then checks that the node answers, and that the current user can write "
     "its databases, or those among the arguments. "
     "The exit status is 0 if writes will be replicated, and 1 if they will "
     "not or if that is unknown. Put flags before COMMAND.",
     doctor_command, -2},
    {"run", "[-singleton DB] -- PROGRAM [ARGUMENT]...",
     "start a program so that what it writes is replicated",
     "Any program of this host: LD_PRELOAD is set, and the system calls of "
     "those "
     "that this does not reach (pure Go, static, musl) are answered by a "
     "supervisor, which stays as long as they run. Needs no rights, and Linux "
     "5.19. The program cannot gain rights by set-user-id files, unless root "
     "starts it. With -singleton, run the same command on every host: one host "
     "starts the program, and the others wait as standbys.",
     run_command, -2},
    {"switchover", "DB [NODE]", "move a singleton program to another host",
     "Stops the active instance of marmot run -singleton DB, and waits until "
     "the standby on NODE, or any standby, has the role. If no standby accepts "
     "the role, the program keeps running.",
     switchover_command, -1},
    {"recover",
     "[-config FILE] [-raft-path DIR] [-from FILE [-db NAME]] [-yes]",
     "continue after the permanent loss of the majority",
     "Run it on the host of a stopped node. It finds the node through "
     "-raft-path, -config or /etc/marmot/marmot.conf, and asks for "
     "confirmation unless you pass -yes. "
     "With -node-id NODE it first checks that the directory belongs to that "
     "node.\n"
     "Without -from, the node becomes a cluster of one with a new cluster id. "
     "Commits that only the other nodes had are lost, and unacknowledged "
     "commits in this node's log take effect. "
     "The other nodes join again with an empty -raft-path, and with -join "
     "unless they use -peers.\n"
     "With -from, the SQLite database FILE replaces the content of NAME on all "
     "nodes. NAME is needed if the node has several databases. FILE may be the "
     "database's own file. "
     "It must have the same page size and at most 1 GiB. The command checks "
     "FILE and copies it, including its WAL, to the Raft directory. "
     "When the node runs and has a majority, it commits the content as one "
     "transaction and logs order_done, even after a crash. Each node saves its "
     "old content as PATH.before-marmot-TIME.",
     NULL, -1},
    {"secret", "", "a new secret for -secret-file, on the standard output",
     "All nodes need the same one.", NULL, 0},
    {"help", "[COMMAND]", "this, or all about one command",
     "With -json all of it, for programs.", help_command, -1},
    {"version", "", "the version of this program", "", version_command, 0},
    {NULL, NULL, NULL, NULL, NULL, 0},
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
