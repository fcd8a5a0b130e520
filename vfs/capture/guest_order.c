#include "vfs/capture/guest_order.h"

#include "base/err.h"
#include "vfs/capture/guest_trial.h"
#include "vfs/client/guest_sqlite.h"

#define LAST_HEADER_FIRST 3054001
#define FIRST_PAGE_FIRST 3055000

static enum capture_order order;
static bool unknown;

static bool fits(void)
{
    return guest_trial(order) != ERR_VERSION;
}

void guest_order_find(void)
{
    int version = sqlite3_libversion_number();

    unknown = false;
    order =
        version < FIRST_PAGE_FIRST ? CAPTURE_HEADER_FIRST : CAPTURE_PAGE_FIRST;
    if (version <= LAST_HEADER_FIRST || version == FIRST_PAGE_FIRST || fits()) {
        return;
    }
    order =
        order == CAPTURE_PAGE_FIRST ? CAPTURE_HEADER_FIRST : CAPTURE_PAGE_FIRST;
    unknown = !fits();
}

bool guest_order_known(void)
{
    return !unknown;
}

enum capture_order guest_order(void)
{
    return order;
}
