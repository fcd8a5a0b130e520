/* marmot help, marmot version: the reference (commands.h), for people and, with
 * -json, for programs. */
#include <stdio.h>
#include <string.h>

#include "base/version.h"
#include "cli/cli.h"
#include "cli/commands.h"
#include "cli/internal.h"
#include "pane/condition_reference.h"

#define WIDTH 79u
#define COLUMN 30u
#define NAMES_BYTES 512

/* The overview describes these commands, and only names the others. */
static const struct task {
    const char *title, *commands;
} tasks[] = {
    {"Set up", "dev init join connect"},
    {"Check", "status verify drill doctor"},
    {"Run applications", "exec run switchover"},
    {"Keep read-only copies", "follow-token follow"},
    {"Back up", "backup restore"},
    {"Maintain hosts", "token remove upgrade"},
};
static const struct task *const tasks_end =
    tasks + sizeof tasks / sizeof *tasks;

/* One word after the other, with line breaks that leave `indent` free. */
static void print_wrapped(const char *text, size_t indent, size_t at)
{
    bool first = true;

    while (*text != '\0') {
        size_t len = strcspn(text, " \n");
        if (!first && at + 1 + len > WIDTH) {
            printf("\n%*s", (int)indent, "");
            at = indent;
        } else if (!first) {
            putchar(' ');
            at++;
        }
        printf("%.*s", (int)len, text);
        at += len;
        first = false;
        text += len;
        if (*text == '\n') {
            printf("\n\n%*s", (int)indent, "");
            at = indent;
            first = true;
        }
        text += *text != '\0';
    }
    putchar('\n');
}

/* "  -bind HOST:PORT      where other nodes reach this one" */
static void print_entry(const char *before, const char *name, const char *value,
                        const char *text)
{
    int n =
        printf("  %s%s%s%s", before, name, *value != '\0' ? " " : "", value);

    if (n < 0 || (unsigned)n + 2 > COLUMN) {
        putchar('\n');
        n = 0;
    }
    printf("%*s", (int)COLUMN - n, "");
    print_wrapped(text, COLUMN, COLUMN);
}

/* `users` names the commands that the flag is for, or is NULL. */
static void print_flag(const struct flag *flag, const char *users,
                       bool at_length)
{
    char text[1024];
    int n = users != NULL
                ? snprintf(text, sizeof text, "[%s] %s", users, flag->brief)
                : snprintf(text, sizeof text, "%s", flag->brief);

    if (*flag->preset != '\0') {
        n += snprintf(text + n, sizeof text - (size_t)n, " (default %s)",
                      flag->preset);
    }
    if (at_length && *flag->more != '\0') {
        snprintf(text + n, sizeof text - (size_t)n, ". %s", flag->more);
    }
    print_entry("-", flag->name, flag->value, text);
}

static const char *users_of(const struct command_flag *f)
{
    return f->commands != NULL && f->commands[0] != '*' ? f->commands : NULL;
}

bool help_print_flag(const struct flag *node_flags, const char *word)
{
    const char *name = word + strspn(word, "-");
    bool found = false;

    if (command_find(word) != NULL || strcmp(name, "json") == 0 ||
        strcmp(name, "help") == 0 ||
        (name != word && strcmp(name, "all") == 0)) {
        return false;
    }
    for (const struct flag *f = node_flags; f->name != NULL; f++) {
        if (strcmp(f->name, name) == 0) {
            puts("Flag of a node:");
            print_flag(f, NULL, true);
            found = true;
        }
    }
    for (const struct command_flag *f = command_flags; f->text.name != NULL;
         f++) {
        if (strcmp(f->text.name, name) == 0) {
            puts("Flag of the commands:");
            print_flag(&f->text, users_of(f), true);
            found = true;
        }
    }
    return found;
}

static void print_task(const struct task *task)
{
    char names[NAMES_BYTES], *rest = names;

    snprintf(names, sizeof names, "%s", task->commands);
    printf("%s:\n", task->title);
    for (const char *name; (name = strsep(&rest, " ")) != NULL;) {
        printf("  %-13s%s\n", name, command_find(name)->brief);
    }
}

static void print_other_commands(void)
{
    char names[NAMES_BYTES] = "";

    for (const struct command *c = commands; c->name != NULL; c++) {
        bool skips = (c->traits & COMMAND_INTERNAL) != 0;
        size_t len = strlen(names);

        for (const struct task *t = tasks; t < tasks_end; t++) {
            skips = skips || command_is_among(t->commands, c->name);
        }
        if (!skips) {
            snprintf(names + len, sizeof names - len, "%s%s",
                     len > 0 ? ", " : "", c->name);
        }
    }
    fputs("Other commands:\n  ", stdout);
    print_wrapped(names, 2, 2);
}

void cli_help(void)
{
    puts(
        "usage: marmot COMMAND [FLAG]... [ARGUMENT]...\n"
        "Marmot replicates SQLite databases between hosts.\n");
    for (const struct task *t = tasks; t < tasks_end; t++) {
        print_task(t);
    }
    print_other_commands();
    puts(
        "\nmarmot help COMMAND   show an example and the flags of a command\n"
        "marmot help node      show how to run a node, and its flags\n"
        "marmot help -all      list every command and flag");
}

int cli_usage(void)
{
    cli_help();
    return 2;
}

static void print_node(const struct flag *node_flags)
{
    puts(
        "example: marmot -node-id 1 -db-path app.db -raft-path raft -exec "
        "\"sqlite3 app.db\"\n"
        "usage:   marmot FLAG...\n\n"
        "Without a command, marmot runs a node. It also reads its flags from "
        "variables:\n"
        "MARMOT_DB_DIR sets -db-dir. `marmot help FLAG` describes a flag in "
        "full.\n\n"
        "Flags of a node:\n");
    for (const struct flag *f = node_flags; f->name != NULL; f++) {
        print_flag(f, NULL, false);
    }
}

static void print_all(const struct flag *node_flags)
{
    char text[256];

    puts("Commands:\n");
    for (const struct command *c = commands; c->name != NULL; c++) {
        snprintf(text, sizeof text, "%s%s",
                 (c->traits & COMMAND_INTERNAL) != 0 ? "[internal] " : "",
                 c->brief);
        print_entry("", c->name, c->arguments, text);
    }
    puts(
        "\nGive a database by its name, or by a path that contains a slash.\n"
        "\nFlags of the commands, with one or two dashes, and a value after "
        "`=` or a space:\n");
    for (const struct command_flag *f = command_flags; f->text.name != NULL;
         f++) {
        print_flag(&f->text, users_of(f), false);
    }
    putchar('\n');
    print_node(node_flags);
}

void help_print_command(const struct command *c)
{
    printf("example: marmot %s%s%s\n", c->name, *c->example != '\0' ? " " : "",
           c->example);
    printf("usage:   marmot %s [FLAG]...%s%s\n\n", c->name,
           *c->arguments != '\0' ? " " : "", c->arguments);
    print_wrapped(c->brief, 0, 0);
    if (*c->more != '\0') {
        putchar('\n');
        print_wrapped(c->more, 0, 0);
    }
    puts("\nFlags:\n");
    for (const struct command_flag *f = command_flags; f->text.name != NULL;
         f++) {
        if (command_uses(c, f)) {
            print_flag(&f->text, NULL, true);
        }
    }
}

/* ---- for programs -------------------------------------------------------- */

static json_t *flag_json(const struct flag *flag)
{
    return json_pack("{s:s, s:s, s:s, s:s, s:s}", "name", flag->name, "value",
                     flag->value, "default", flag->preset, "brief", flag->brief,
                     "more", flag->more);
}

static json_t *node_flags_json(const struct flag *flag)
{
    json_t *all = json_array();

    for (; flag->name != NULL; flag++) {
        json_array_append_new(all, flag_json(flag));
    }
    return all;
}

static json_t *command_flags_json(void)
{
    json_t *all = json_array();

    for (const struct command_flag *f = command_flags; f->text.name != NULL;
         f++) {
        json_t *flag = flag_json(&f->text), *users = json_array();

        for (const struct command *c = commands; c->name != NULL; c++) {
            if (command_uses(c, f)) {
                json_array_append_new(users, json_string(c->name));
            }
        }
        json_object_set_new(flag, "commands", users);
        json_array_append_new(all, flag);
    }
    return all;
}

static json_t *commands_json(void)
{
    json_t *all = json_array();

    for (const struct command *c = commands; c->name != NULL; c++) {
        json_array_append_new(
            all, json_pack("{s:s, s:s, s:s, s:s, s:s, s:b, s:b}", "name",
                           c->name, "arguments", c->arguments, "brief",
                           c->brief, "more", c->more, "example", c->example,
                           "asks_node", (c->traits & COMMAND_ASKS_NODE) != 0,
                           "internal", (c->traits & COMMAND_INTERNAL) != 0));
    }
    return all;
}

int help_command(const struct call *c)
{
    const struct command *about;
    json_t *all;

    if (c->json) {
        all = json_pack("{s:o, s:o, s:o, s:o}", "flags",
                        node_flags_json(c->node->flags), "commands",
                        commands_json(), "command_flags", command_flags_json(),
                        "conditions", condition_reference());
        show_json(all);
        json_decref(all);
        return 0;
    }
    if (c->argc == 0 && c->all) {
        print_all(c->node->flags);
        return 0;
    }
    if (c->argc == 0) {
        cli_help();
        return 0;
    }
    if (c->argc == 1 && strcmp(c->argv[0], "node") == 0) {
        print_node(c->node->flags);
        return 0;
    }
    about = c->argc == 1 ? command_find(c->argv[0]) : NULL;
    if (about == NULL) {
        cli_fail("%s: no such command; see marmot -help", c->argv[0]);
        return 2;
    }
    help_print_command(about);
    return 0;
}

int version_command(const struct call *c)
{
    (void)c;
    printf("marmot %s\n", version_text);
    return 0;
}
