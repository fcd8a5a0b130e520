/* The command line: every flag, its default, and what is said of bad ones. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "node/options/options.h"

#define ARGS_MAX 200

struct line {
    struct options o;
    char why[1024];
    int rv;
};

static int setup(void **state)
{
    *state = calloc(1, sizeof(struct line));
    return *state == NULL ? -1 : 0;
}

static int teardown(void **state)
{
    struct line *l = *state;

    options_close(&l->o);
    free(l);
    return 0;
}

/* Parse words that are separated by spaces. Adds a database if they need one.
 */
static int parse(struct line *l, const char *words)
{
    char *argv[ARGS_MAX + 3] = {(char *)"marmot"};
    char *copy = strdup(words), *rest = copy, *word;
    int argc = 1;

    assert_non_null(copy);
    if (strstr(words, "-db-path") == NULL && strstr(words, "-db-dir") == NULL &&
        strstr(words, "witness") == NULL) {
        argv[argc++] = (char *)"-db-path=/srv/app.db";
    }
    while ((word = strsep(&rest, " ")) != NULL) {
        assert_true(argc <= ARGS_MAX + 1);
        argv[argc++] = word;
    }
    options_close(&l->o);
    l->why[0] = '\0';
    l->rv = options_parse(&l->o, argc, argv, l->why, sizeof l->why);
    free(copy);
    return l->rv;
}

static void good(struct line *l, const char *words)
{
    if (parse(l, words) != 0) {
        fail_msg("%s: %s", words, l->why);
    }
    assert_string_equal(l->why, "");
}

/* Refused, in one line that holds `part`. */
static void bad(struct line *l, const char *words, const char *part)
{
    if (parse(l, words) == 0) {
        fail_msg("accepted: %s", words);
    }
    assert_int_equal(l->rv, -1);
    if (strstr(l->why, part) == NULL) {
        fail_msg("%s: \"%s\" does not say \"%s\"", words, l->why, part);
    }
    assert_null(strchr(l->why, '\n'));
}

/* A flag with a value of `len` letters. */
static char *with_long(const char *before, size_t len, const char *after)
{
    size_t room = strlen(before) + len + strlen(after) + 1;
    char *out = malloc(room);

    assert_non_null(out);
    snprintf(out, room, "%s%*s%s", before, (int)len, "", after);
    for (char *at = out + strlen(before); *at == ' ' && len > 0; at++, len--) {
        *at = 'x';
    }
    return out;
}

/* ---- what is given ------------------------------------------------------- */

static void without_flags_everything_has_the_documented_default(void **state)
{
    struct line *l = *state;

    good(l, "-node-id 7");
    assert_int_equal(l->o.node_id, 7);
    assert_int_equal(l->o.n_dbs, 1);
    assert_string_equal(l->o.dbs[0].path, "/srv/app.db");
    assert_string_equal(l->o.dbs[0].name, "main");
    assert_true(l->o.refuse_single_copy);
    assert_int_equal(l->o.read_your_writes, READ_YOUR_WRITES_BY_ROLE);
    assert_string_equal(l->o.bind, "127.0.0.1:8610");
    assert_string_equal(l->o.advertise, "127.0.0.1:8610");
    assert_int_equal(l->o.shards, 16);
    assert_string_equal(l->o.raft_path, "/srv/app.db-raft");
    assert_int_equal(l->o.max_log_bytes, 16 << 20);
    assert_int_equal(l->o.max_log_entries, 16384);
    assert_int_equal(l->o.image_rate, 0);
    assert_int_equal(l->o.scrub_hours, 24);
    assert_int_equal(l->o.idle_seconds, 20);
    assert_string_equal(l->o.pane, "localhost:6010");
    assert_false(l->o.replica || l->o.verbose || l->o.cleanup ||
                 l->o.insecure || l->o.accept_cluster_copy || l->o.help ||
                 l->o.pane_given || l->o.replicate_given);
    assert_int_equal(l->o.n_members, 1);
    assert_int_equal(l->o.members[0].id, 7);
    assert_string_equal(l->o.members[0].address, "127.0.0.1:8610");
    assert_false(l->o.members[0].replica);
}

static void every_flag_is_taken(void **state)
{
    struct line *l = *state;

    good(l,
         "-node-id 3 -db-path /a.db -db-path two=/b.db -bind 10.0.0.3:99 "
         "-insecure -advertise host-3:100 "
         "-bootstrap 1@host-1:8610,2@host-2:8610/replica -role voter "
         "-shards 4 -raft-path /raft -max-log-bytes 2097152 "
         "-image-rate 1000000 -scrub-hours 6 -idle-seconds 60 "
         "-accept-cluster-copy -bind-pane 0.0.0.0:6001 -replicate t1,t2 "
         "-verbose");
    assert_int_equal(l->o.node_id, 3);
    assert_int_equal(l->o.n_dbs, 2);
    assert_string_equal(l->o.dbs[0].name, "main");
    assert_string_equal(l->o.dbs[0].path, "/a.db");
    assert_string_equal(l->o.dbs[1].name, "two");
    assert_string_equal(l->o.dbs[1].path, "/b.db");
    assert_string_equal(l->o.bind, "10.0.0.3:99");
    assert_string_equal(l->o.advertise, "host-3:100");
    assert_false(l->o.replica);
    assert_int_equal(l->o.shards, 4);
    assert_string_equal(l->o.raft_path, "/raft");
    assert_int_equal(l->o.max_log_bytes, 2097152);
    assert_int_equal(l->o.image_rate, 1000000);
    assert_int_equal(l->o.scrub_hours, 6);
    assert_int_equal(l->o.idle_seconds, 60);
    assert_true(l->o.accept_cluster_copy);
    assert_true(l->o.insecure);
    assert_int_equal(l->o.n_members, 3);
    assert_string_equal(l->o.members[2].address, "host-3:100"); /* ourselves */
    assert_string_equal(l->o.pane, "0.0.0.0:6001");
    assert_true(l->o.pane_given);
    assert_true(l->o.replicate_given);
    assert_true(l->o.verbose);
}

static void one_or_two_dashes_equals_or_a_space(void **state)
{
    static const char *const ways[] = {"-node-id 5", "--node-id 5",
                                       "-node-id=5", "--node-id=5"};
    struct line *l = *state;

    for (size_t i = 0; i < 4; i++) {
        good(l, ways[i]);
        assert_int_equal(l->o.node_id, 5);
    }
}

static void switches_take_true_and_false(void **state)
{
    static const struct {
        const char *words;
        bool on;
    } ways[] = {
        {"-node-id 1 -verbose", true},     {"-node-id 1 -verbose=true", true},
        {"-node-id 1 -verbose=1", true},   {"-node-id 1 -verbose=yes", true},
        {"-node-id 1 -verbose=no", false}, {"-node-id 1 -verbose=false", false},
        {"-node-id 1 -verbose=0", false}};
    struct line *l = *state;

    for (size_t i = 0; i < sizeof ways / sizeof ways[0]; i++) {
        good(l, ways[i].words);
        assert_int_equal(l->o.verbose, ways[i].on);
    }
    bad(l, "-node-id 1 -verbose=maybe", "-verbose maybe: must be true");
    bad(l, "-node-id 1 -insecure=2", "-insecure 2: must be true");
    bad(l, "-node-id 1 -cleanup=y", "-cleanup y: must be true");
    bad(l, "-node-id 1 -accept-cluster-copy=none",
        "-accept-cluster-copy none: must be true");
}

static void help_needs_nothing_else(void **state)
{
    struct line *l = *state;

    good(l, "-help");
    assert_true(l->o.help);
    good(l, "--help");
    assert_true(l->o.help);
    good(l, "-h");
    assert_true(l->o.help);
    good(l, "-help -config /none");
}

static void flags_have_whole_names(void **state)
{
    struct line *l = *state;

    bad(l, "-n 1", "unknown flag -n");
    bad(l, "-node-id 1 -clean", "unknown flag -clean");
}

static void flags_are_given_once(void **state)
{
    struct line *l = *state;

    bad(l, "-node-id 1 -node-id 2", "-node-id is given twice");
    bad(l, "-node-id 1 -join h:1 -join h:2", "-join is given twice");
    good(l, "-node-id 1 -db-path /a.db -db-path b=/b.db");
    assert_false(l->o.role_twice);
    good(l, "-node-id 1 -join h:1 -role replica -role voter");
    assert_true(l->o.role_twice && !l->o.replica);
}

static void the_original_s_commands_are_understood(void **state)
{
    struct line *l = *state;

    good(l,
         "-bootstrap 2@127.0.0.1:8162 -bind 127.0.0.1:8161 "
         "-bind-pane localhost:6001 -node-id 1 -db-path /tmp/cache-1.db");
    assert_int_equal(l->o.n_members, 2);
    assert_string_equal(l->o.raft_path, "/tmp/cache-1.db-raft");
}

static void members_are_sorted_by_id_with_this_node_among_them(void **state)
{
    struct line *l = *state;

    good(l,
         "-node-id 5 -bind 127.0.0.1:5 -role replica "
         "-bootstrap 9@h:9,2@h:2/replica,7@h:7,1@h:1");
    assert_int_equal(l->o.n_members, 5);
    for (unsigned i = 1; i < 5; i++) {
        assert_true(l->o.members[i - 1].id < l->o.members[i].id);
    }
    assert_true(l->o.replica);
    assert_string_equal(l->o.members[2].address, "127.0.0.1:5");
    assert_true(l->o.members[2].replica);
    assert_true(l->o.members[1].replica);
    assert_false(l->o.members[0].replica);
    assert_string_equal(l->o.members[4].address, "h:9");
}

static void a_bootstrap_may_come_in_pieces_and_with_empty_ones(void **state)
{
    struct line *l = *state;

    good(l, "-node-id 1 -bootstrap ,2@h:2,,3@h:3, -bootstrap 4@h:4");
    assert_int_equal(l->o.n_members, 4);
    good(l, "-node-id 1 -bootstrap=");
    assert_int_equal(l->o.n_members, 1);
}

static void addresses_may_be_names_or_either_kind_of_number(void **state)
{
    struct line *l = *state;

    good(l, "-node-id 1 -bind localhost:1");
    good(l, "-node-id 1 -bind 127.0.0.2:65535");
    good(l, "-node-id 1 -bind [::1]:8610");
    assert_string_equal(l->o.advertise, "[::1]:8610");
}

static void a_path_with_an_equals_sign_behind_a_slash_is_no_name(void **state)
{
    struct line *l = *state;

    good(l, "-node-id 1 -db-path /data/x=y.db");
    assert_string_equal(l->o.dbs[0].name, "main");
    assert_string_equal(l->o.dbs[0].path, "/data/x=y.db");
    good(l, "-node-id 1 -db-path a.B_9-=/data/x=y.db");
    assert_string_equal(l->o.dbs[0].name, "a.B_9-");
    good(l, "-node-id 1 -db-path relative.db");
    assert_string_equal(l->o.raft_path, "relative.db-raft");
}

static void cleanup_asks_for_no_cluster(void **state)
{
    struct line *l = *state;

    good(l, "-cleanup -db-path /a.db");
    assert_true(l->o.cleanup);
    assert_string_equal(l->o.raft_path, "/a.db-raft");
    good(l, "--cleanup -db-path /a.db -raft-path /r");
    assert_string_equal(l->o.raft_path, "/r");
    bad(l, "-c -db-path /a.db", "unknown flag -c");
    bad(l, "-node-id 1 --clean=true", "unknown flag --clean");
}

/* ---- what is refused ----------------------------------------------------- */

static void a_node_id_is_required_and_positive(void **state)
{
    struct line *l = *state;

    bad(l, "-db-path /a.db", "-node-id is required");
    bad(l, "-node-id 0", "-node-id 0: must be a number from 1");
    bad(l, "-node-id -1", "-node-id -1: must be a number");
    bad(l, "-node-id -18446744073709551615", "must be a number"); /* wraps */
    bad(l, "-node-id one", "-node-id one: must be a number");
    bad(l, "-node-id 1x", "-node-id 1x: must be a number");
    bad(l, "-node-id +1", "-node-id +1: must be a number");
    bad(l, "-node-id 1 -bind 127.0.0.1:+9", "+9: must be a number");
    bad(l, "-node-id=", "-node-id : must be a number");
    bad(l, "-node-id 9223372036854775808", "must be a number");
    bad(l, "-node-id 99999999999999999999", "must be a number");
    good(l, "-node-id 9223372036854775807");
    assert_int_equal(l->o.node_id, INT64_MAX);
}

static void numbers_have_bounds(void **state)
{
    struct line *l = *state;

    bad(l, "-node-id 1 -shards 0", "-shards 0: must be a number from 1 to");
    bad(l, "-node-id 1 -shards 1025", "from 1 to 1024");
    bad(l, "-node-id 1 -shards many", "-shards many");
    good(l, "-node-id 1 -shards 1024");
    assert_int_equal(l->o.shards, SHARDS_MAX);
    good(l, "-node-id 1 -shards 1");
    bad(l, "-node-id 1 -max-log-bytes 1048575", "-max-log-bytes 1048575");
    bad(l, "-node-id 1 -max-log-bytes 1KiB",
        "1KiB: must be a size of at least 1MiB");
    bad(l, "-node-id 1 -scrub-hours 90m", "from 0 to 365d, in steps of 1h");
    good(l, "-node-id 1 -max-log-bytes 1048576");
    assert_int_equal(l->o.max_log_bytes, 1048576);
    bad(l, "-node-id 1 -image-rate 65535", "-image-rate 65535");
    bad(l, "-node-id 1 -image-rate 0", "-image-rate 0");
    good(l, "-node-id 1 -image-rate 65536");
    bad(l, "-node-id 1 -scrub-hours 8761", "-scrub-hours 8761");
    bad(l, "-node-id 1 -idle-seconds -1", "-idle-seconds -1");
    good(l, "-node-id 1 -scrub-hours 0");
    assert_int_equal(l->o.scrub_hours, 0);
}

static void values_are_accepted_as_people_type_them(void **state)
{
    struct line *l = *state;

    good(l,
         "-node-id 1 -max-log-bytes 32MiB -absent-log-bytes 0.5G -image-rate "
         "10M/s "
         "-idle-seconds 2m -scrub-hours 7d -bind ::1 -bind-pane 0.0.0.0 -join "
         "a, b:7, [::2] -verbose");
    assert_int_equal(l->o.max_log_bytes, 32 << 20);
    assert_int_equal(l->o.absent_log_bytes, 512 << 20);
    assert_int_equal(l->o.image_rate, 10 << 20);
    assert_int_equal(l->o.idle_seconds, 120);
    assert_int_equal(l->o.scrub_hours, 168);
    assert_string_equal(l->o.bind, "[::1]:8610");
    assert_string_equal(l->o.pane, "0.0.0.0:6010");
    assert_string_equal(l->o.join, "a:8610,b:7,[::2]:8610");
    assert_true(l->o.verbose);
    good(l,
         "-node-id 1 -advertise h -bind localhost:7 -bootstrap 2@i, "
         "3@j/replica");
    assert_string_equal(l->o.advertise, "h:7");
    assert_string_equal(l->o.members[2].address, "j:8610");
    good(l, "-peers a, b, c");
    assert_string_equal(l->o.peers, "a,b,c");
    bad(l, "-peers a b", "b: not a flag");
}

static void a_port_is_a_number_after_a_host(void **state)
{
    static const char *const flags[] = {"bind", "advertise", "bind-pane"};
    struct line *l = *state;
    char words[128], flag[32];

    for (size_t i = 0; i < 3; i++) {
        snprintf(flag, sizeof flag, "-%s ", flags[i]);
        snprintf(words, sizeof words, "-node-id 1 -%s 8610", flags[i]);
        bad(l, words, flag);
        bad(l, words, "must be HOST or HOST:PORT");
        snprintf(words, sizeof words, "-node-id 1 -%s localhost:", flags[i]);
        bad(l, words, flag);
        snprintf(words, sizeof words, "-node-id 1 -%s localhost:0", flags[i]);
        bad(l, words, "from 1 to 65535");
        snprintf(words, sizeof words, "-node-id 1 -%s h:65536", flags[i]);
        bad(l, words, "from 1 to 65535");
        snprintf(words, sizeof words, "-node-id 1 -%s h:http", flags[i]);
        bad(l, words, "from 1 to 65535");
    }
}

static void the_pane_may_be_left_out(void **state)
{
    struct line *l = *state;

    good(l, "-node-id 1");
    assert_string_equal(l->o.pane, "localhost:6010");
    assert_false(l->o.pane_given);
    assert_false(l->o.pane_compat);
    good(l, "-node-id 1 -bind-pane none -pane-compat");
    assert_string_equal(l->o.pane, "");
    assert_true(l->o.pane_given);
    assert_true(l->o.pane_compat);
    bad(l, "-node-id 1 -pane-compat=maybe", "-pane-compat maybe");
}

static void an_address_has_a_length(void **state)
{
    struct line *l = *state;
    char *fits = with_long("-node-id 1 -advertise ", ADDRESS_MAX - 3, ":1");
    char *over = with_long("-node-id 1 -advertise ", ADDRESS_MAX - 2, ":1");

    good(l, fits);
    assert_int_equal(strlen(l->o.advertise), ADDRESS_MAX - 1);
    bad(l, over, "must be HOST or HOST:PORT");
    free(fits);
    free(over);
}

static void a_bind_that_others_reach_must_be_wanted(void **state)
{
    struct line *l = *state;

    bad(l, "-node-id 1 -bind 10.0.0.1:8610", "-insecure");
    bad(l, "-node-id 1 -bind 0.0.0.0:8610", "-insecure");
    bad(l, "-node-id 1 -bind :8610", "-insecure");
    bad(l, "-node-id 1 -bind localhost.example.com:8610", "-insecure");
    good(l, "-node-id 1 -bind 10.0.0.1:8610 -insecure");
    assert_string_equal(l->o.advertise, "10.0.0.1:8610");
}

static void a_wildcard_bind_needs_an_advertised_address(void **state)
{
    static const char *const binds[] = {"0.0.0.0:8610", "[::]:8610", ":8610"};
    struct line *l = *state;
    char words[128];

    for (size_t i = 0; i < 3; i++) {
        snprintf(words, sizeof words, "-node-id 1 -insecure -bind %s",
                 binds[i]);
        bad(l, words, "-advertise HOST:PORT");
        snprintf(words, sizeof words,
                 "-node-id 1 -insecure -bind %s -advertise h:1", binds[i]);
        good(l, words);
        assert_string_equal(l->o.bind, binds[i]);
        assert_string_equal(l->o.advertise, "h:1");
    }
}

static void a_role_is_voter_or_replica(void **state)
{
    struct line *l = *state;

    bad(l, "-node-id 1 -role leader",
        "-role leader: must be voter, replica or witness");
    bad(l, "-node-id 1 -lead no", "-lead no: must be auto or never");
    bad(l, "-node-id 1 -role witness", "add -raft-path");
    bad(l, "-node-id 1 -role witness -raft-path r -db-dir d", "remove -db-dir");
    bad(l, "-node-id 1 -role=", "must be voter, replica");
    good(l, "-node-id 1 -role replica -bootstrap 2@h:2");
    assert_true(l->o.replica);
    good(l, "-node-id 1 -bootstrap 2@h:2 -role voter");
    assert_false(l->o.replica);
}

static void a_member_is_an_id_an_address_and_perhaps_replica(void **state)
{
    struct line *l = *state;

    bad(l, "-node-id 1 -bootstrap h:2", "must be ID@HOST:PORT[/replica]");
    bad(l, "-node-id 1 -bootstrap two@h:2", "two: must be a number");
    bad(l, "-node-id 1 -bootstrap 0@h:2", "0: must be a number");
    bad(l, "-node-id 1 -bootstrap @h:2", "must be a number");
    bad(l, "-node-id 1 -bootstrap 2@", "must be HOST or HOST:PORT");
    bad(l, "-node-id 1 -bootstrap 2@h:0", "must be a number");
    bad(l, "-node-id 1 -bootstrap 2@h:2/voter", "only /replica is known");
    bad(l, "-node-id 1 -bootstrap 2@h:2/", "only /replica is known");
}

static void an_id_names_one_node(void **state)
{
    struct line *l = *state;

    bad(l, "-node-id 1 -bootstrap 2@h:2,2@h:3", "id 2 is used twice");
    bad(l, "-node-id 1 -bootstrap 2@h:2,1@h:1", "names node 1");
}

static void a_cluster_needs_a_voter(void **state)
{
    struct line *l = *state;

    bad(l, "-node-id 1 -role replica", "no voter");
    bad(l, "-node-id 1 -role replica -bootstrap 2@h:2/replica", "no voter");
    good(l, "-node-id 1 -bootstrap 2@h:2/replica,3@h:3/replica");
}

static void a_cluster_has_a_largest_size(void **state)
{
    struct line *l = *state;
    char words[2048] = "-node-id 1 -bootstrap ";

    for (int id = 2; id <= NODES_MAX + 1; id++) {
        snprintf(words + strlen(words), sizeof words - strlen(words),
                 "%d@h:%d,", id, id);
        if (id == NODES_MAX) {
            good(l, words);
            assert_int_equal(l->o.n_members, NODES_MAX);
        }
    }
    bad(l, words, "at most 64 nodes");
    snprintf(words + strlen(words), sizeof words - strlen(words), "99@h:1");
    bad(l, words, "at most 64 nodes");
    bad(l, "-node-id 1 -bootstrap 2@h:1,3@h:1", "h:1 is the address of two");
}

static void databases_have_names_of_their_own(void **state)
{
    struct line *l = *state;

    bad(l, "-node-id 1 -db-path /a.db -db-path /b.db",
        "two databases are called main");
    bad(l, "-node-id 1 -db-path x=/a.db -db-path x=/b.db",
        "two databases are called x");
    bad(l, "-node-id 1 -db-path x=/a.db -db-path y=/a.db",
        "/a.db is named twice");
    good(l, "-node-id 1 -db-path x=/a.db -db-path /b.db");
    assert_string_equal(l->o.raft_path, "/a.db-raft");
}

/* In a folder beside `path`, where a start makes it. */
static void make_store(const char *path, const char *suffix)
{
    char name[300];
    FILE *f;

    snprintf(name, sizeof name, "%s%s", path, suffix);
    assert_int_equal(mkdir(name, 0700), 0);
    snprintf(name, sizeof name, "%s%s/store.db", path, suffix);
    f = fopen(name, "w");
    assert_non_null(f);
    fclose(f);
}

static void a_store_stays_where_the_first_start_has_put_it(void **state)
{
    struct line *l = *state;
    char dir[] = "/tmp/marmot-options-XXXXXX", words[300], b[64], want[80];

    assert_non_null(mkdtemp(dir));
    snprintf(b, sizeof b, "%s/b.db", dir);
    make_store(b, "-raft");
    snprintf(words, sizeof words, "-node-id 1 -db-path x=%s/a.db -db-path %s",
             dir, b);
    good(l, words);
    snprintf(want, sizeof want, "%s-raft", b);
    assert_string_equal(l->o.raft_path, want);
    make_store(dir, "/.marmot-raft");
    snprintf(words, sizeof words, "-node-id 1 -db-path x=%s/a.db -db-dir %s",
             dir, dir);
    good(l, words);
    snprintf(want, sizeof want, "%s/.marmot-raft", dir);
    assert_string_equal(l->o.raft_path, want);
    snprintf(words, sizeof words, "rm -r %s", dir);
    assert_int_equal(system(words), 0);
}

static void a_database_s_name_has_few_letters(void **state)
{
    struct line *l = *state;
    char *fits = with_long("-node-id 1 -db-path ", DB_NAME_MAX, "=/a.db");
    char *over = with_long("-node-id 1 -db-path ", DB_NAME_MAX + 1, "=/a.db");

    bad(l, "-node-id 1 -db-path =/a.db", "a name has 1 to 128");
    bad(l, "-node-id 1 -db-path a:b=/a.db", "A-Z a-z 0-9 . _ -");
    bad(l, "-node-id 1 -db-path caf\xc3\xa9=/a.db", "A-Z a-z 0-9 . _ -");
    good(l, fits);
    assert_int_equal(strlen(l->o.dbs[0].name), DB_NAME_MAX);
    bad(l, over, "a name has 1 to 128");
    free(fits);
    free(over);
}

static void paths_are_neither_empty_nor_endless(void **state)
{
    struct line *l = *state;
    char *db = with_long("-node-id 1 -db-path /", PATH_MAX, "");
    char *raft = with_long("-node-id 1 -raft-path /", PATH_MAX, "");

    bad(l, "-node-id 1 -db-path=", "not a usable path");
    bad(l, "-node-id 1 -db-path x=", "not a usable path");
    bad(l, "-node-id 1 -raft-path=", "not a usable path");
    bad(l, db, "-db-path /xxx");
    bad(l, raft, "-raft-path /xxx");
    free(db);
    free(raft);
}

static void what_is_no_flag_is_named(void **state)
{
    struct line *l = *state;

    bad(l, "-node-id 1 -colour red", "unknown flag -colour");
    bad(l, "--node-id 1 --colour", "unknown flag --colour");
    bad(l, "-node-id 1 app.db", "app.db: not a flag");
    bad(l, "app.db -node-id 1", "app.db: not a flag");
    bad(l, "-node-id", "-node-id needs a value");
    bad(l, "-node-id 1 -db-path", "-db-path needs a value");
}

static void a_second_line_starts_afresh(void **state)
{
    struct line *l = *state;

    good(l, "-node-id 1 -db-path /a.db -verbose -bootstrap 2@h:2 -shards 3");
    good(l, "-node-id 2");
    assert_int_equal(l->o.n_members, 1);
    assert_int_equal(l->o.n_dbs, 1);
    assert_int_equal(l->o.shards, 16);
    assert_false(l->o.verbose);
}

static void peers_take_the_place_of_what_differs_between_hosts(void **state)
{
    struct line *l = *state;

    good(l, "-peers a,_marmot._tcp.b,10.0.0.1:7");
    assert_string_equal(l->o.peers, "a,_marmot._tcp.b,10.0.0.1:7");
    assert_int_equal(l->o.expect, 3);
    assert_int_equal(l->o.node_id, 0);
    assert_int_equal(l->o.n_members, 0);
    good(l, "-peers a -expect 64 -bind 0.0.0.0:77 -insecure");
    assert_int_equal(l->o.expect, 64);
    assert_non_null(strstr(l->o.advertise, ":77"));
    assert_null(strstr(l->o.advertise, "0.0.0.0"));
    bad(l, "-peers a -node-id 1", "excludes -node-id, -bootstrap and -join");
    bad(l, "-peers a -bootstrap 2@b:1", "excludes -node-id");
    bad(l, "-peers a -join b:1", "excludes -node-id");
    bad(l, "-peers a,b:x", "-peers b:x: must be NAME");
    bad(l, "-peers a -bind 10.0.0.1:1", "add -secret-file");
    bad(l, "-node-id 1 -expect 3", "add -peers");
    bad(l, "-node-id 1 -rejoin", "add -peers");
    bad(l, "-peers a -expect 65", "-expect");
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(without_flags_everything_has_the_documented_default),
        T(every_flag_is_taken),
        T(one_or_two_dashes_equals_or_a_space),
        T(switches_take_true_and_false),
        T(help_needs_nothing_else),
        T(flags_have_whole_names),
        T(flags_are_given_once),
        T(the_original_s_commands_are_understood),
        T(members_are_sorted_by_id_with_this_node_among_them),
        T(a_bootstrap_may_come_in_pieces_and_with_empty_ones),
        T(addresses_may_be_names_or_either_kind_of_number),
        T(a_path_with_an_equals_sign_behind_a_slash_is_no_name),
        T(cleanup_asks_for_no_cluster),
        T(a_node_id_is_required_and_positive),
        T(numbers_have_bounds),
        T(values_are_accepted_as_people_type_them),
        T(a_port_is_a_number_after_a_host),
        T(the_pane_may_be_left_out),
        T(an_address_has_a_length),
        T(a_bind_that_others_reach_must_be_wanted),
        T(a_wildcard_bind_needs_an_advertised_address),
        T(a_role_is_voter_or_replica),
        T(a_member_is_an_id_an_address_and_perhaps_replica),
        T(an_id_names_one_node),
        T(a_cluster_needs_a_voter),
        T(a_cluster_has_a_largest_size),
        T(databases_have_names_of_their_own),
        T(a_store_stays_where_the_first_start_has_put_it),
        T(a_database_s_name_has_few_letters),
        T(paths_are_neither_empty_nor_endless),
        T(what_is_no_flag_is_named),
        T(a_second_line_starts_afresh),
        T(peers_take_the_place_of_what_differs_between_hosts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
