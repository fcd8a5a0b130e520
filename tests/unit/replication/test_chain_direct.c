/* Turns that the writers of a chain pass to each other, as the node sees them.
 * The functions for a session's steps do not run the node, so each test decides
 * how late the node learns of a turn. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/seeds.h"
#include "tests/unit/replication/fake_guest.h"
#include "vfs/shared/chain_buffer.h"
#include "vfs/shared/turn_word.h"

#define PAGES 100

/* The world's `user` points to this. */
struct scene {
    struct world *world;
    struct guest *owner, *a, *b, *c;
    const struct session *read_only; /* The server refuses its records. */
    struct chain_buffer *freed;      /* Sessions still have it mapped. */
    bool no_memory;
};

static struct scene *scene_of(const struct database *db)
{
    return ((struct world *)db->env->data)->user;
}

static void propose(struct session *s, const struct session_propose *m)
{
    if (s == scene_of(s->db)->read_only) {
        proposal_refuse(s, REASON_READONLY, "this user may not write");
    } else {
        slot_look(s->db);
        proposal_part(s, m);
    }
}

static void drop(struct session *s, const char *why)
{
    (void)why;
    LIST_ENTRY(s, struct guest, session)->gone = true;
    slot_gone(s);
    list_remove(&s->link);
}

static struct chain_buffer *new_buffer(struct database *db)
{
    struct chain_buffer *b;

    if (scene_of(db)->no_memory) {
        return NULL;
    }
    b = aligned_alloc(_Alignof(struct chain_buffer), sizeof *b);
    return memset(b, 0, offsetof(struct chain_buffer, images));
}

static void free_buffer(struct database *db)
{
    free(scene_of(db)->freed);
    scene_of(db)->freed = db->chain.direct.buffer;
}

static int setup(void **state)
{
    struct scene *s = *state = calloc(1, sizeof *s);
    struct world *w = s->world = world_open(PAGES);

    w->user = s;
    w->env.session_propose = propose;
    w->env.session_drop = drop;
    w->env.new_chain_buffer = new_buffer;
    w->env.free_chain_buffer = free_buffer;
    slot_allow_chains(w->db.slot, w->env.start);
    s->owner = guest_owner(w);
    s->a = guest_open(w);
    s->b = guest_open(w);
    s->c = guest_open(w);
    return 0;
}

static int teardown(void **state)
{
    struct scene *s = *state;

    world_close(s->world);
    free(s->freed);
    free(s);
    return 0;
}

/* ---- a session's steps --------------------------------------------------- */

/* Returns 0 if the session would have to wait. */
static uint64_t reserve(struct world *w, struct guest *g)
{
    return turn_reserve(w->db.slot, (uint32_t)g->session.id, 0);
}

static uint64_t take(struct world *w, struct guest *g)
{
    uint64_t ticket = reserve(w, g);

    assert_true(ticket != 0 && turn_take(w->db.slot, ticket));
    return ticket;
}

/* Appends a transaction of one page. Returns the result of turn_pass. */
static bool pass(struct world *w, struct guest *g, uint64_t ticket,
                 uint32_t page)
{
    struct chain_buffer *b = w->db.chain.direct.buffer;
    struct session_chain chain;
    void *memory = chain_buffer_read(b, (uint32_t)ticket, &chain);
    uint8_t image[WORLD_PAGE] = {0};
    struct chain_record r = {.sequence = ++g->sequence,
                             .session = (uint32_t)g->session.id,
                             .db_pages = PAGES,
                             .count = 1};

    assert_non_null(memory);
    free(memory);
    r.txid = chain.link.txid + 1;
    put_le64(image + 32, ++w->n_images);
    assert_true(chain_buffer_append(b, (uint32_t)ticket, WORLD_PAGE, &r));
    chain_buffer_put(b, WORLD_PAGE, r.first, page, image);
    return turn_pass(w->db.slot, ticket, false);
}

static void write_page(struct world *w, struct guest *g, uint32_t page)
{
    assert_true(pass(w, g, take(w, g), page));
}

/* ---- the node's steps ---------------------------------------------------- */

static void run_node(struct world *w)
{
    w->woken = true;
    world_settle(w);
}

static void queue(struct world *w, struct guest *g)
{
    chain_receive(&w->db);
    slot_queue(&g->session, true);
    world_settle(w);
}

/* The owner proposes txid 1. Session a is invited and passes txid 2, which the
 * node has not seen yet. */
static struct world *begin_chain(struct scene *s)
{
    struct world *w = s->world;

    queue(w, s->a);
    guest_last(w, s->owner, 2);
    guest_told(s->a, SESSION_TURN);
    assert_true(turn_take(w->db.slot, w->db.chain.ticket));
    assert_true(pass(w, s->a, w->db.chain.ticket, 3));
    return w;
}

/* Commits all that is proposed, beginning with the owner's transaction. */
static void drain(struct scene *s)
{
    struct world *w = s->world;

    run_node(w);
    world_pass(w, w->env.times.gather_us);
    world_deliver_all(w);
    guest_told(s->owner, SESSION_COMMITTED);
    guest_unlock(w, s->owner, UNLOCK_PUBLISHED);
    world_pass(w, w->env.times.gather_us);
    world_deliver_all(w);
}

static void assert_committed(struct guest *g, uint64_t txid)
{
    assert_int_equal(guest_told(g, SESSION_COMMITTED).position.txid, txid);
    guest_not_told(g);
}

static void assert_chain_has_ended(struct world *w, unsigned accepted)
{
    world_pass(w, 2 * w->env.times.gather_us);
    assert_true(chain_is_idle(&w->db));
    assert_false(turn_look(w->db.slot).active);
    world_assert_free(w);
    assert_int_equal(w->n_accepted, accepted);
    assert_int_equal(w->file.sum, w->log.sum);
}

/* ---- tests --------------------------------------------------------------- */

static void turns_pass_without_a_message_from_the_node(void **state)
{
    struct scene *s = *state;
    struct world *w = begin_chain(s);
    uint64_t ticket = take(w, s->b);

    assert_int_equal(reserve(w, s->c), 0);
    assert_true(pass(w, s->b, ticket, 3));
    write_page(w, s->c, 4);
    drain(s);
    assert_committed(s->a, 2);
    assert_committed(s->b, 3);
    assert_committed(s->c, 4);
    assert_chain_has_ended(w, 4);
}

static void a_holder_may_propose_through_the_socket(void **state)
{
    struct scene *s = *state;
    struct world *w = begin_chain(s);

    take(w, s->b);
    chain_receive(&w->db);
    guest_last(w, s->b, 4);
    assert_int_equal(reserve(w, s->c), 0); /* The buffer lacks that page. */
    drain(s);
    assert_committed(s->a, 2);
    assert_committed(s->b, 3);
    assert_chain_has_ended(w, 3);
}

static void a_waiter_in_the_queue_closes_the_word_and_is_next(void **state)
{
    struct scene *s = *state;
    struct world *w = begin_chain(s);
    uint64_t ticket = take(w, s->b);

    queue(w, s->c);
    assert_true(pass(w, s->b, ticket, 4));
    assert_int_equal(reserve(w, guest_open(w)), 0);
    guest_not_told(s->c);
    run_node(w);
    guest_told(s->c, SESSION_TURN);
    assert_int_equal(turn_look(w->db.slot).session, s->c->session.id);
}

static void a_refused_record_fails_only_its_successors(void **state)
{
    struct scene *s = *state;
    struct world *w = begin_chain(s);

    s->read_only = &s->b->session;
    write_page(w, s->b, 4);
    write_page(w, s->c, 5);
    run_node(w);
    guest_failed(s->b, SESSION_FAILED, REASON_READONLY);
    guest_failed(s->c, SESSION_FAILED, REASON_BUSY);
    assert_int_equal(reserve(w, s->c), 0);
    drain(s);
    assert_committed(s->a, 2);
    assert_chain_has_ended(w, 2);
}

static void a_turn_taken_behind_a_malformed_record_fails(void **state)
{
    struct scene *s = *state;
    struct world *w = begin_chain(s);
    uint64_t ticket;

    write_page(w, s->b, 1); /* Its header does not say WAL mode. */
    ticket = take(w, s->c);
    run_node(w);
    guest_failed(s->b, SESSION_FAILED, REASON_IO);
    assert_true(pass(w, s->c, ticket, 5));
    drain(s);
    guest_failed(s->c, SESSION_FAILED, REASON_BUSY);
    assert_committed(s->a, 2);
    assert_chain_has_ended(w, 2);
}

static struct chain_record *last_record(struct world *w)
{
    uint32_t index = turn_look(w->db.slot).records - 1;

    return &w->db.chain.direct.buffer->records[index % CHAIN_BUFFER_RECORDS];
}

/* Session b has broken the protocol behind txid 2. */
static void assert_only_b_is_dropped(struct scene *s)
{
    drain(s);
    assert_true(s->b->gone);
    assert_false(s->a->gone || s->c->gone);
    assert_committed(s->a, 2);
    assert_chain_has_ended(s->world, 2);
}

/* The decoder of PROPOSE refuses this number, and so does that of entries. */
static void an_invalid_page_number_ends_the_session(void **state)
{
    struct scene *s = *state;

    write_page(begin_chain(s), s->b, UINT32_MAX);
    assert_only_b_is_dropped(s);
}

static void a_record_in_another_name_ends_the_known_holder(void **state)
{
    struct scene *s = *state;
    struct world *w = begin_chain(s);
    uint64_t ticket = take(w, s->b);

    run_node(w);
    assert_true(pass(w, s->b, ticket, 4));
    last_record(w)->session = (uint32_t)s->c->session.id;
    assert_only_b_is_dropped(s);
}

static void the_successor_of_a_wrong_txid_is_answered(void **state)
{
    struct scene *s = *state;
    struct world *w = begin_chain(s);

    write_page(w, s->b, 4);
    last_record(w)->txid++;
    write_page(w, s->c, 5);
    assert_only_b_is_dropped(s);
    guest_failed(s->c, SESSION_FAILED, REASON_BUSY);
}

static void an_overwritten_word_ends_the_known_holder(void **state)
{
    struct scene *s = *state;
    struct world *w = begin_chain(s);

    take(w, s->b);
    run_node(w);
    w->db.slot->turn = 0;
    assert_only_b_is_dropped(s);
}

static void a_foreign_commit_withdraws_a_reservation(void **state)
{
    struct scene *s = *state;
    struct world *w = begin_chain(s);
    uint64_t ticket = reserve(w, s->b);

    run_node(w);
    assert_true(turn_is_reserved(w->db.slot, ticket));
    w->lazy = true; /* The withdrawal must not wait for the next step. */
    world_foreign(w);
    assert_false(turn_take(w->db.slot, ticket));
    assert_int_equal(reserve(w, s->b), 0);
    w->lazy = false;
    run_node(w);
    guest_told(s->owner, SESSION_CONFLICT);
    guest_told(s->a, SESSION_CONFLICT);
    guest_unlock(w, s->owner, UNLOCK_NOTHING);
    assert_chain_has_ended(w, 1);
}

static void a_lease_that_ends_early_withdraws_a_reservation(void **state)
{
    struct scene *s = *state;
    struct world *w = begin_chain(s);
    uint64_t ticket = reserve(w, s->b);

    run_node(w);
    assert_true(turn_is_reserved(w->db.slot, ticket));
    lease_end_earlier(&w->db, w->term + 1);
    assert_false(turn_take(w->db.slot, ticket));
    assert_int_equal(reserve(w, s->b), 0);
}

static void a_recalled_lease_is_released_after_the_last_turn(void **state)
{
    struct scene *s = *state;
    struct world *w = begin_chain(s);
    uint64_t ticket = take(w, s->b);

    world_recall(w, 1);
    world_pass(w, w->env.times.quantum_us);
    drain(s);
    assert_int_equal(w->n_released, 0);
    assert_true(pass(w, s->b, ticket, 4));
    assert_int_equal(reserve(w, s->c), 0);
    run_node(w);
    world_deliver_all(w);
    assert_committed(s->b, 3);
    assert_int_equal(w->n_released, 1);
}

static void an_unused_reservation_ends_with_the_chain(void **state)
{
    struct scene *s = *state;
    struct world *w = begin_chain(s);
    uint64_t ticket = reserve(w, s->b);

    assert_int_not_equal(ticket, 0);
    drain(s);
    assert_chain_has_ended(w, 2);
    assert_false(turn_take(w->db.slot, ticket));
}

static void a_record_without_a_notice_is_found(void **state)
{
    struct scene *s = *state;
    struct world *w = begin_chain(s);
    uint64_t ticket = take(w, s->b);

    drain(s);
    world_pass(w, w->env.times.offer_us);
    assert_true(pass(w, s->b, ticket, 4));
    world_pass(w, w->env.times.offer_us + w->env.times.gather_us);
    world_deliver_all(w);
    assert_committed(s->b, 3);
}

static void disconnect_holder(struct scene *s, bool node_knows_of_turn)
{
    struct world *w = begin_chain(s);
    struct chain_buffer *buffer = w->db.chain.direct.buffer;
    uint64_t ticket;

    run_node(w);
    ticket = take(w, s->b);
    if (node_knows_of_turn) {
        run_node(w);
    }
    guest_close(w, s->b);
    run_node(w);
    assert_ptr_equal(s->freed, buffer);
    assert_true(chain_buffer_is_retired(buffer));
    assert_false(turn_pass(w->db.slot, ticket, false));
    queue(w, s->c);
    guest_told(s->c, SESSION_TURN);
    assert_true(turn_take(w->db.slot, w->db.chain.ticket));
    assert_true(pass(w, s->c, w->db.chain.ticket, 4));
    drain(s);
    assert_committed(s->a, 2);
    assert_committed(s->c, 3);
    assert_chain_has_ended(w, 3);
}

static void a_holder_that_disconnects_retires_the_buffer(void **state)
{
    disconnect_holder(*state, true);
}

static void an_unseen_holder_that_disconnects_retires_the_buffer(void **state)
{
    disconnect_holder(*state, false);
}

static void a_session_without_the_buffer_waits_for_the_lock(void **state)
{
    struct scene *s = *state;
    struct world *w = begin_chain(s);

    s->c->session.lacks_buffer = true;
    queue(w, s->c);
    slot_lock_or_chain(&s->c->session);
    queue(w, s->b);
    guest_not_told(s->c);
    assert_int_equal(reserve(w, guest_open(w)), 0);
    drain(s);
    assert_committed(s->a, 2);
    assert_int_equal(guest_told(s->c, SESSION_GRANT).position.txid, 2);
    guest_not_told(s->b);
}

static void without_memory_for_a_buffer_no_chain_begins(void **state)
{
    struct scene *s = *state;

    s->no_memory = true;
    queue(s->world, s->a);
    guest_last(s->world, s->owner, 2);
    guest_not_told(s->a);
    drain(s);
    guest_told(s->a, SESSION_OFFER);
}

static void a_word_that_is_both_reserved_and_taken_ends_the_chain(void **state)
{
    struct scene *s = *state;
    struct world *w = begin_chain(s);

    run_node(w);
    w->db.slot->turn =
        turn_ticket(999, turn_look(w->db.slot).records) | 1u << 28;
    drain(s);
    assert_chain_has_ended(w, 2);
}

/* Overwrites a few bytes of the word, the records or the page numbers. */
static void scribble(struct world *w, unsigned *seed)
{
    struct chain_buffer *b = w->db.chain.direct.buffer;
    const struct {
        void *bytes;
        size_t len;
    } places[] = {{&w->db.slot->turn, sizeof w->db.slot->turn},
                  {b, offsetof(struct chain_buffer, records[4])},
                  {&b->records[1], 2 * sizeof b->records[0]},
                  {b->numbers, 3 * sizeof b->numbers[0]}};
    size_t which = (size_t)rand_r(seed) % 4;

    for (int n = rand_r(seed) % 4; n >= 0; n--) {
        size_t at = (size_t)rand_r(seed) % places[which].len;
        ((uint8_t *)places[which].bytes)[at] = (uint8_t)rand_r(seed);
    }
}

/* The world checks every accepted transaction against its checksum. */
static void scribble_on_a_chain(struct scene *s, unsigned seed)
{
    struct world *w = begin_chain(s);

    write_page(w, s->b, 4);
    if (seed % 2 == 0) {
        take(w, s->c);
    }
    if (seed % 3 == 0) {
        run_node(w);
    }
    scribble(w, &seed);
    drain(s);
    guest_close(w, s->a);
    guest_close(w, s->b);
    guest_close(w, s->c);
    world_pass(w, 2 * w->env.times.offer_us);
    world_deliver_all(w);
    assert_in_range(w->n_accepted, 1, 3);
    assert_chain_has_ended(w, w->n_accepted);
    guest_owner(w);
}

static void the_node_outlives_random_bytes_in_shared_memory(void **state)
{
    for (unsigned seed = 1; seed <= seeds(3000); seed++) {
        scribble_on_a_chain(*state, seed);
        teardown(state);
        setup(state);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(turns_pass_without_a_message_from_the_node),
        TEST(a_holder_may_propose_through_the_socket),
        TEST(a_waiter_in_the_queue_closes_the_word_and_is_next),
        TEST(a_refused_record_fails_only_its_successors),
        TEST(a_turn_taken_behind_a_malformed_record_fails),
        TEST(an_invalid_page_number_ends_the_session),
        TEST(a_record_in_another_name_ends_the_known_holder),
        TEST(the_successor_of_a_wrong_txid_is_answered),
        TEST(an_overwritten_word_ends_the_known_holder),
        TEST(a_foreign_commit_withdraws_a_reservation),
        TEST(a_lease_that_ends_early_withdraws_a_reservation),
        TEST(a_recalled_lease_is_released_after_the_last_turn),
        TEST(an_unused_reservation_ends_with_the_chain),
        TEST(a_record_without_a_notice_is_found),
        TEST(a_holder_that_disconnects_retires_the_buffer),
        TEST(an_unseen_holder_that_disconnects_retires_the_buffer),
        TEST(a_session_without_the_buffer_waits_for_the_lock),
        TEST(without_memory_for_a_buffer_no_chain_begins),
        TEST(a_word_that_is_both_reserved_and_taken_ends_the_chain),
        TEST(the_node_outlives_random_bytes_in_shared_memory),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
