#include "cli/cli.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/flags.h"
#include "base/out_of_memory.h"
#include "base/typos.h"
#include "cli/commands.h"
#include "cli/database_argument.h"
#include "cli/internal.h"
#include "cli/node_choice.h"
#include "cli/singleton_pause.h"
#include "cli/status_nodes.h"
#include "cli/status_watch.h"
#include "cli/target.h"
#include "hosting/mirror/options.h"

#define TIMEOUT_MAX_S 86400u

/* The texts that a call borrows. */
struct storage {
    json_t *status; /* It has the names that replace paths in the arguments. */
    struct target target;
    struct mirror_flags files;
};

/* Other flags have a strict syntax, or fail if their file is missing. */
static const char *typo_in_flag(const char *name, const char *value)
{
    return command_is_among("files local", name)
               ? typo_in(value, VALUE_NAMED_PATH)
           : strcmp(name, "files-exclude") == 0 ? typo_in(value, VALUE_PATTERN)
           : strcmp(name, "archive") == 0       ? typo_in(value, VALUE_URL)
                                                : NULL;
}

/* Takes the flag that flags_next() has just found. */
static int take_flag(struct call *c, const struct command_flag *row, int argc,
                     char **argv)
{
    const char *advice;
    char *value;

    if (!command_uses(c->command, row)) {
        cli_fail("-%s is not a flag of this command; see marmot help %s",
                 row->text.name, c->command->name);
        return 2;
    }
    if (strcmp(row->text.name, "help") == 0) {
        help_print_command(c->command);
        return -1;
    }
    value = row->list ? flags_list(argc, argv)
                      : strdup(optarg != NULL ? optarg : "");
    if (value == NULL) {
        return cli_fail("out of memory");
    }
    c->flags[c->flag_count++] = (struct call_flag){row, value};
    advice = typo_in_flag(row->text.name, value);
    if (advice != NULL) {
        cli_fail("-%s %s: %s", row->text.name, value, advice);
        return 2;
    }
    if (row->mirror != NULL) {
        mirror_flags_add(c->files, row->mirror, value);
    }
    return 0;
}

static int read_flags(struct call *c, int argc, char **argv)
{
    const struct command_flag *rows[COMMAND_FLAGS_MAX];
    struct flag texts[COMMAND_FLAGS_MAX + 1] = {0};
    struct option known[COMMAND_FLAGS_MAX + 2];
    int repeatable[COMMAND_FLAGS_MAX + 1] = {0}, *next = repeatable;
    struct flags flags = {
        known, repeatable,
        .in_order = (c->command->traits & COMMAND_IN_ORDER) != 0};
    int count = 0, flag, rv = 0;
    char why[512];

    for (const struct command_flag *f = command_flags; f->text.name != NULL;
         f++) {
        if (command_flag_find(c->command, f->text.name) == f) {
            if (f->repeatable) {
                *next++ = FLAG_FIRST + count;
            }
            texts[count] = f->text;
            rows[count++] = f;
        }
    }
    flags_known(texts, no_argument, known);
    while (rv == 0 &&
           (flag = flags_next(&flags, argc, argv, why, sizeof why)) != -1) {
        if (flag == FLAG_WRONG) {
            cli_fail("%s", why);
            return 2;
        }
        rv = take_flag(c, rows[flag - FLAG_FIRST], argc, argv);
    }
    return rv;
}

static int read_timeout(struct call *c)
{
    const char *text = call_value(c, "timeout");
    uint64_t seconds;

    if (text == NULL) {
        text = command_flag_find(c->command, "timeout")->text.preset;
    }
    if (!flags_duration(text, 1000, 1, TIMEOUT_MAX_S, &seconds)) {
        cli_fail("-timeout %s: must be a duration from 1s to 1d", text);
        return 2;
    }
    c->timeout_s = (unsigned)seconds;
    return 0;
}

int cli_parse(struct call *c, int argc, char **argv)
{
    const struct command *command = c->command;
    int rv;

    for (int i = 1; i < argc && (command->traits & COMMAND_STARTS_PROGRAM) != 0;
         i++) {
        if (strcmp(argv[i], "--") == 0) {
            c->program = i + 1 < argc ? argv + i + 1 : NULL;
            argc = i;
        }
    }
    c->flags = must_alloc((size_t)argc * sizeof *c->flags);
    rv = read_flags(c, argc, argv);
    if (rv != 0) {
        return rv;
    }
    c->argc = argc - optind;
    c->argv = argv + optind;
    if (c->argc < command->least || c->argc > command->most) {
        cli_fail("usage: marmot %s [FLAG]...%s%s; see marmot help %s",
                 command->name, *command->arguments != '\0' ? " " : "",
                 command->arguments, command->name);
        return 2;
    }
    c->json = call_has(c, "json");
    c->all = call_has(c, "all");
    return read_timeout(c);
}

/* The default node of a host without others may have no readable file. */
static int prepare_requests(struct call *c, struct storage *s)
{
    struct host_node node;
    bool chosen;
    int rv = node_choice_for_request(c, &node, &chosen);

    if (rv == 0) {
        bool needs_file = chosen && (node.is_named || call_has(c, "name") ||
                                     host_node_count() > 1);

        rv = target_set(c, &s->target,
                        needs_file ? node.config : call_value(c, "config"));
    }
    if (rv == 0) {
        waiting_for_start(c);
        rv = database_arguments_resolve(c, &s->status);
    }
    return rv;
}

static int run(struct call *c, struct storage *s)
{
    int (*command)(const struct call *c) = c->command->run;
    int status = 0;

    if (status_nodes_apply(c)) {
        command = status_nodes_show;
    } else if ((c->command->traits & COMMAND_ASKS_NODE) != 0) {
        status = prepare_requests(c, s);
    }
    if (status != 0) {
        return status;
    }
    return call_has(c, "watch") ? status_watch(c, command) : command(c);
}

/* A pipe is exempt, because a reader such as `head` may close it early. */
static bool output_is_lost(void)
{
    return (fflush(stdout) != 0 || ferror(stdout)) &&
           lseek(STDOUT_FILENO, 0, SEEK_CUR) >= 0;
}

int cli_main(int argc, char **argv, const struct cli_node *node)
{
    const struct command *command = command_find(argv[1]);
    struct storage storage = {0};
    struct call c = {.command = command,
                     .node = node,
                     .config = &storage.target.config,
                     .files = &storage.files};
    int status;

    if (command == NULL) {
        cli_fail("%s: no such command; see marmot -help", argv[1]);
        return 2;
    }
    if (command->run == help_command && argc == 3 &&
        help_print_flag(node->flags, argv[2])) {
        return 0;
    }
    status = cli_parse(&c, argc - 1, argv + 1);
    status = status == 0 ? run(&c, &storage) : status < 0 ? 0 : status;
    singleton_resume();
    if (status == 0 && output_is_lost()) {
        cli_fail("cannot write to the standard output. Check its disk space");
        status = (command->traits & COMMAND_REPORTS) != 0;
    }
    json_decref(storage.status);
    call_close(&c);
    return status;
}

/* These flags may precede the command. */
#define LEADING_FLAGS                                                          \
    "pane config name ca json timeout yes after follow tables all run "        \
    "singleton files files-exclude files-db forward online at txid history o " \
    "archive archive-keys watch help"

/* Returns the number of words that a flag before a command takes up, or 0 if
 * `word` is no such flag. */
static int flag_words(const char *word)
{
    const char *name = word + strspn(word, "-");
    size_t len = strcspn(name, "=");

    for (const struct command_flag *f = command_flags; f->text.name != NULL;
         f++) {
        if (name != word && command_is_among(LEADING_FLAGS, f->text.name) &&
            strlen(f->text.name) == len &&
            strncmp(f->text.name, name, len) == 0) {
            return f->text.value[0] != '\0' && name[len] == '\0' ? 2 : 1;
        }
    }
    return 0;
}

void cli_move_command_first(int argc, char **argv)
{
    int at = 1, words;

    while (at < argc && (words = flag_words(argv[at])) > 0) {
        at += words;
    }
    /* A node's -archive is followed by a URL or a directory. */
    if (at < argc && argv[at][0] != '-' && strchr(argv[at], '/') == NULL) {
        char *command = argv[at];
        memmove(&argv[2], &argv[1], (size_t)(at - 1) * sizeof *argv);
        argv[1] = command;
    }
}
