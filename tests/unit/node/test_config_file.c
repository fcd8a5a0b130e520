/* -config FILE: flags one a line, as people and their editors save them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "node/options/options.h"

#define WORDS_MAX 16

struct file {
    char path[64];
    struct options o;
    char why[1024];
};

static int setup(void **state)
{
    struct file *f = calloc(1, sizeof *f);
    int fd;

    if (f == NULL) {
        return -1;
    }
    snprintf(f->path, sizeof f->path, "/tmp/marmot-config-XXXXXX");
    fd = mkstemp(f->path);
    *state = f;
    return fd < 0 ? -1 : close(fd);
}

static int teardown(void **state)
{
    struct file *f = *state;

    options_close(&f->o);
    clearenv();
    unlink(f->path);
    free(f);
    return 0;
}

static void save(struct file *f, const char *text, size_t len)
{
    FILE *out = fopen(f->path, "w");

    assert_non_null(out);
    assert_int_equal(fwrite(text, 1, len, out), len);
    assert_int_equal(fclose(out), 0);
}

/* marmot -config FILE and `words`, which are separated by spaces. */
static int start(struct file *f, const char *words)
{
    char *argv[WORDS_MAX + 1] = {(char *)"marmot", (char *)"-config", f->path};
    char *copy = strdup(words), *rest = copy, *word;
    int argc = 3, rv;

    assert_non_null(copy);
    while ((word = strsep(&rest, " ")) != NULL) {
        assert_true(argc < WORDS_MAX);
        if (*word != '\0') {
            argv[argc++] = word;
        }
    }
    options_close(&f->o);
    f->why[0] = '\0';
    rv = options_parse(&f->o, argc, argv, f->why, sizeof f->why);
    free(copy);
    return rv;
}

static void good(struct file *f, const char *text, const char *words)
{
    save(f, text, strlen(text));
    if (start(f, words) != 0) {
        fail_msg("\"%s\": %s", text, f->why);
    }
    assert_string_equal(f->why, "");
}

/* Refused, with "FILE" and `part`. */
static void bad(struct file *f, const char *text, const char *part)
{
    save(f, text, strlen(text));
    if (start(f, "") == 0) {
        fail_msg("accepted: %s", text);
    }
    if (strstr(f->why, f->path) == NULL || strstr(f->why, part) == NULL) {
        fail_msg("\"%s\": \"%s\" does not say \"%s\"", text, f->why, part);
    }
    assert_null(strchr(f->why, '\n'));
}

static void any_way_to_save_a_file_means_the_same(void **state)
{
    static const char *const ways[] = {
        "node-id 7\ndb-path shop=/srv/my data/shop.db\ndb-path /srv/main.db\n"
        "shards 4\nverbose\ninsecure false\n",
        "\xef\xbb\xbfnode-id 7\r\n\r\ndb-path shop=/srv/my data/shop.db\r\n"
        "db-path /srv/main.db\r\nshards 4\r\nverbose\r\n",
        "node-id 7\rdb-path shop=/srv/my data/shop.db\rdb-path /srv/main.db\r"
        "shards 4\rverbose",
        "  -node-id=7  \n--db-path = shop=/srv/my data/shop.db\t\n   \n"
        "db-path=/srv/main.db\nshards\t4\nverbose true",
        "# one\nnode-id 7 # ours\n  # two\ndb-path shop=/srv/my data/shop.db"
        "  # three\ndb-path /srv/main.db\nshards 4\nverbose # all\n\n\n",
    };
    struct file *f = *state;

    for (size_t i = 0; i < sizeof ways / sizeof ways[0]; i++) {
        good(f, ways[i], "");
        assert_int_equal(f->o.node_id, 7);
        assert_int_equal(f->o.n_dbs, 2);
        assert_string_equal(f->o.dbs[0].name, "shop");
        assert_string_equal(f->o.dbs[0].path, "/srv/my data/shop.db");
        assert_string_equal(f->o.dbs[1].path, "/srv/main.db");
        assert_int_equal(f->o.shards, 4);
        assert_true(f->o.verbose);
        assert_false(f->o.insecure);
    }
}

static void the_command_line_takes_the_place_of_lines(void **state)
{
    static const char text[] =
        "node-id 1\nshards 4\ndb-path a=/a.db\ndb-path b=/b.db\nverbose\n";
    struct file *f = *state;

    good(f, text, "-node-id 2 --db-path=/c.db -verbose=false");
    assert_int_equal(f->o.node_id, 2);
    assert_int_equal(f->o.shards, 4);
    assert_int_equal(f->o.n_dbs, 1);
    assert_string_equal(f->o.dbs[0].path, "/c.db");
    assert_false(f->o.verbose);
    /* a value that looks like a flag is none */
    good(f, text, "-raft-path -shards");
    assert_int_equal(f->o.shards, 4);
}

static void the_line_that_is_wrong_is_named(void **state)
{
    struct file *f = *state;

    bad(f, "node-id 1\n\nshard 4\n", ":3: shard: unknown flag");
    bad(f, "node-id 1\r\n\r\nshards\r\n", ":3: shards needs a value");
    bad(f, "node-id 1\rshards many\r", ":2: -shards many: must be a number");
    bad(f, "node-id 1\nshards 4\nshards 5\n", ":3: shards is given twice");
    bad(f, "node-id 1 shards 4\n", ":1: -node-id 1 shards 4: must be a number");
    bad(f, "node-id 1\ndb-path a=/a\ndb-path b*=/b\ndb-path c=/c\n",
        ":3: -db-path b*=/b: a name has");
    bad(f, "db-path /a\ndb-path /b\n",
        ":2: -db-path: two databases are called");
    bad(f, "node-id 1\ncleanup\n", ":2: cleanup: only on the command line");
    bad(f, "config /etc/other\n", ":1: config: only on the command line");
    bad(f, "db-path \"/srv/a.db\"\n", ":1: remove the quotes");
    bad(f, "db-path /a.db\xc2\xa0\n", ":1: holds a no-break space");
    bad(f, "node-id 1\x1b\n", ":1: holds a control character");
    bad(f, "node-id 1\n\xef\xbb\xbfshards 4\n", ":2: holds a byte-order mark");
}

static void what_stands_on_the_command_line_is_no_line_s_fault(void **state)
{
    struct file *f = *state;

    save(f, "node-id 1\nshards 4\n", 19);
    assert_int_equal(start(f, "-shards many"), -1);
    assert_string_equal(f->why,
                        "-shards many: must be a number from 1 to 1024");
    assert_int_equal(start(f, "-config /b"), -1);
    assert_string_equal(f->why, "-config is given twice; see marmot -help");
}

static void a_file_that_cannot_be_read_is_named(void **state)
{
    struct file *f = *state;
    char path[sizeof f->path];

    save(f, "n\0o\0d\0e\0", 8);
    assert_int_equal(start(f, ""), -1);
    assert_non_null(strstr(f->why, "UTF-8"));
    memcpy(path, f->path, sizeof path);
    snprintf(f->path, sizeof f->path, "/tmp");
    assert_int_equal(start(f, ""), -1);
    assert_string_equal(f->why, "-config /tmp: Is a directory");
    snprintf(f->path, sizeof f->path, "/tmp/marmot-nothing");
    assert_int_equal(start(f, ""), -1);
    assert_non_null(strstr(f->why, "No such file"));
    memcpy(f->path, path, sizeof path);
}

static void variables_in_values_are_expanded_once(void **state)
{
    struct file *f = *state;

    setenv("DATA", "/a #${B}", 1);
    setenv("EMPTY", "", 1);
    good(f, "node-id 1\ndb-dir ${DATA}/$x/$${DATA}${EMPTY} # ${NO}\n", "");
    assert_string_equal(f->o.db_dir, "/a #${B}/$x/${DATA}");
    bad(f, "node-id 1\ndb-dir ${NO}/x\n", ":2: the variable NO is not set");
    bad(f, "db-dir ${DATA\n", ":1: write ${NAME}");
    bad(f, "db-dir ${DATA:-/x}\n", ":1: write ${NAME}");
    bad(f, "insecure ${EMPTY}\n", ":1: insecure needs a value");
    good(f, "node-id 1\ndb-dir ${NO}\n", "-db-dir /b");
}

static void a_publisher_s_command_is_left_to_its_shell(void **state)
{
    struct file *f = *state;

    setenv("HOOK", "host", 1);
    good(f,
         "node-id 1\ndb-dir /d\nchanges /c\npublish exec:cat >${MARMOT_DB}\n"
         "publish debezium+exec:a '${HOOK}' ${B:-c}\npublish http://${HOOK}\n",
         "");
    assert_string_equal(f->o.publish.list[0], "exec:cat >${MARMOT_DB}");
    assert_string_equal(f->o.publish.list[1],
                        "debezium+exec:a '${HOOK}' ${B:-c}");
    assert_string_equal(f->o.publish.list[2], "http://host");
}

static void a_variable_ranks_between_the_flag_and_the_file(void **state)
{
    struct file *f = *state;

    setenv("MARMOT_NODE_ID", "2", 1);
    setenv("MARMOT_DB_PATH", "a=/a.db\nb=/b.db\n", 1);
    setenv("MARMOT_VERBOSE", "false", 1);
    setenv("MARMOT_SHARDS", "", 1);
    setenv("MARMOT_CLEANUP", "true", 1);
    good(f, "node-id 1\ndb-path /c.db\nverbose\nshards 4\n", "-node-id 3");
    assert_int_equal(f->o.node_id, 3);
    assert_int_equal(f->o.n_dbs, 2);
    assert_int_equal(f->o.shards, 4);
    assert_false(f->o.verbose || f->o.cleanup);
    setenv("MARMOT_SHARDS", "many", 1);
    assert_int_equal(start(f, ""), -1);
    assert_non_null(strstr(f->why, "MARMOT_SHARDS: -shards many: must be"));
}

static void a_line_that_would_be_misread_is_refused(void **state)
{
    static const char *const lines[][2] = {
        {"archive-keep 3M", "months or minutes"},
        {"archive-keep 6m", "months or minutes"},
        {"saved-keep 36 M", "months or minutes"},
        {"archive-every 1M", "must be a duration"},
        {"image-rate 100Mb/s", "must be a size"},
        {"db-exclude *.bak, *.old", "several values"},
        {"db-exclude tmp,cache", "several values"},
        {"db-exclude *.bak *.old", "several values"},
        {"db-exclude *.{bak,old}", "several values"},
        {"db-exclude “*.bak”", "remove the quotes"},
        {"db-exclude *.bak;", "remove the final"},
        {"changes-skip a.users.password, a.users.token", "several values"},
        {"db-path a.db, b.db", "several values"},
        {"db-path a.db b.db", "several values"},
        {"db-path /srv/a.db,b.db", "several values"},
        {"db-path /srv/a.db /srv/b.db", "several values"},
        {"db-path a=/srv/a.db, b=/srv/b.db", "several values"},
        {"db-path a=\"/srv/a.db\"", "remove the quotes"},
        {"db-path a= /srv/a.db", "remove the space"},
        {"db-path ‘/srv/a.db’", "remove the quotes"},
        {"db-path /srv/a.db;", "remove the final"},
        {"db-dir /srv/data ; the databases", "comment"},
        {"db-dir /srv/data // the databases", "comment"},
        {"db-dir ~/data", "not expanded"},
        {"raft-path $HOME/raft", "not expanded"},
        {"socket-dir /run/sockets;", "remove the final"},
        {"archive “s3://bucket/shop”", "remove the quotes"},
        {"archive s3://bucket/shop;", "remove the final"},
        {"archive s3://a/shop, s3://b/shop", "several values"},
        {"publish https://a/hook,https://b/hook", "several values"},
        {"join db1 db2", "must be HOST"},
        {"advertise db1;", "must be HOST"},
    };
    struct file *f = *state;
    char text[256];

    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
        snprintf(text, sizeof text, "node-id 1\n%s\n", lines[i][0]);
        bad(f, text, ":2: ");
        bad(f, text, lines[i][1]);
    }
}

static void flags_and_variables_are_checked_like_lines(void **state)
{
    static const char *const values[] = {"\"/data\"", "/data\r", "/data "};
    struct file *f = *state;

    good(f, "node-id 1\ndb-dir /data\n", "");
    assert_int_equal(start(f, "-db-exclude *.bak,*.old"), -1);
    for (size_t i = 0; i < sizeof values / sizeof *values; i++) {
        setenv("MARMOT_DB_DIR", values[i], 1);
        assert_int_equal(start(f, ""), -1);
        assert_non_null(strstr(f->why, "MARMOT_DB_DIR: -db-dir"));
    }
}

static void unusual_values_can_still_be_written(void **state)
{
    struct file *f = *state;

    good(f,
         "node-id 1\ndb-dir /srv/Smith, Inc\n"
         "db-path a=/srv/Bob’s shop, old/a.db\ndb-path b=/srv/b, old.db\n"
         "db-exclude *\\,v\ndb-exclude *[,]v\ndb-exclude ~$*\n"
         "db-exclude Copy of *\nchanges /c\npublish exec:a, b;\n"
         "publish nats://a,nats://b/s\narchive s3://bucket/my shop\n"
         "archive-keep 5min\nsaved-keep 30m\nverbose Yes\ninsecure off\n"
         "single-copy Warn\ngroup-commit false\n",
         "");
    assert_int_equal(f->o.archive.keep_ms, 300000);
    assert_int_equal(f->o.saved_keep_s, 1800);
    assert_false(f->o.group_commit);
    assert_true(f->o.verbose && !f->o.insecure && !f->o.refuse_single_copy);
}

/* marmot connect writes whatever path the application has. */
static void any_path_is_accepted_if_it_exists(void **state)
{
    struct file *f = *state;
    char directory[128], text[512];

    snprintf(directory, sizeof directory, "%s.a, b;", f->path);
    snprintf(text, sizeof text, "node-id 1\ndb-dir %s\ndb-path %s/new.db\n",
             directory, directory);
    bad(f, text, ":2: ");
    assert_int_equal(mkdir(directory, 0700), 0);
    good(f, text, "");
    assert_string_equal(f->o.db_dir, directory);
    assert_int_equal(rmdir(directory), 0);
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    static const struct CMUnitTest tests[] = {
        T(any_way_to_save_a_file_means_the_same),
        T(the_command_line_takes_the_place_of_lines),
        T(the_line_that_is_wrong_is_named),
        T(what_stands_on_the_command_line_is_no_line_s_fault),
        T(variables_in_values_are_expanded_once),
        T(a_publisher_s_command_is_left_to_its_shell),
        T(a_variable_ranks_between_the_flag_and_the_file),
        T(a_line_that_would_be_misread_is_refused),
        T(flags_and_variables_are_checked_like_lines),
        T(unusual_values_can_still_be_written),
        T(any_path_is_accepted_if_it_exists),
        T(a_file_that_cannot_be_read_is_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
