#include "node/sessions/refusal_log.h"

#include "base/clock.h"
#include "base/log.h"
#include "node/sessions/local_databases.h"
#include "node/sessions/refused_programs.h"

#define PERIOD_MS 10000
#define WHY_BYTES 512

void refusal_log_add(struct refusal_log *log, const char *path,
                     const char *text, size_t len)
{
    char why[WHY_BYTES] = "";

    if (local_databases_add_report(text, len, clock_ms())) {
        return;
    }
    if (log_once_per(&log->period, clock_ms(), PERIOD_MS)) {
        log->lines = 0;
    }
    if (log->lines == REFUSAL_LINES_MAX) {
        return;
    }
    log->lines++;
    for (size_t i = 0; i < len && i < sizeof why - 1; i++) {
        why[i] = text[i];
        if (why[i] < ' ' || why[i] > '~' || why[i] == '"') {
            why[i] = '?';
        }
    }
    log_warn("write_refused", "path=%s why=\"%s\"", path, why);
    refused_programs_add_report(path, why);
}
