/* The bugs of C-Raft 0.22.1, each as the shortest story that meets it: it ends
 * badly when the rule of consensus/event/rules.c is off, and well with it. */
#include "tests/unit/consensus/one_server.h"

#include <signal.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#define CHANGE(conf) \
    {                \
        1, conf      \
    }
#define COMMAND \
    {           \
        1, NULL \
    }
#define WRONG 77
#define N(array) (sizeof(array) / sizeof(array)[0])

static const struct made three[] = {CHANGE("1V2V3V")};

/* What the library leaves uninitialized is something then. */
static __attribute__((noinline)) void soil_the_stack(void)
{
    volatile unsigned char soil[16384];

    for (size_t i = 0; i < sizeof soil; i++) {
        soil[i] = 0x11;
    }
    (void)soil[5];
}

/* Without the rule in a process of its own, which may also die of it. */
static void assert_needed(bool (*goes_wrong)(unsigned off), unsigned rule)
{
    int status = 0;
    pid_t pid = fork();

    assert_true(pid >= 0);
    if (pid == 0) {
        signal(SIGSEGV, SIG_DFL); /* cmocka would go on with its tests */
        signal(SIGABRT, SIG_DFL);
        if (freopen("/dev/null", "w", stderr) == NULL) {
            _exit(0);
        }
        _exit(goes_wrong(rule) ? WRONG : 0);
    }
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_true(WIFSIGNALED(status) || WEXITSTATUS(status) == WRONG);
    assert_false(goes_wrong(0));
}

/* ---- R1 ------------------------------------------------------------------ */

/* The old leader may lead again in the term of the answer. */
static bool acknowledges_an_old_leader(unsigned off)
{
    struct bench *b = bench_open(off, 2, 7, three, 1);
    const struct raft_append_entries_result *r;
    bool wrong;

    soil_the_stack();
    receive_append(b, 1, 5, 0, 0, 0, three, 1);
    r = &last_sent(b, RAFT_APPEND_ENTRIES_RESULT)->append_entries_result;
    assert_int_equal(r->term, 7);
    wrong = r->rejected == 0 && r->last_log_index != 0;
    bench_close(b);
    return wrong;
}

static void r1_an_old_leader_is_acknowledged_nothing(void **state)
{
    (void)state;
    assert_needed(acknowledges_an_old_leader, OFF_R1);
}

/* ---- R2 ------------------------------------------------------------------ */

static bool begins_without_an_entry(unsigned off)
{
    struct bench *b = bench_open(off, 1, 1, three, 1);
    bool wrong;

    elect(b, 2);
    wrong = core_term_of(b->core, core_last(b->core)) != core_term(b->core);
    assert_true(off != 0 || core_own_first(b->core) == core_last(b->core));
    bench_close(b);
    return wrong;
}

static void r2_a_leader_begins_with_an_entry_of_its_own(void **state)
{
    (void)state;
    assert_needed(begins_without_an_entry, OFF_R2);
}

/* ---- R3, R4 -------------------------------------------------------------- */

/* Node 2 is taken out behind a command, which is cut off again. */
static bool stays_removed(unsigned off)
{
    static const struct made removal[] = {COMMAND, CHANGE("1V3V")};
    static const struct made other[] = {{2, NULL}};
    struct bench *b = bench_open(off, 2, 1, three, 1);
    bool wrong;

    receive_append(b, 1, 1, 1, 1, 1, removal, 2);
    sync_all(b);
    assert_int_equal(core_role(b->core, 2), -1);
    receive_append(b, 3, 2, 2, 1, 1, other, 1);
    sync_all(b);
    assert_int_equal(core_role(b->core, 2), RAFT_VOTER);
    wrong = raft_role(&b->core->raft) != RAFT_VOTER;
    bench_close(b);
    return wrong;
}

static void r3_a_configuration_is_the_first_of_its_message(void **state)
{
    (void)state;
    assert_needed(stays_removed, OFF_R3);
}

/* Two changes, of which the second is cut off. */
static bool takes_a_committed_change_back(unsigned off)
{
    static const struct made joins[] = {CHANGE("1V2V3V4V")};
    static const struct made next[] = {CHANGE("1V2V3V4V5s")};
    static const struct made other[] = {{2, NULL}};
    struct bench *b = bench_open(off, 4, 1, three, 1);
    bool wrong;

    receive_append(b, 1, 1, 1, 1, 1, joins, 1);
    sync_all(b);
    receive_append(b, 1, 1, 2, 1, 1, next, 1);
    sync_all(b);
    receive_append(b, 2, 2, 2, 1, 2, other, 1);
    sync_all(b);
    wrong = raft_role(&b->core->raft) != RAFT_VOTER;
    bench_close(b);
    return wrong;
}

static void r4_a_committed_change_is_not_taken_back(void **state)
{
    (void)state;
    assert_needed(takes_a_committed_change_back, OFF_R4);
}

/* ---- R5 ------------------------------------------------------------------ */

/* The first message comes again when the log has been shortened. */
static bool appends_what_it_has_forgotten(unsigned off)
{
    static const struct made log[] = {CHANGE("1V2V3V"), COMMAND, COMMAND,
                                      COMMAND,          COMMAND, COMMAND};
    struct bench *b = bench_open(off, 2, 1, log, N(log));
    raft_index last;

    receive_append(b, 1, 1, 6, 1, 6, NULL, 0);
    core_take_snapshot(b->core);
    sync_all(b);
    assert_int_equal(core_first(b->core), 6);
    receive_append(b, 1, 1, 0, 0, 6, log, 2);
    last = core_last(b->core);
    bench_close(b);
    return last != 6;
}

static void r5_what_was_forgotten_is_not_appended_again(void **state)
{
    (void)state;
    assert_needed(appends_what_it_has_forgotten, OFF_R5);
}

/* ---- R6 ------------------------------------------------------------------ */

/* What it had sent to the standby and not stored is gone. */
static bool leads_twice_in_a_term(unsigned off)
{
    static const struct made alone[] = {CHANGE("1V2s")};
    struct bench *b = bench_open(off, 1, 3, alone, 1);
    bool wrong;

    assert_true(core_leads(b->core));
    wrong = core_term(b->core) == 3;
    bench_close(b);
    return wrong;
}

static void r6_an_only_voter_leads_in_a_new_term(void **state)
{
    (void)state;
    assert_needed(leads_twice_in_a_term, OFF_R6);
}

/* Everybody else is taken out while it follows. */
static void r6_who_is_left_alone_leads_in_a_new_term(void **state)
{
    static const struct made alone[] = {{4, "1V"}};
    struct bench *b = bench_open(0, 1, 4, three, 1);

    (void)state;
    receive_append(b, 2, 4, 1, 1, 1, alone, 1);
    pass(b, 3 * ELECTION);
    assert_true(core_leads(b->core));
    assert_int_equal(core_term(b->core), 5);
    assert_int_equal(core_applied(b->core), 3);
    bench_close(b);
}

/* ---- R7 ------------------------------------------------------------------ */

static void r7_a_refused_change_leaves_no_trace(void **state)
{
    struct bench *b = bench_open(0, 1, 1, three, 1);
    raft_index last;

    (void)state;
    elect(b, 2);
    receive_result(b, 2, 0, core_last(b->core));
    assert_int_equal(core_change(b->core, 4, RAFT_SPARE), 0);
    last = core_last(b->core);
    assert_true(core_is_changing(b->core));
    assert_int_not_equal(core_change(b->core, 5, RAFT_SPARE), 0);
    assert_int_equal(core_last(b->core), last);
    assert_int_equal(raft_last_index(&b->core->raft), last);
    bench_close(b);
}

/* ---- R8 ------------------------------------------------------------------ */

/* Node 3 answers what it was last asked, without what is new in it. Returns how
 * many entries that were. */
static unsigned answer_last(struct bench *b)
{
    for (unsigned i = b->n_sent; i > 0; i--) {
        const struct raft_message *m = &b->sent[i - 1].m;
        if (m->type == RAFT_APPEND_ENTRIES && m->server_id == 3) {
            unsigned n = m->append_entries.n_entries;
            receive_result(b, 3, 0, m->append_entries.prev_log_index);
            return n;
        }
    }
    return 0;
}

/* Node 3 was silent for a while and is asked where its log ends, when a refusal
 * of before arrives again. */
static bool sends_nothing_any_more(unsigned off)
{
    static const struct made log[] = {CHANGE("1V2V3V"), COMMAND, COMMAND};
    struct bench *b = bench_open(off, 1, 1, log, N(log));
    unsigned entries = 0;

    elect(b, 2);
    receive_result(b, 2, 0, 4);
    receive_result(b, 3, 0, 3);
    for (unsigned i = 0; i < 4; i++) {
        pass(b, HEARTBEAT);
        receive_result(b, 2, 0, 4);
    }
    receive_result(b, 3, 3, 1);
    for (unsigned i = 0; i < 20; i++) {
        b->n_sent = 0;
        propose(b);
        pass(b, HEARTBEAT);
        receive_result(b, 2, 0, core_last(b->core));
        entries += answer_last(b);
    }
    bench_close(b);
    return entries == 0;
}

static void r8_an_old_refusal_stops_nothing(void **state)
{
    (void)state;
    assert_needed(sends_nothing_any_more, OFF_R8);
}

/* ---- R9 ------------------------------------------------------------------ */

/* Node 1 asks for a vote in term 6, and cannot win. */
static bool hides_its_term(unsigned off)
{
    static const struct made log[] = {CHANGE("1V2V3V"), COMMAND};
    struct bench *b = bench_open(off, 2, 8, log, N(log));
    bool wrong;

    receive_vote(b, 1, 6, 1, 1, true);
    wrong =
        last_sent(b, RAFT_REQUEST_VOTE_RESULT)->request_vote_result.term != 8;
    bench_close(b);
    return wrong;
}

static void r9_a_refused_vote_tells_the_term(void **state)
{
    (void)state;
    assert_needed(hides_its_term, OFF_R9);
}

/* It is a voter by an entry that it does not have yet. */
static bool withholds_its_vote(unsigned off)
{
    static const struct made log[] = {CHANGE("1V2V3s")};
    struct bench *b = bench_open(off, 3, 1, log, 1);
    const struct raft_request_vote_result *r;
    bool granted;

    receive_append(b, 1, 1, 1, 1, 1, NULL, 0); /* and no more of 1 */
    pass(b, 2 * ELECTION);
    receive_vote(b, 2, 2, 2, 1, false);
    assert_true(off != 0 || last_sent(b, RAFT_REQUEST_VOTE_RESULT) == NULL);
    sync_all(b);
    r = &last_sent(b, RAFT_REQUEST_VOTE_RESULT)->request_vote_result;
    granted = r->vote_granted;
    b->n_sent = 0;
    receive_vote(b, 1, 2, 9, 1, false); /* one vote a term */
    sync_all(b);
    assert_true(last_sent(b, RAFT_REQUEST_VOTE_RESULT) == NULL ||
                !last_sent(b, RAFT_REQUEST_VOTE_RESULT)
                     ->request_vote_result.vote_granted);
    bench_close(b);
    return !granted;
}

static void r9_who_does_not_know_that_it_votes_votes(void **state)
{
    (void)state;
    assert_needed(withholds_its_vote, OFF_R9);
}

/* ---- R10 ----------------------------------------------------------------- */

/* Node 2 lacks two messages. */
static bool hands_over_too_early(unsigned off)
{
    struct bench *b = bench_open(off, 1, 1, three, 1);
    bool early, late;

    elect(b, 2);
    receive_result(b, 2, 0, 2);
    propose(b);
    propose(b);
    assert_int_equal(core_transfer(b->core, 2), 0);
    receive_result(b, 2, 0, 3);
    early = last_sent(b, RAFT_TIMEOUT_NOW) != NULL;
    receive_result(b, 2, 0, 4);
    late = last_sent(b, RAFT_TIMEOUT_NOW) != NULL;
    assert_true(late);
    bench_close(b);
    return early;
}

static void r10_leadership_goes_to_who_has_everything(void **state)
{
    (void)state;
    assert_needed(hands_over_too_early, OFF_R10);
}

/* The entries came a moment before, and are not on the disk. */
static bool ignores_the_leader(unsigned off)
{
    static const struct made log[] = {COMMAND};
    struct bench *b = bench_open(off, 2, 1, three, 1);
    struct raft_message m = {
        .type = RAFT_TIMEOUT_NOW,
        .server_id = 1,
        .timeout_now = {.term = 1, .last_log_index = 2, .last_log_term = 1}};
    bool stands;

    receive_append(b, 1, 1, 1, 1, 1, log, 1);
    core_receive(b->core, &m);
    sync_all(b);
    stands = last_sent(b, RAFT_REQUEST_VOTE) != NULL;
    bench_close(b);
    return !stands;
}

static void r10_leadership_is_taken_once_all_is_stored(void **state)
{
    (void)state;
    assert_needed(ignores_the_leader, OFF_R10);
}

/* ---- R11 ----------------------------------------------------------------- */

/* A standby becomes a spare, which is sent nothing any more. */
static bool times_out_all_the_time(unsigned off)
{
    static const struct made log[] = {CHANGE("1V2V3s")};
    struct bench *b = bench_open(off, 1, 1, log, 1);
    raft_time before;
    unsigned timeouts = 0;

    elect(b, 2);
    receive_result(b, 2, 0, 2);
    receive_result(b, 3, 0, 2);
    assert_int_equal(core_change(b->core, 3, RAFT_SPARE), 0);
    sync_all(b);
    for (unsigned i = 0; i < 50; i++) {
        before = b->core->timed_out;
        pass(b, 20);
        receive_result(b, 2, 0, core_last(b->core));
        timeouts += b->core->timed_out != before;
    }
    bench_close(b);
    return timeouts > 20;
}

static void r11_timeouts_come_a_heartbeat_apart(void **state)
{
    (void)state;
    assert_needed(times_out_all_the_time, OFF_R11);
}

/* ---- R12 ----------------------------------------------------------------- */

/* It has taken one itself, which waits for the files. */
static bool installs_upon_its_own(unsigned off)
{
    static const struct made log[] = {CHANGE("1V2V3V"), COMMAND, COMMAND};
    struct bench *b = bench_open(off, 2, 1, log, N(log));
    struct raft_buffer conf = conf_of("1V2V3V");
    struct raft_message m = {
        .type = RAFT_INSTALL_SNAPSHOT,
        .server_id = 1,
        .install_snapshot = {
            .term = 1, .last_index = 9, .last_term = 1, .conf_index = 1}};
    struct putting *own;
    bool wrong;

    receive_append(b, 1, 1, 3, 1, 3, NULL, 0);
    b->hold = true;
    core_take_snapshot(b->core);
    own = b->core->putting;
    assert_non_null(own);
    raft_conf_decode(conf.base, conf.len, &m.install_snapshot.conf);
    raft_free(conf.base);
    m.install_snapshot.data.base = must_alloc(8);
    m.install_snapshot.data.len = 8;
    core_receive(b->core, &m);
    wrong = core_is_installing(b->core);
    if (wrong) {
        snapshot_forget(&own->snapshot);
        free(own);
    }
    bench_close(b);
    return wrong;
}

static void r12_one_snapshot_at_a_time(void **state)
{
    (void)state;
    assert_needed(installs_upon_its_own, OFF_R12);
}

/* ---- R13 ----------------------------------------------------------------- */

static unsigned confs_sent(const struct bench *b)
{
    unsigned n = 0;

    for (unsigned i = 0; i < b->n_sent; i++) {
        n += b->sent[i].confs;
    }
    return n;
}

/* Who hears that it is no voter any more does not stand, though the leader may
 * have forgotten it. */
static bool demotes_before_it_is_stored(unsigned off)
{
    struct bench *b = bench_open(off, 1, 1, three, 1);
    unsigned early;

    elect(b, 2);
    receive_result(b, 2, 0, 2);
    receive_result(b, 3, 0, 2);
    assert_int_equal(core_change(b->core, 3, RAFT_STANDBY), 0);
    early = confs_sent(b);
    sync_all(b);
    assert_int_equal(confs_sent(b), 2);
    bench_close(b);
    return early > 0;
}

static void r13_a_configuration_is_stored_before_it_leaves(void **state)
{
    (void)state;
    assert_needed(demotes_before_it_is_stored, OFF_R13);
}

/* ---- R14 ----------------------------------------------------------------- */

/* A follower without a leader has a null pointer in the union, so the library's
 * mistake does not depend on an address here. */
static bool adopts_the_term_of_a_pre_vote(unsigned off)
{
    struct bench *b = bench_open(off, 2, 1, three, 1);
    bool wrong;

    receive_granted(b, 3, 2, true);
    wrong = core_term(b->core) != 1;
    bench_close(b);
    return wrong;
}

static void r14_a_late_pre_vote_does_not_raise_the_term(void **state)
{
    (void)state;
    assert_needed(adopts_the_term_of_a_pre_vote, OFF_R14);
}

/* ---- and of our own ------------------------------------------------------ */

static void what_is_not_on_the_disk_is_not_applied(void **state)
{
    static const struct made commands[] = {COMMAND, COMMAND};
    struct bench *b = bench_open(0, 2, 1, three, 1);

    (void)state;
    receive_append(b, 1, 1, 1, 1, 3, commands, 2);
    assert_int_equal(raft_commit_index(&b->core->raft), 3);
    assert_int_equal(b->applied, 0);
    sync_all(b);
    assert_int_equal(b->applied, 2);
    bench_close(b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(r1_an_old_leader_is_acknowledged_nothing),
        cmocka_unit_test(r2_a_leader_begins_with_an_entry_of_its_own),
        cmocka_unit_test(r3_a_configuration_is_the_first_of_its_message),
        cmocka_unit_test(r4_a_committed_change_is_not_taken_back),
        cmocka_unit_test(r5_what_was_forgotten_is_not_appended_again),
        cmocka_unit_test(r6_an_only_voter_leads_in_a_new_term),
        cmocka_unit_test(r6_who_is_left_alone_leads_in_a_new_term),
        cmocka_unit_test(r7_a_refused_change_leaves_no_trace),
        cmocka_unit_test(r8_an_old_refusal_stops_nothing),
        cmocka_unit_test(r9_a_refused_vote_tells_the_term),
        cmocka_unit_test(r9_who_does_not_know_that_it_votes_votes),
        cmocka_unit_test(r10_leadership_goes_to_who_has_everything),
        cmocka_unit_test(r10_leadership_is_taken_once_all_is_stored),
        cmocka_unit_test(r11_timeouts_come_a_heartbeat_apart),
        cmocka_unit_test(r12_one_snapshot_at_a_time),
        cmocka_unit_test(r13_a_configuration_is_stored_before_it_leaves),
        cmocka_unit_test(r14_a_late_pre_vote_does_not_raise_the_term),
        cmocka_unit_test(what_is_not_on_the_disk_is_not_applied),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
