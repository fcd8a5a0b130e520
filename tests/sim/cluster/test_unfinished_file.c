/* A program dies while it writes the first transaction to a new file. Random
 * runs write that transaction in one step, so these runs write a part of it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/sim/cluster/calm.h"
#include "vfs/shared/creation_mark.h"

#define STEPS_MAX 200000

/* Does what write_body() in vfs/client/guest_create.c does before its last
 * sync. Returns the accepted content. */
static struct file_state begin_copy(struct sim *s)
{
    static const char mark[SIM_PAGE] = CREATION_MARK;
    struct guest *g = s->nodes[A].guests[0];
    sqlite3_file *file;

    guest_ask(g);
    for (unsigned i = 0; i < STEPS_MAX && g->state != GUEST_PUBLISHING; i++) {
        pass(s, 20);
    }
    assert_int_equal(g->state, GUEST_PUBLISHING);
    file = g->program.empty;
    assert_non_null(file);
    fs_as_program = true;
    file->pMethods->xWrite(file, mark, sizeof mark, 0);
    file->pMethods->xSync(file, SQLITE_SYNC_NORMAL);
    file->pMethods->xWrite(file, g->next.images[1], SIM_PAGE, SIM_PAGE);
    fs_as_program = false;
    return g->next;
}

enum victim { PROGRAM, PROGRAM_AND_NODE, HOST };

static void recovers(enum victim victim)
{
    for (unsigned voters = 1; voters <= 3; voters += 2) {
        struct sim *s = start(create(voters, 0));
        struct file_state content = begin_copy(s);

        if (victim != PROGRAM) {
            node_kill(&s->nodes[A], victim == HOST);
        }
        s->nodes[A].guests[0]->asked = 0;
        guest_kill(s->nodes[A].guests[0]);
        if (victim != PROGRAM) {
            node_start(&s->nodes[A]);
        }
        assert_converges(s);
        for (unsigned i = 0; i < voters; i++) {
            assert_true(pages_are_same(file_now(file_of(s, i)), &content));
        }
        finish(s, A);
    }
}

static void the_node_writes_the_file_of_a_dead_program(void **state)
{
    (void)state;
    recovers(PROGRAM);
}

static void the_node_writes_it_after_its_own_crash(void **state)
{
    (void)state;
    recovers(PROGRAM_AND_NODE);
}

static void the_node_writes_it_after_a_power_cut(void **state)
{
    (void)state;
    recovers(HOST);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_node_writes_the_file_of_a_dead_program),
        cmocka_unit_test(the_node_writes_it_after_its_own_crash),
        cmocka_unit_test(the_node_writes_it_after_a_power_cut),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
