#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "wire/session_failure.h"

static struct session_message reword(uint8_t request, uint8_t kind,
                                     uint8_t reason)
{
    struct session_message m = {.kind = kind, .refused = {reason, "why", 3}};

    return session_failure_reword(request, &m);
}

static void assert_answer(struct session_message m, uint8_t kind,
                          uint8_t reason)
{
    assert_int_equal(m.kind, kind);
    assert_int_equal(m.refused.reason, reason);
    assert_true(m.refused.len > 0);
}

static void a_failed_commit_is_never_a_conflict_or_busy(void **state)
{
    const uint8_t requests[] = {SESSION_PROPOSE, SESSION_RESUME,
                                SESSION_OUTCOME};

    (void)state;
    for (size_t i = 0; i < sizeof requests; i++) {
        assert_answer(reword(requests[i], SESSION_CONFLICT, 0), SESSION_FAILED,
                      REASON_IO);
        assert_answer(reword(requests[i], SESSION_FAILED, REASON_BUSY),
                      SESSION_FAILED, REASON_IO);
    }
}

/* Released libraries take FAILED for a broken connection here. */
static void a_failed_confirmation_is_a_refusal(void **state)
{
    (void)state;
    assert_answer(reword(SESSION_CONFIRM, SESSION_CONFLICT, 0), SESSION_REFUSED,
                  REASON_IO);
    assert_answer(reword(SESSION_CONFIRM, SESSION_REFUSED, REASON_BUSY),
                  SESSION_REFUSED, REASON_IO);
}

static void other_answers_are_unchanged(void **state)
{
    (void)state;
    assert_answer(reword(SESSION_LOCK, SESSION_REFUSED, REASON_BUSY),
                  SESSION_REFUSED, REASON_BUSY);
    assert_answer(reword(SESSION_PROPOSE, SESSION_FAILED, REASON_FULL),
                  SESSION_FAILED, REASON_FULL);
    assert_int_equal(reword(SESSION_PROPOSE, SESSION_UNKNOWN, 0).kind,
                     SESSION_UNKNOWN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_failed_commit_is_never_a_conflict_or_busy),
        cmocka_unit_test(a_failed_confirmation_is_a_refusal),
        cmocka_unit_test(other_answers_are_unchanged),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
