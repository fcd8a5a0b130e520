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
    {"move", "SHARD NODE", "hand the leadership of a group to a node",
     "Lasts until that node dies or the next shuffle.", lead_move, -1},
    {"shuffle", "", "spread leaders evenly",
     "They go to the voters that are there.", lead_shuffle, 0},
    {"remove", "NODE", "take a node out of the cluster",
     "The node may be dead. Waits until it is out; ask another node than the "
     "one that leaves. Refused for the last voter, and when the rest would "
     "have no majority in reach: remove lost nodes before living ones. What "
     "was begun goes on by itself. To come back a node needs an empty "
     "-raft-path and -join. If only that node has some transactions, the "
     "command names them and needs -yes.",
     members_remove, -1},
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
     "Under LD_PRELOAD, that is: which file is run in the end, whether "
     "libraries can be loaded into it, and whether SQLite is among them or "
     "compiled in. The program itself is not run; a Python is asked for its "
     "modules. Then whether the node answers, keeps databases on this host, "
     "and lets this user write to them. Exit status 0 it will be, 1 it will "
     "not, or that cannot be told. Flags stand before COMMAND.",
     doctor_command, -2},
    {"run", "-- PROGRAM [ARGUMENT]...",
     "start a program so that what it writes is replicated",
     "Any program of this host: LD_PRELOAD is set, and the system calls of "
     "those "
     "that this does not reach (pure Go, static, musl) are answered by a "
     "supervisor, which stays as long as they run. Needs no rights, and Linux "
     "5.19. The program cannot gain rights by set-user-id files, unless root "
     "starts it.",
     run_command, -2},
    {"recover", "-raft-path DIR -node-id N [-from FILE [-db NAME]] [-yes]",
     "after the majority was lost for ever, or with a file that is the truth",
     "Node N must not run. Without -from it becomes a cluster of its own, with "
     "another id. Its log is kept as it is: what others acknowledged and N has "
     "not is lost; what N has and nobody acknowledged, counts. The others come "
     "back with an empty -raft-path and -join. Asks for the number of the node "
     "to be typed; -yes goes on without.\n"
     "With -from: FILE, an SQLite database, is to be the content of NAME "
     "(needed when the node has several) on all nodes, for instance after "
     "files were copied by "
     "hand onto stopped nodes. FILE is checked and copied beside the store, "
     "with what is in its WAL; it may be the database's own file. Once N runs "
     "and there is a majority, the content becomes one change after all others "
     "(at most 1 GiB, with the page size that the database has), and the log "
     "of N says order_done. What each node had before stays as "
     "PATH.before-marmot-TIME. A crash leaves it pending or done.",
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
