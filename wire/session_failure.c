#include "wire/session_failure.h"

static const char conflict_text[] =
    "the write lock was lost in a failure, or after -idle-seconds without "
    "activity. Repeat the transaction";

static bool is_part_of_commit(uint8_t request)
{
    return request == SESSION_PROPOSE || request == SESSION_RESUME ||
           request == SESSION_OUTCOME || request == SESSION_CONFIRM;
}

struct session_message session_failure_reword(
    uint8_t request, const struct session_message *answer)
{
    struct session_message m = *answer;

    if (!is_part_of_commit(request)) {
        return m;
    }
    if (m.kind == SESSION_CONFLICT) {
        m.kind = request == SESSION_CONFIRM ? SESSION_REFUSED : SESSION_FAILED;
        m.refused = (struct session_refused){REASON_IO, conflict_text,
                                             sizeof conflict_text - 1};
    } else if ((m.kind == SESSION_FAILED || m.kind == SESSION_REFUSED) &&
               m.refused.reason == REASON_BUSY) {
        m.refused.reason = REASON_IO;
    }
    return m;
}
