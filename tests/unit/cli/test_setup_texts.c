/* The token, the configuration and the drop-in of the setup commands. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/hosting/host/node_service.h"
#include "cli/hosting/host/settings.h"
#include "cli/hosting/host/token.h"
#include "hosting/systemd/drop_in.h"
#include "hosting/systemd/system.h"
#include "hosting/systemd/variables.h"
#include "tests/unit/folder.h"

/* Takes `actual`. */
static void assert_text(char *actual, const char *expected)
{
    assert_non_null(actual);
    assert_string_equal(actual, expected);
    free(actual);
}

static char *make_token(void)
{
    return token_encode(&(struct token_content){(char *)"peers a, b\n",
                                                (char *)"s3cret\n",
                                                (char *)"shop", NULL, NULL});
}

static void a_token_survives_wrapping_and_surrounding_text(void **state)
{
    char *token = make_token();
    char *pasted =
        system_format("Keep it secret.\n %.40s\r\n%s\n$ ", token, token + 40);
    struct token_content t;

    (void)state;
    assert_null(token_decode(pasted, &t));
    assert_string_equal(t.settings, "peers a, b\n");
    assert_string_equal(t.secret, "s3cret\n");
    assert_string_equal(t.user, "shop");
    assert_null(t.archive_keys);
    token_content_close(&t);
    free(pasted);
    free(token);
}

static void every_changed_or_missing_character_is_noticed(void **state)
{
    char *token = make_token();
    struct token_content t;

    (void)state;
    for (char *at = token; *at != '\0'; at++) {
        char own = *at;

        *at = own == 'A' ? 'B' : 'A';
        assert_non_null(token_decode(token, &t));
        *at = '\0';
        assert_non_null(token_decode(token, &t));
        *at = own;
    }
    assert_non_null(strstr(token_decode("marmot-token-3.e30=.0", &t), "newer"));
    free(token);
}

/* tests/unit/node/test_command_lines.c checks the node's own rows. */
static bool is_host_flag(const char *name)
{
    return strcmp(name, "peers") != 0 && strcmp(name, "db-subdirs") != 0 &&
           strcmp(name, "saved-keep") != 0;
}

static void a_token_passes_on_only_the_shared_settings(void **state)
{
    char *own = settings_compose(
        node_service_node(), "peers a, b\ndb-subdirs\n",
        &(struct own_settings){"0.0.0.0:1", "a", "replica", true, false});
    char *edited = system_format(
        "%sdb-path x=/x\n-saved-keep=7d # a note\r\n#role replica\nnode-id 4",
        own);

    (void)state;
    assert_true(settings_are_ours(edited));
    assert_false(settings_are_ours("peers a, b\n"));
    assert_text(settings_shared(edited, false, is_host_flag),
                "peers a, b\ndb-subdirs\nsaved-keep 7d\n");
    free(edited);
    free(own);
}

/* The token of a cluster that version 1.2.0 has set up has this line. */
static void a_read_only_replica_makes_no_commit_wait(void **state)
{
    for (int is_read_only = 0; is_read_only < 2; is_read_only++) {
        char *own = settings_compose(
            node_service_node(), "peers a\nread-your-writes serving\n",
            &(struct own_settings){.bind = "0.0.0.0:1",
                                   .role = "replica",
                                   .is_read_only = is_read_only});

        assert_int_equal(strstr(own, "read-your-writes") == NULL, is_read_only);
        assert_int_equal(strstr(own, "write-through") == NULL, is_read_only);
        free(own);
    }
    (void)state;
}

static void a_change_keeps_all_other_lines(void **state)
{
    static const char text[] =
        "# db-path b=/0\ndb-path a=/1\ndb-path b=/2\nx  1";

    (void)state;
    assert_text(settings_get(text, "db-path", "b="), "b=/2");
    assert_null(settings_get(text, "db-path", "c="));
    assert_text(settings_set(text, "db-path", "a=", NULL),
                "# db-path b=/0\ndb-path b=/2\nx  1");
    assert_text(settings_set(text, "db-path", "b=", "b=/3"),
                "# db-path b=/0\ndb-path a=/1\ndb-path b=/3\nx  1");
    assert_text(settings_set("x 1", "db-path", "c=", "c=/4"),
                "x 1\ndb-path c=/4\n");
}

static void a_later_file_can_reset_a_command(void **state)
{
    char *first = drop_in_collect(
        "",
        "[Unit]\nExecStart=no\n[Service]\nExecStartPre=/a\nExecStart=/old\n"
        "[Install]\nExecStart=no\n");
    char *both = drop_in_collect(
        first,
        "[Service]\nExecStart=\n ExecStart = /new \\\n# no\n  'a b'\r\n"
        ";ExecStartPre=\nExecStartPre=-/b");

    (void)state;
    assert_text(drop_in_values(both, "ExecStart"), "/new  'a b'\n");
    assert_text(drop_in_values(both, "ExecStartPre"), "/a\n-/b\n");
    free(both);
    free(first);
}

static void assert_has(const char *text, const char *part, bool expected)
{
    if ((strstr(text, part) != NULL) != expected) {
        fail_msg("%s %s in:\n%s", part, expected ? "is not" : "is", text);
    }
}

static void a_wrapped_service_keeps_its_other_settings(void **state)
{
    char *text = drop_in_text(&(struct drop_in){
        .lines = "ExecStartPre=-+/migrate\nExecStart=/app $X\n"
                 "SystemCallFilter=@system-service\nWatchdogSec=8\n",
        .identifier = "app",
        .library = "/l.so",
        .program = "/m"});

    (void)state;
    assert_has(text, "ExecStartPre=\nExecStartPre=-+/m run -- /migrate\n",
               true);
    assert_has(text, "ExecStart=\nExecStart=/m run -- /app $X\n", true);
    assert_has(text, "SystemCallFilter=seccomp", true);
    assert_has(text, "RestrictAddressFamilies", false);
    assert_has(text, "ExecStartPost", false);
    assert_has(text, "Watchdog", false);
    assert_has(text, "SyslogIdentifier=app\n", true);
    free(text);
    assert_null(
        drop_in_text(&(struct drop_in){.lines = "ExecStart=@/app name\n",
                                       .library = "/l.so",
                                       .program = "/m"}));
}

static bool is_hidden(const char *program, const char *edit)
{
    static const char lines[] = "User=a\nExecStart=/app\n";
    char *text = drop_in_text(&(struct drop_in){
        .lines = lines, .library = "/l.so", .program = program});
    char *edited = system_format("%s%s", lines, edit);
    bool outdated = drop_in_is_outdated(text, edited);

    free(edited);
    free(text);
    return outdated;
}

static void only_an_edit_that_the_drop_in_hides_outdates_it(void **state)
{
    (void)state;
    assert_false(is_hidden("/m", "Restart=always\nEnvironment=A=1\n"));
    assert_false(is_hidden(NULL, "ExecStart=\nExecStart=/app -v\n"));
    assert_true(is_hidden("/m", "ExecStart=\nExecStart=/app -v\n"));
    assert_true(is_hidden("/m", "ExecStartPre=/migrate\n"));
    assert_true(is_hidden(NULL, "Environment=LD_PRELOAD=/j.so\n"));
    assert_true(is_hidden(NULL, "Environment=MARMOT_REQUIRE=0\n"));
    assert_true(is_hidden(NULL, "RestrictAddressFamilies=AF_INET\n"));
    assert_true(is_hidden(NULL, "User=b\n"));
}

static void a_quoted_word_has_no_specifier_or_variable(void **state)
{
    (void)state;
    assert_text(drop_in_quote("/a b/5%/$\"\\", false),
                "\"/a b/5%%/$\\\"\\\\\"");
    assert_text(drop_in_quote("$a", true), "\"$$a\"");
}

static void an_environment_is_read_as_systemd_does(void **state)
{
    char words[] = "A=1 \"B=x \\\"y\\\" \\$z\\n\" C=";
    char file[] =
        "# A=0\n;A=0\n A = 1 2 \r\nno value\nB=\"x\n\\\"y\\n\"\nC='\\$' \n"
        "export D=1\nE=a\\\nb\\ \nF=it's #1\nG=";
    struct strings all = {0};

    (void)state;
    variables_parse_words(&all, words);
    assert_string_equal(strings_join(&all, "|"), "A=1|B=x \"y\" $z\n|C=");
    variables_parse_file(&all, file);
    assert_string_equal(strings_join(&all, "|"),
                        "A=1 2|B=x\n\"y\\n|C=\\$|E=ab |F=it's #1|G=");
}

static void a_file_name_cannot_add_a_line_to_a_unit(void **state)
{
    (void)state;
    assert_string_equal(kept(drop_in_quote("/a\nUser=b\r", true)),
                        "\"/a\\x0aUser=b\\x0d\"");
}

static void the_service_keeps_its_own_variables(void **state)
{
    char *text = drop_in_text(&(struct drop_in){
        .lines = "Environment=\"LD_PRELOAD=/j.so:libmarmot-preload.so\" A=1\n"
                 "Environment=MARMOT_REQUIRE=0\nExecStart=/app\n"
                 "RestrictAddressFamilies=AF_INET\n",
        .library = "/l.so"});

    (void)state;
    assert_has(text, "Environment=LD_PRELOAD=/l.so:/j.so\n", true);
    assert_has(text, "MARMOT_REQUIRE", false);
    assert_has(text, "MARMOT_BEGIN", false);
    assert_has(text, "RestrictAddressFamilies=AF_UNIX", true);
    assert_has(text, "ExecStart", false);
    free(text);
}

static void quoted_libraries_may_be_separated_by_spaces(void **state)
{
    static const char *const lines[] = {
        "Environment=\"LD_PRELOAD=/a.so  /b.so\" A=1\n",
        "Environment=LD_PRELOAD='/a.so /b.so' A=1\n",
        "Environment=LD_PRELOAD=/a.so:/b.so A=1\n"};

    (void)state;
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
        char *text = drop_in_text(
            &(struct drop_in){.lines = lines[i], .library = "/l.so"});

        assert_has(text, "Environment=LD_PRELOAD=/l.so:/a.so:/b.so\n", true);
        free(text);
    }
}

static void a_secret_that_everyone_can_read_is_written_again(void **state)
{
    const struct account self = {.uid = geteuid(), .gid = getegid()};
    char folder[FOLDER_MAX], *path;
    struct stat st;

    (void)state;
    make_folder(folder);
    path = system_format("%s/secret", folder);
    assert_true(system_write_private(path, "s3cret\n", &self));
    assert_int_equal(chmod(path, 0644), 0);
    assert_true(system_write_private(path, "s3cret\n", &self));
    assert_int_equal(stat(path, &st), 0);
    assert_int_equal(st.st_mode & 0777, 0400);
    free(path);
    drop_folder(folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_token_survives_wrapping_and_surrounding_text),
        cmocka_unit_test(every_changed_or_missing_character_is_noticed),
        cmocka_unit_test(a_token_passes_on_only_the_shared_settings),
        cmocka_unit_test(a_read_only_replica_makes_no_commit_wait),
        cmocka_unit_test(a_change_keeps_all_other_lines),
        cmocka_unit_test(a_later_file_can_reset_a_command),
        cmocka_unit_test(a_wrapped_service_keeps_its_other_settings),
        cmocka_unit_test(only_an_edit_that_the_drop_in_hides_outdates_it),
        cmocka_unit_test(a_quoted_word_has_no_specifier_or_variable),
        cmocka_unit_test(an_environment_is_read_as_systemd_does),
        cmocka_unit_test(a_file_name_cannot_add_a_line_to_a_unit),
        cmocka_unit_test(the_service_keeps_its_own_variables),
        cmocka_unit_test(quoted_libraries_may_be_separated_by_spaces),
        cmocka_unit_test(a_secret_that_everyone_can_read_is_written_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
