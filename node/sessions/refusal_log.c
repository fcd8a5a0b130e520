#include "node/sessions/refusal_log.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/escape.h"
#include "base/log.h"
#include "node/hosting/local_databases.h"
#include "node/hosting/stored_files.h"
#include "node/sessions/refused_programs.h"
#include "wire/session.h"

#define PERIOD_MS 10000
#define WHY_BYTES 512

void refusal_log_add(struct refusal_log *log, const char *path,
                     const char *text, size_t len)
{
    size_t skip = strlen(SESSION_REPORT_RESTART);
    char why[WHY_BYTES];

    if (local_databases_add_report(text, len, clock_ms()) ||
        stored_files_add_report(text, len)) {
        return;
    }
    if (log_once_per(&log->period, clock_ms(), PERIOD_MS)) {
        log->lines = 0;
    }
    if (log->lines == REFUSAL_LINES_MAX) {
        return;
    }
    log->lines++;
    snprintf(why, sizeof why, "%.*s", (int)len, text);
    escape_text(why, sizeof why);
    /* A quote would end the value in the log. */
    for (char *at = why; (at = strchr(at, '"')) != NULL;) {
        *at = '\'';
    }
    if (strncmp(why, SESSION_REPORT_RESTART, skip) == 0) {
        log_warn("program_restarted", "path=%s why=\"%s\"", path, why + skip);
        refused_programs_add_restart(path, why + skip);
    } else {
        log_warn("write_refused", "path=%s why=\"%s\"", path, why);
        refused_programs_add_report(path, why);
    }
}
