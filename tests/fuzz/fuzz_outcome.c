/* MESSAGE_OUTCOME: a message that decodes must encode to the same bytes. */
#include "tests/fuzz/fuzz.h"
#include "wire/outcome.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct outcome_message m;
    struct buf out;

    if (outcome_message_decode(data, size, &m) == 0) {
        buf_init(&out, OUTCOME_MESSAGE_BYTES);
        CHECK(outcome_message_encode(&m, &out) == 0);
        check_equal(&out, data, size);
        buf_close(&out);
    }
    return 0;
}
