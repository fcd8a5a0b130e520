#include "cli/commands.h"

#include <string.h>

#include "hosting/mirror/options.h"

#define MIRROR(name) .mirror = (name), .repeatable = true

const struct command_flag command_flags[] = {
    {{"pane", "HOST:PORT",
      "$MARMOT_PANE, the configuration, then localhost:6010",
      "the control pane of the node to ask",
      "The key comes from $AUTH_KEY, or from the file that a node on this host "
      "has created. For the pane that the configuration names, it also comes "
      "from /etc/default/marmot."},
     .commands = "*"},
    {{"config", "FILE", "/etc/marmot/marmot.conf",
      "the configuration of the node",
      "Its bind-pane and tls-dir lines tell the command how to reach the "
      "node."},
     .commands = "* recover"},
    {{"name", "NAME", "the only node, or the node of the arguments",
      "the node to use, on a host with several",
      "The node that was set up without -name is called default."},
     .commands = "* recover token connect disconnect exec upgrade uninstall"},
    {{"name", "NAME", "",
      "give the node a name, and its own unit, files and ports",
      "Use one node for each application. The unit is marmot@NAME, and the "
      "files are in /etc/marmot-NAME and /var/lib/marmot-NAME."},
     .commands = "init"},
    {{"port", "N", "a free port from 21000 to 21999",
      "the first of the three ports of a named node",
      "They are for the other nodes, for monitoring, and for the control "
      "pane."},
     .commands = "init"},
    {{"ca", "FILE", "the system's CAs",
      "the CA certificate for -pane https://...", ""},
     .commands = "*"},
    {{"json", "", "", "print the result as JSON", ""},
     .commands = "status info list move shuffle remove promote demote attach "
                 "detach drop rename shards import backup restore history "
                 "changes verify doctor files switchover drill retire "
                 "follow-token help"},
    {{"timeout", "SECONDS", "30", "how long to wait for an answer", ""},
     .commands = "* post"},
    {{"yes", "", "", "do not ask for confirmation", ""},
     .commands = "upgrade remove drop restore drill recover"},
    {{"after", "TXID", "the oldest event", "start after this transaction", ""},
     .commands = "changes"},
    {{"watch", "", "", "show the status again every second, until Ctrl-C", ""},
     .commands = "status"},
    {{"follow", "", "", "wait for new events", ""}, .commands = "changes"},
    {{"tables", "NAME,...", "all", "show only these tables",
      "* matches any text."},
     .commands = "changes",
     .list = true},
    {{"all", "", "", "include every database; for status, also every detail",
      ""},
     .commands = "status import backup restore"},
    {{"all", "", "", "list every command and flag", ""}, .commands = "help"},
    {{"run", "", "", "run the program and report what it did",
      "The program runs as under marmot run, or confined as its service would "
      "be. Its writes are real."},
     .commands = "doctor"},
    {{"singleton", "DB", "", "run the program on one host at a time",
      "DB is the name of a database, or its path if it contains a slash. "
      "-timeout is how long the program may take to exit after SIGTERM."},
     .commands = "run"},
    {{"singleton", "", "", "run the program on one host at a time", ""},
     .commands = "dev connect"},
    {{"files", "[NAME=]DIR", "",
      "mirror a directory to the standbys; repeatable",
      "It needs -singleton. NAME defaults to the last part of DIR, and must be "
      "the same on all hosts. marmot dev mirrors a copy of DIR in {dir}, or a "
      "path that begins with {dir}."},
     .commands = "dev connect run",
     MIRROR(MIRROR_FLAG_FILES)},
    {{"files-exclude", "PATTERN", "",
      "do not mirror matching files; repeatable",
      "A shell pattern matches the name of a file or directory, or the "
      "relative path if it has a slash."},
     .commands = "dev connect run",
     MIRROR(MIRROR_FLAG_EXCLUDE)},
    {{"files-db", "PATH", "DB.files",
      "the replicated database for mirrored files", ""},
     .commands = "run",
     .mirror = MIRROR_FLAG_DB},
    {{"files-wait", "DURATION", "2s", "how long a commit waits for its files",
      "A commit takes effect once the mirrored files that were closed, renamed "
      "or deleted before it are on a majority, or after this time. The maximum "
      "is 5s, and 0 turns the wait off."},
     .commands = "dev connect run",
     .mirror = MIRROR_FLAG_WAIT},
    {{"forward", "[IP:]PORT:PORT", "", "serve a singleton on every host",
      "Every host listens on the first port, and forwards TCP connections to "
      "the active program, which listens on the second."},
     .commands = "connect run"},
    {{"check", "URL|PORT|PATH", "", "check that the application works",
      "An HTTP URL must answer with a status below 400, and a TCP port or a "
      "Unix socket must accept a connection. /health includes the result. A "
      "singleton that fails for 30 s is restarted, and then moved."},
     .commands = "connect run"},
    {{"grace", "DURATION", "10m", "how long a singleton may start or pause",
      "This limits a start, a unit that someone has stopped, and a check that "
      "answers 503. The singleton is then restarted or moved. Without this "
      "flag, marmot run counts 503 as a failure."},
     .commands = "connect run"},
    {{"accept-stale", "", "", "save this node's copy even if it may be old",
      "Use it on a node that has lost the majority. The backup can lack "
      "acknowledged commits."},
     .commands = "backup"},
    {{"online", "", "", "proceed while singletons keep running",
      "Use it only if no singleton depends on the present rows of that "
      "database."},
     .commands = "drop restore"},
    {{"at", "TIME", "the newest state",
      "the last archived state up to this time",
      "Write 2026-12-15T14:05:00Z, '2026-12-15 14:05' for the local time zone, "
      "or '10 minutes ago'."},
     .commands = "restore"},
    {{"txid", "N", "", "the last archived state up to this transaction", ""},
     .commands = "restore"},
    {{"history", "ID", "the database's own",
      "the history or cluster to restore from", ""},
     .commands = "restore"},
    {{"o", "FILE", "", "write a new file, without any node",
      "With -all, it names a directory."},
     .commands = "restore files"},
    {{"archive", "", "", "check the archive instead of the nodes' copies", ""},
     .commands = "verify"},
    {{"archive", "URL", "",
      "archive all commits to a directory or to s3://BUCKET/PREFIX", ""},
     .commands = "init"},
    {{"archive-keys", "FILE", "the environment, then the configuration",
      "a file that sets AWS_ACCESS_KEY_ID and the other S3 variables", ""},
     .commands = "init restore create-archive history verify"},
    {{"port", "N", "8001",
      "the first of the three ports for {port}; 0 is any free port", ""},
     .commands = "dev"},
    {{"test", "", "", "run PROGRAM once, and exit with its status",
      "It gets the files of host a, and survives the faults of every host."},
     .commands = "dev"},
    {{"send", "COMMAND", "", "give a command to a running marmot dev",
      "$MARMOT_DEV names the directory of that run. PROGRAM has this "
      "variable."},
     .commands = "dev"},
    {{"dashboard", "N", "6010", "the port of the dashboard; 0 is any free port",
      ""},
     .commands = "dev"},
    {{"user", "USER", "marmot, or marmot-NAME",
      "the user of the node, which should be the application's",
      "For a container, give the number of the user that owns its database."},
     .commands = "init"},
    {{"advertise", "HOST", "", "the address that other nodes connect to", ""},
     .commands = "init join"},
    {{"role", "voter|replica|witness",
      "voter if the cluster lacks one, else replica", "the role of this host",
      "A replica has all databases, and does not vote. With -role replica, it "
      "is read-only, and no commit waits for it. A witness votes, and has no "
      "database."},
     .commands = "join"},
    {{"write-through", "", "", "accept writes with -role replica",
      "Every commit then waits until this host shows it."},
     .commands = "join"},
    {{"down-for", "DURATION", "",
      "remove every replica that has been down for this long",
      "Give it instead of NODE, on a voter. It never removes a voter."},
     .commands = "remove"},
    {{"keep", "cluster|local", "",
      "the rows to keep if this host's differ from the cluster's",
      "The other rows are saved."},
     .commands = "connect"},
    {{"add", "", "", "keep the units, paths and flags that are not given", ""},
     .commands = "connect"},
    {{"compose", "DIR", "",
      "connect services of the Docker Compose project in this directory",
      "Each UNIT without a suffix is then a service of the project."},
     .commands = "connect"},
    {{"only-one", "UNIT", "", "run this unit on one host at a time; repeatable",
      "The other units run on all hosts."},
     .commands = "connect",
     .repeatable = true},
    {{"local", "PATH", "",
      "do not report unreplicated files at or below this path; repeatable",
      "Give the absolute path that the application sees."},
     .commands = "connect",
     .repeatable = true},
    {{"test-commit", "", "",
      "internal: make the test commit inside the service", ""},
     .commands = "connect"},
    {{"timeout", "SECONDS", "60",
      "how long to wait for the node and the cluster", ""},
     .commands = "init join connect disconnect upgrade uninstall"},
    {{"timeout", "SECONDS", "60",
      "how long the application may take to start on a standby", ""},
     .commands = "drill"},
    {{"dry-run", "", "", "only say what the command would do", ""},
     .commands = "init join connect disconnect upgrade uninstall"},
    {{"raft-path", "DIR", "", "the Raft directory of the stopped node", ""},
     .commands = "recover"},
    {{"node-id", "NODE", "", "check that the directory belongs to this node",
      ""},
     .commands = "recover"},
    {{"accept-incomplete", "", "",
      "continue although the node has yet to fetch a database", ""},
     .commands = "recover"},
    {{"from", "HOST:PORT,...", "the addresses in the token",
      "the members or relays to copy from", ""},
     .commands = "follow",
     .list = true},
    {{"from", "HOST:PORT,...", "each member's address of -bind-follow",
      "the addresses to put into the token", ""},
     .commands = "follow-token",
     .list = true},
    {{"o", "FILE", "the standard output", "save the token in a private file",
      "It replaces only a token file or an empty file, and only if the request "
      "succeeds."},
     .commands = "follow-token"},
    {{"dir", "", "", "copy all databases of the token into the directory PATH",
      "It must be empty or missing at the first start. A copy is deleted when "
      "its database leaves the token."},
     .commands = "follow"},
    {{"mode", "OCTAL", "as on a member", "the permissions of the copies",
      "Without it, a private database has a private copy."},
     .commands = "follow"},
    {{"bind-monitor", "HOST:PORT", "none", "serve /health and /metrics here",
      "It speaks plain HTTP, without a key."},
     .commands = "follow"},
    {{"bind-follow", "HOST:PORT", "none", "be a relay for other followers",
      "They must have the same token, and name this address with -from."},
     .commands = "follow"},
    {{"by-name", "", "",
      "let the token read every database that gets this name",
      "Without it, the token ends when its database is deleted or renamed."},
     .commands = "follow-token"},
    {{"list", "", "", "list the label, database and state of each token", ""},
     .commands = "follow-token"},
    {{"revoke", "LABEL", "", "delete a token, and disconnect its followers",
      ""},
     .commands = "follow-token"},
    {{"from", "FILE", "", "make FILE the content of a database on all nodes",
      ""},
     .commands = "recover"},
    {{"db", "NAME", "the only database", "the database that -from replaces",
      ""},
     .commands = "recover"},
    {{"help", "", "", "describe the command", ""}, .commands = NULL},
    {.text = {.name = NULL}},
};
_Static_assert(sizeof command_flags / sizeof *command_flags <=
                   COMMAND_FLAGS_MAX + 1,
               "flags_next() takes FLAGS_MAX flags");

bool command_is_among(const char *words, const char *word)
{
    while (*words != '\0') {
        size_t len = strcspn(words, " ");

        if (len == strlen(word) && strncmp(words, word, len) == 0) {
            return true;
        }
        words += len + (words[len] == ' ');
    }
    return false;
}

static bool has_own_flag(const struct command *c, const char *name)
{
    for (const struct command_flag *f = command_flags; f->text.name != NULL;
         f++) {
        if (strcmp(f->text.name, name) == 0 && f->commands != NULL &&
            command_is_among(f->commands, c->name)) {
            return true;
        }
    }
    return false;
}

bool command_uses(const struct command *c, const struct command_flag *f)
{
    return f->commands == NULL || command_is_among(f->commands, c->name) ||
           ((c->traits & COMMAND_ASKS_NODE) != 0 &&
            command_is_among(f->commands, "*") &&
            !has_own_flag(c, f->text.name));
}

const struct command_flag *command_flag_find(const struct command *c,
                                             const char *name)
{
    const struct command_flag *found = NULL;

    for (const struct command_flag *f = command_flags; f->text.name != NULL;
         f++) {
        if (strcmp(f->text.name, name) == 0 &&
            (found == NULL || command_uses(c, f))) {
            found = f;
        }
    }
    return found;
}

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
