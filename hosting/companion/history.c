#include "hosting/companion/history.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/file_io.h"
#include "hosting/companion/application.h"

#define FILE_BYTES 160
/* Changes of two hosts within this time belong to one update. */
#define UPDATE_S 86400u

/* The file is one line of decimal numbers (FORMATS.md). */
void history_load(struct application_history *h, int state)
{
    int fd = openat(state, COMPANION_HISTORY, O_RDONLY | O_CLOEXEC);
    char text[FILE_BYTES] = "", *at = text;

    (void)file_read_and_close(fd, text, sizeof text - 1);
    h->has_failed = strtoull(at, &at, 10) != 0;
    h->worked_s = strtoull(at, &at, 10);
    h->worked_version = (uint32_t)strtoull(at, &at, 10);
    h->installed_s = strtoull(at, &at, 10);
    for (size_t i = 0; i < APPLICATION_VERSIONS; i++) {
        h->versions[i] = (uint32_t)strtoull(at, &at, 10);
    }
}

void history_save(const struct application_history *h, int state)
{
    char text[FILE_BYTES];
    size_t len = (size_t)snprintf(
        text, sizeof text, "%d %" PRIu64 " %" PRIu32 " %" PRIu64, h->has_failed,
        h->worked_s, h->worked_version, h->installed_s);

    for (size_t i = 0; i < APPLICATION_VERSIONS; i++) {
        len += (size_t)snprintf(text + len, sizeof text - len, " %" PRIu32 "%s",
                                h->versions[i],
                                i + 1 == APPLICATION_VERSIONS ? "\n" : "");
    }
    (void)application_write_state(state, COMPANION_HISTORY, text, 0600);
}

bool history_note_version(struct application_history *h, uint32_t version,
                          uint64_t now_s)
{
    if (version == 0 || version == h->versions[0]) {
        return false;
    }
    memmove(h->versions + 1, h->versions,
            sizeof h->versions - sizeof *h->versions);
    h->versions[0] = version;
    h->installed_s = now_s;
    return true;
}

/* Different versions alone show nothing, because hosts may have different
 * settings, processors or builds of an image. A standby is behind if:
 *
 *   1. It has a version that the active host has replaced, or
 *   2. It has neither taken part in the active host's last update, nor been
 *      connected or run the application since. */
bool history_is_behind(const struct application_history *standby,
                       const struct application_history *active)
{
    uint32_t version = standby->versions[0];
    bool has_changed = standby->versions[1] != 0;

    if (version == 0 || version == active->versions[0] ||
        active->versions[1] == 0) {
        return false;
    }
    for (size_t i = 1; i < APPLICATION_VERSIONS; i++) {
        if (version == active->versions[i]) {
            return true;
        }
    }
    return standby->installed_s + (has_changed ? UPDATE_S : 0) <
               active->installed_s &&
           standby->worked_s < active->installed_s;
}
