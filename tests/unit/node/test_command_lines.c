/* The tables of commands and flags, and the command lines of released manuals.
 * It runs in the root of the source tree. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <wordexp.h>

#include <cmocka.h>

#include "cli/cli.h"
#include "cli/commands.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/host/settings.h"
#include "cli/internal.h"
#include "hosting/mirror/options.h"
#include "node/options/options.h"
#include "node/options/table.h"

#define RELEASED "tests/unit/node/released_command_lines.txt"
#define LINE_BYTES 1024
#define WORDS_MAX 64

/* With -help the parser checks every value, but does not look at this host. */
static bool parse_node(FILE *out, int argc, char **argv, struct options *o)
{
    char why[1024];

    argv[argc++] = (char *)"-help";
    if (options_parse(o, argc, argv, why, sizeof why) != 0) {
        fputs(why, out);
        return false;
    }
    return true;
}

static void describe_text(FILE *out, const char *name, const char *text)
{
    if (text[0] != '\0') {
        fprintf(out, " -%s=<%s>", name, text);
    }
}

/* Prints the field that a row of the table names, unless it has its default. */
static void describe_field(FILE *out, const struct node_flag *f,
                           const struct options *o, const struct options *plain)
{
    const char *field = (const char *)o + f->offset;
    uint64_t number = 0;

    if (memcmp(field, (const char *)plain + f->offset, f->size) == 0) {
        return;
    }
    if (f->size > sizeof number) {
        fprintf(out, " -%s=<%s>", f->text.name, field);
    } else {
        memcpy(&number, field, f->size);
        fprintf(out, " -%s=%" PRIu64, f->text.name, number);
    }
}

/* These flags have functions of their own instead of a field in the table. */
static void describe_others(FILE *out, const struct options *o)
{
    for (unsigned i = 0; i < o->n_dbs; i++) {
        fprintf(out, " -db-path=<%s=%s>", o->dbs[i].name, o->dbs[i].path);
    }
    for (unsigned i = 0; i < o->n_members; i++) {
        fprintf(out, " -bootstrap=<%" PRIu64 "@%s%s>", o->members[i].id,
                o->members[i].address, o->members[i].replica ? "/replica" : "");
    }
    for (unsigned i = 0; i < o->publish.n; i++) {
        describe_text(out, "publish", o->publish.list[i]);
    }
    describe_text(out, "join", o->join);
    describe_text(out, "peers", o->peers);
    describe_text(out, "exec", o->exec);
    describe_text(out, "config", o->config);
    describe_text(out, "role",
                  o->witness   ? "witness"
                  : o->replica ? "replica"
                               : "");
    describe_text(out, "archive-lease",
                  !o->archive.lease_given     ? ""
                  : o->archive.requires_lease ? "required"
                                              : "optional");
}

static void describe_node(FILE *out, int argc, char **argv)
{
    static struct options options, plain;

    assert_true(parse_node(out, 1, (char *[3]){argv[0]}, &plain));
    if (parse_node(out, argc, argv, &options)) {
        fputs("node", out);
        for (const struct node_flag *f = node_flags; f->text.name != NULL;
             f++) {
            describe_field(out, f, &options, &plain);
        }
        describe_others(out, &options);
    }
    options_close(&options);
}

static void describe_command(FILE *out, int argc, char **argv)
{
    struct mirror_flags files = {0};
    struct call c = {.command = command_find(argv[0]), .files = &files};

    assert_non_null(c.command);
    fputs(cli_parse(&c, argc, argv) == 0 ? c.command->name : "refused", out);
    for (const struct call_flag *f = c.flags; f < c.flags + c.flag_count; f++) {
        fprintf(out, " -%s=<%s>", f->row->text.name, f->value);
    }
    for (int i = 0; i < c.argc; i++) {
        fprintf(out, " <%s>", c.argv[i]);
    }
    for (char **word = c.program; word != NULL && *word != NULL; word++) {
        fprintf(out, "%s <%s>", word == c.program ? " --" : "", *word);
    }
    call_close(&c);
}

static void describe(const char *line, char meaning[LINE_BYTES])
{
    char *argv[WORDS_MAX + 3] = {(char *)"marmot"};
    FILE *out = fmemopen(meaning, LINE_BYTES, "w");
    wordexp_t words;
    int argc;

    assert_int_equal(wordexp(line, &words, WRDE_NOCMD), 0);
    assert_in_range(words.we_wordc, 1, WORDS_MAX);
    argc = (int)words.we_wordc + 1;
    memcpy((void *)(argv + 1), (void *)words.we_wordv,
           words.we_wordc * sizeof *argv);
    cli_move_command_first(argc, argv);
    if (argv[1][0] == '-') {
        describe_node(out, argc, argv);
    } else {
        describe_command(out, argc - 1, argv + 1);
    }
    fclose(out);
    wordfree(&words);
}

static void assert_means(const char *line, const char *expected)
{
    char meaning[LINE_BYTES] = "";

    describe(line, meaning);
    if (strcmp(meaning, expected) != 0) {
        fail_msg("marmot %s\nmeans    %s\nexpected %s", line, meaning,
                 expected);
    }
}

static bool read_line(FILE *file, char line[LINE_BYTES])
{
    while (fgets(line, LINE_BYTES, file) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        if (line[0] != '#') {
            return true;
        }
    }
    return false;
}

static void the_lines_of_released_manuals_keep_their_meaning(void **state)
{
    char line[LINE_BYTES], expected[LINE_BYTES];
    FILE *file = fopen(RELEASED, "re");
    unsigned count = 0;

    (void)state;
    assert_non_null(file);
    assert_int_equal(chdir("/"), 0); /* -archive makes its path absolute. */
    for (; read_line(file, line); count++) {
        assert_true(read_line(file, expected));
        assert_means(line, expected + strspn(expected, " "));
    }
    fclose(file);
    assert_true(count >= 200);
}

static void every_example_parses(void **state)
{
    (void)state;
    for (const struct command *c = commands; c->name != NULL; c++) {
        char line[LINE_BYTES], meaning[LINE_BYTES] = "";
        size_t len = strlen(c->name);

        /* The shell takes a redirection. */
        snprintf(line, sizeof line, "%s %.*s", c->name,
                 (int)strcspn(c->example, ">"), c->example);
        describe(line, meaning);
        if (strncmp(meaning, c->name, len) != 0) {
            fail_msg("marmot %s\nmeans %s", line, meaning);
        }
    }
}

static void a_name_has_the_meaning_that_its_command_gives_it(void **state)
{
    (void)state;
    assert_means("run -singleton db p", "run -singleton=<db> <p>");
    assert_means("dev -singleton db", "dev -singleton=<> <db>");
    assert_means("verify -archive db", "verify -archive=<> <db>");
    assert_means("init -archive /a db", "init -archive=</a> <db>");
    assert_means("-archive /a -node-id 1", "node -node-id=1 -archive=</a>");
    assert_means("doctor p -json", "doctor <p> <-json>");
    assert_means("changes db -tables a, b", "changes -tables=<a,b> <db>");
}

static void a_flag_of_another_command_is_refused(void **state)
{
    (void)state;
    assert_means("list -singleton db", "refused");
    assert_means("version -yes", "refused");
    assert_means("drop -dry-run db", "refused");
    assert_means("uninstall -pane other", "refused");
    assert_means("recover -json", "refused");
}

static void former_unsafe_defaults_are_refused_with_a_remedy(void **state)
{
    char meaning[LINE_BYTES] = "";

    (void)state;
    describe("-file-changes inferred", meaning);
    assert_non_null(strstr(meaning, "marmot run -- mv"));
    describe("-db-dir /d -db-subdirs=false", meaning);
    assert_non_null(strstr(meaning, "-db-exclude '*/*'"));
}

static void every_row_names_commands_that_exist(void **state)
{
    (void)state;
    for (const struct command_flag *f = command_flags; f->text.name != NULL;
         f++) {
        char *names = strdup(f->commands != NULL ? f->commands : "*"),
             *rest = names;

        for (const char *name; (name = strsep(&rest, " ")) != NULL;) {
            assert_true(strcmp(name, "*") == 0 || command_find(name) != NULL);
        }
        free(names);
        for (const struct command *c = commands; c->name != NULL; c++) {
            assert_true(!command_uses(c, f) ||
                        command_flag_find(c, f->text.name) == f);
        }
    }
}

static void a_token_omits_the_settings_of_one_host(void **state)
{
    char *own = settings_compose(
        node_service_node(),
        "peers a\nlead never\nrole replica\nnode-id 4\nsaved-keep 7d\n",
        &(struct own_settings){"0.0.0.0:1", "a", NULL, true, false});
    char *shared = settings_shared(own, false, node_flag_is_of_host);

    (void)state;
    assert_string_equal(shared, "peers a\nsaved-keep 7d\n");
    free(shared);
    free(own);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_lines_of_released_manuals_keep_their_meaning),
        cmocka_unit_test(every_example_parses),
        cmocka_unit_test(a_name_has_the_meaning_that_its_command_gives_it),
        cmocka_unit_test(a_flag_of_another_command_is_refused),
        cmocka_unit_test(former_unsafe_defaults_are_refused_with_a_remedy),
        cmocka_unit_test(every_row_names_commands_that_exist),
        cmocka_unit_test(a_token_omits_the_settings_of_one_host),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
