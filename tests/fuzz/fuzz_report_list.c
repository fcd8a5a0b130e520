/* MESSAGE_REPORT_CHANGES: an accepted message lies within its bytes, and a list
 * that gains and loses its records ends with the digest of an empty list. */
#include <string.h>

#include "tests/fuzz/fuzz.h"
#include "wire/report_list.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct report_list list = {0};
    struct report_changes c;
    struct uuid db;

    if (report_changes_decode(data, size, &c) != 0) {
        return 0;
    }
    if (c.removed + c.n_removed * sizeof db != data + size) {
        CHECK(false);
    }
    for (unsigned i = 0; i < c.n_records; i++) {
        (void)report_list_put(&list, c.records + i * c.size, c.size);
    }
    for (unsigned i = 0; i < c.n_records; i++) {
        memcpy(&db, c.records + i * c.size, sizeof db);
        (void)report_list_remove(&list, &db);
    }
    if (list.count != 0 || list.digest != 0) {
        CHECK(false);
    }
    report_list_close(&list);
    return 0;
}
