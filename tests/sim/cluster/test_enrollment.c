/* A node crashes after it has proposed to enroll its file, and before it has
 * learned the verdict. Only the proposed id ties the file to its database. */
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/new_file.h"
#include "node/catalog/commands.h"
#include "node/cluster/move.h"
#include "node/core/catalog.h"
#include "tests/sim/check.h"
#include "tests/sim/cluster/pass.h"
#include "tests/sim/file_faults.h"
#include "tests/sim/guest.h"
#include "wire/packet.h"

#define NAME "shops"
#define NAME_IN_SAME_SHARD "shops-4"
#define NAME_IN_OTHER_SHARD "shops-3"
#define WHOLE_LOG 1000u
#define SHORT_LOG 4u

enum { A, B, C };

/* Starts three voters. A leads the shard of NAME, and C has no flags. */
static struct sim *start(bool with_database, unsigned log_entries)
{
    struct sim_plan plan = {.seed = 1,
                            .voters = 3,
                            .steady = true,
                            .never_leads = 1u << B | 1u << C,
                            .log_entries_keep = log_entries,
                            .log_bytes_keep = 1u << 30};
    struct sim *s = sim_new(&plan);

    log_set_level(LOG_ERROR + 1);
    s->net.orderly = false; /* The gate loses packets. */
    memset(s->nodes[C].flags, 0, sizeof s->nodes[C].flags);
    s->calm = true;
    if (with_database) {
        guests_init(&s->nodes[A]);
        file_bring_new(&s->nodes[A].files[0]);
    }
    for (unsigned k = A; k <= C; k++) {
        node_start(&s->nodes[k]);
    }
    pass(s, 10 * SECOND);
    return s;
}

static int rename_on(struct sim_node *n, const char *to)
{
    char why[TEXT_MAX];
    int rv = move_rename(&n->node, NAME, to, NULL, why, sizeof why);

    node_turn_soon(n);
    pass(n->sim, 3 * SECOND);
    return rv;
}

static unsigned hidden_shard;

static bool hide_log_from_c(struct sim *s, unsigned from, unsigned to,
                            const struct packet *p)
{
    (void)s;
    (void)from;
    return to != C || p->group != hidden_shard || p->kind != PACKET_RAFT;
}

static void attach_on_c(struct sim *s)
{
    struct sim_node *c = &s->nodes[C];
    char path[SIM_PATH_BYTES], why[TEXT_MAX];

    path_of(c, 0, path, sizeof path);
    assert_int_equal(commands_attach(&c->node, NAME, path, why, sizeof why), 0);
    node_turn_soon(c);
}

/* Kills C once the cluster has enrolled its file. Returns the database's id. */
static struct uuid enroll_and_crash(struct sim *s)
{
    struct sim_node *c = &s->nodes[C];
    const struct machine_db *m;

    while (node_db(c, 0)->copy.state != DB_ENROLLING) {
        assert_true(sim_step(s, 100 * SECOND));
    }
    hidden_shard = 0;
    s->net.gate = hide_log_from_c;
    pass(s, 2 * SECOND);
    node_kill(c, false);
    s->net.gate = NULL;
    m = catalog_lookup(&s->nodes[A].node, NAME);
    assert_non_null(m);
    assert_false(path_is_member(c, 0));
    return m->uuid;
}

static void assert_serves(struct sim_node *n, const struct uuid *id)
{
    assert_true(node_is_ready(n, 0));
    assert_true(uuid_equal(&node_db(n, 0)->m->uuid, id));
}

static void an_import_follows_a_rename_that_its_node_missed(void **state)
{
    struct sim *s = start(false, WHOLE_LOG);
    struct file_state content;
    struct uuid id;

    (void)state;
    attach_on_c(s);
    pass(s, SECOND);
    node_kill(&s->nodes[C], false);
    pages_fill(s, &content);
    fault_import(&s->nodes[C].files[0], NAME, &content);
    node_start(&s->nodes[C]);
    id = enroll_and_crash(s);
    assert_int_equal(rename_on(&s->nodes[A], NAME_IN_SAME_SHARD), 0);
    node_start(&s->nodes[C]);
    pass(s, 10 * SECOND);
    for (unsigned k = A; k <= C; k++) {
        assert_serves(&s->nodes[k], &id);
        assert_string_equal(node_db(&s->nodes[k], 0)->name, NAME_IN_SAME_SHARD);
    }
    sim_free(s);
}

static void an_enrollment_survives_another_name_for_its_path(void **state)
{
    struct sim *s = start(false, WHOLE_LOG);
    struct sim_node *c = &s->nodes[C];
    struct uuid id;
    FILE *list;

    (void)state;
    file_bring_new(&c->files[0]);
    attach_on_c(s);
    id = enroll_and_crash(s);
    list = new_file_begin("2/databases");
    fprintf(list, "%s /2/%s\n", NAME_IN_OTHER_SHARD, NAME);
    assert_int_equal(new_file_end(list, "2/databases"), 0);
    node_start(c);
    pass(s, 20 * SECOND);
    for (unsigned k = A; k <= C; k++) {
        assert_serves(&s->nodes[k], &id);
    }
    assert_null(catalog_lookup(&c->node, NAME_IN_OTHER_SHARD));
    sim_free(s);
}

static void detach_on(struct sim_node *n)
{
    char why[TEXT_MAX];

    assert_int_equal(commands_detach(&n->node, NAME, why, sizeof why), 0);
    node_turn_soon(n);
    pass(n->sim, SECOND);
}

static void the_only_host_can_rename_even_after_a_detach(void **state)
{
    struct sim *s = start(false, WHOLE_LOG);

    (void)state;
    detach_on(&s->nodes[A]);
    detach_on(&s->nodes[B]);
    file_bring_new(&s->nodes[C].files[0]);
    attach_on_c(s);
    pass(s, 3 * SECOND);
    detach_on(&s->nodes[C]);
    assert_int_equal(rename_on(&s->nodes[C], NAME_IN_SAME_SHARD), 0);
    assert_non_null(catalog_lookup(&s->nodes[A].node, NAME_IN_SAME_SHARD));
    sim_free(s);
}

static void commit_on(struct sim_node *n)
{
    guest_ask(n->guests[0]);
    pass(n->sim, 200 * MS);
}

/* C imports a backup of a renamed database under the old name. When C replays
 * its log, the older database has both that name and that content. */
static void import_backup_after_rename(const char *to, unsigned log_entries,
                                       unsigned late_shard)
{
    struct sim *s = start(true, log_entries);
    struct sim_node *a = &s->nodes[A], *c = &s->nodes[C];
    struct uuid id;

    s->plan.mutant = MUTANT_NO_FORMER_NAMES; /* Allow a second database. */
    for (unsigned i = 0; i < 8; i++) {
        commit_on(a);
    }
    assert_int_equal(rename_on(a, to), 0);
    commit_on(a);
    file_put(&c->files[0], file_now(&a->files[0]));
    file_is_brought(&c->files[0]);
    attach_on_c(s);
    id = enroll_and_crash(s);
    hidden_shard = late_shard;
    s->net.gate = hide_log_from_c;
    node_start(c);
    pass(s, 3 * SECOND);
    s->net.gate = NULL;
    pass(s, 10 * SECOND);
    assert_serves(c, &id);
    assert_string_equal(node_db(c, 0)->name, NAME);
    sim_free(s);
}

static void the_file_does_not_follow_an_earlier_rename(void **state)
{
    (void)state;
    import_backup_after_rename(NAME_IN_SAME_SHARD, WHOLE_LOG, 0);
}

static void the_file_does_not_follow_an_earlier_move(void **state)
{
    (void)state;
    for (unsigned late = 0; late < SIM_SHARDS; late++) {
        import_backup_after_rename(NAME_IN_OTHER_SHARD, WHOLE_LOG, late);
        /* Some of these leave C with a snapshot from before the move. */
        for (unsigned entries = 4; entries <= 20; entries += 2) {
            import_backup_after_rename(NAME_IN_OTHER_SHARD, entries, late);
        }
    }
}

/* The proposal reaches the leader after C has restarted and read the log. */
static void enroll_after_restart(const char *to, unsigned late_shard)
{
    struct sim *s = start(true, WHOLE_LOG);
    struct sim_node *a = &s->nodes[A], *c = &s->nodes[C];
    const struct machine_db *m;

    s->plan.mutant = MUTANT_NO_FORMER_NAMES; /* Allow a second database. */
    commit_on(a);
    assert_int_equal(rename_on(a, to), 0);
    file_put(&c->files[0], file_now(&a->files[0]));
    file_is_brought(&c->files[0]);
    s->net.proposal_delay_us = 8 * SECOND;
    attach_on_c(s);
    pass(s, SECOND);
    assert_int_equal(node_db(c, 0)->copy.state, DB_ENROLLING);
    node_kill(c, true);
    s->net.proposal_delay_us = 0;
    hidden_shard = late_shard;
    s->net.gate = hide_log_from_c;
    node_start(c);
    pass(s, 3 * SECOND);
    s->net.gate = NULL;
    pass(s, 15 * SECOND);
    m = catalog_lookup(&a->node, NAME);
    assert_non_null(m);
    assert_serves(c, &m->uuid);
    sim_free(s);
}

static void the_file_stays_with_an_enrollment_that_commits_late(void **state)
{
    (void)state;
    for (unsigned late = 0; late < SIM_SHARDS; late++) {
        enroll_after_restart(NAME_IN_SAME_SHARD, late);
        enroll_after_restart(NAME_IN_OTHER_SHARD, late);
    }
}

static bool hide_all_logs_from_c(struct sim *s, unsigned from, unsigned to,
                                 const struct packet *p)
{
    (void)s;
    (void)from;
    return to != C || p->kind != PACKET_RAFT;
}

/* C does not crash here. A snapshot replaces both its enrollment and the move,
 * so the old shard looks as if the proposal had been lost. */
static void a_snapshot_does_not_make_a_file_enroll_twice(void **state)
{
    struct sim *s = start(false, SHORT_LOG);
    struct sim_node *a = &s->nodes[A], *c = &s->nodes[C];
    struct uuid id;

    (void)state;
    file_bring_new(&c->files[0]);
    attach_on_c(s);
    while (node_db(c, 0)->copy.state != DB_ENROLLING) {
        assert_true(sim_step(s, 100 * SECOND));
    }
    s->net.gate = hide_all_logs_from_c;
    pass(s, 2 * SECOND);
    id = catalog_lookup(&a->node, NAME)->uuid;
    /* A move needs a majority of copies, and C cannot give its own yet. */
    node_kill(a, false);
    file_put(&a->files[0], file_now(&c->files[0]));
    node_start(a);
    guests_init(a);
    pass(s, 5 * SECOND);
    assert_int_equal(rename_on(a, NAME_IN_OTHER_SHARD), 0);
    for (unsigned i = 0; i < 10 * SHORT_LOG; i++) {
        guest_ask(a->guests[1]);
        guest_ask(a->guests[2]);
        pass(s, 200 * MS);
    }
    hidden_shard = 1;
    s->net.gate = hide_log_from_c;
    pass(s, 10 * SECOND);
    assert_true(s->report.installs > 0);
    assert_null(node_db(c, 0)->m);
    s->net.gate = NULL;
    pass(s, 10 * SECOND);
    assert_null(catalog_lookup(&a->node, NAME));
    assert_serves(c, &id);
    sim_free(s);
}

static bool isolate_b(struct sim *s, unsigned from, unsigned to,
                      const struct packet *p)
{
    (void)s;
    (void)p;
    return from != B && to != B;
}

static void a_node_is_healthy_after_the_first_writer_gives_up(void **state)
{
    struct sim *s = start(false, WHOLE_LOG);
    struct sim_node *b = &s->nodes[B];
    struct diagnosis d;

    (void)state;
    guests_init(b);
    s->net.gate = isolate_b;
    guest_ask(b->guests[0]);
    while (node_db(b, 0)->copy.state != DB_ENROLLING) {
        assert_true(sim_step(s, 100 * SECOND));
    }
    b->guests[0]->asked = 0; /* It does not try again. */
    guest_kill(b->guests[0]);
    pass(s, 10 * SECOND);
    s->net.gate = NULL;
    pass(s, 10 * SECOND);
    assert_null(catalog_lookup(&s->nodes[A].node, NAME));
    health_look(node_db(b, 0), &d);
    assert_string_equal(d.why, "");
    commit_on(b);
    assert_true(node_is_ready(b, 0));
    sim_free(s);
}

static void a_withdrawn_import_is_reported_and_can_be_resumed(void **state)
{
    struct sim *s = start(false, WHOLE_LOG);
    struct sim_node *a = &s->nodes[A], *c = &s->nodes[C];
    const char *why;
    struct uuid id;

    (void)state;
    file_bring_new(&c->files[0]);
    attach_on_c(s);
    id = enroll_and_crash(s);
    path_list_attached(c, SIM_DBS);
    node_start(c);
    pass(s, 20 * SECOND);
    why = copy_blocked_text(&node_db(a, 0)->copy);
    assert_non_null(strstr(why, "imported by node 3"));
    assert_non_null(strstr(why, "marmot drop " NAME));
    attach_on_c(s);
    pass(s, 20 * SECOND);
    assert_serves(a, &id);
    sim_free(s);
}

static void a_refused_rename_names_the_missing_importer(void **state)
{
    struct sim *s = start(false, WHOLE_LOG);
    struct catalog_request *r;
    char why[TEXT_MAX];

    (void)state;
    file_bring_new(&s->nodes[C].files[0]);
    attach_on_c(s);
    (void)enroll_and_crash(s);
    pass(s, 5 * SECOND);
    assert_int_equal(move_rename(&s->nodes[A].node, NAME, NAME_IN_OTHER_SHARD,
                                 &r, why, sizeof why),
                     0);
    pass(s, 20 * SECOND);
    assert_true(catalog_request_result(r, NULL, NULL, why, sizeof why) < 0);
    assert_non_null(strstr(why, "because node 3 "));
    assert_non_null(strstr(why, " imported it"));
    catalog_request_close(r);
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_refused_rename_names_the_missing_importer),
        cmocka_unit_test(an_import_follows_a_rename_that_its_node_missed),
        cmocka_unit_test(an_enrollment_survives_another_name_for_its_path),
        cmocka_unit_test(the_only_host_can_rename_even_after_a_detach),
        cmocka_unit_test(the_file_does_not_follow_an_earlier_rename),
        cmocka_unit_test(the_file_does_not_follow_an_earlier_move),
        cmocka_unit_test(the_file_stays_with_an_enrollment_that_commits_late),
        cmocka_unit_test(a_snapshot_does_not_make_a_file_enroll_twice),
        cmocka_unit_test(a_node_is_healthy_after_the_first_writer_gives_up),
        cmocka_unit_test(a_withdrawn_import_is_reported_and_can_be_resumed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
