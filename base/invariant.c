#include "base/invariant.h"

#include <stdlib.h>

#include "base/log.h"

#define LOG_WAIT_MS 1000u

static bool aborts = true;

void invariant_set_fatal(bool fatal)
{
    aborts = fatal;
}

void invariant_failed(struct invariant *site)
{
    if (!site->logged) {
        site->logged = true;
        log_error("assertion_failed",
                  "at=%s:%d why=\"%s does not hold. This is a bug in marmot: "
                  "report it with this log, and run marmot verify\"",
                  site->file, site->line, site->condition);
    }
    if (aborts) {
        log_finish(LOG_WAIT_MS);
        abort();
    }
}
