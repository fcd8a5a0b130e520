#include "vfs/client/guest_local.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/connected_paths.h"
#include "base/linux_calls.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_report.h"
#include "vfs/client/guest_settings.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/path.h"
#include "vfs/shared/wal_format.h"
#include "wire/session.h"

#define SCHEMA_COOKIE_AT 40
#define COMMIT_SIZE_AT 4 /* In a frame's header; 0 unless it is a commit. */
#define REPEAT_MS 4000u
#define RECENT 64u

/* ---- connected paths ----------------------------------------------------- */

static bool is_directory(const char *entry)
{
    return entry[strlen(entry) - 1] == '/';
}

/* Takes the next connected path, as it resolves now. */
static bool next_resolved(const char **list, char entry[PATH_MAX])
{
    char *resolved;

    if (*list == NULL || !connected_paths_next(list, entry)) {
        return false;
    }
    resolved = path_resolve(entry);
    if (resolved != NULL) {
        snprintf(entry, PATH_MAX, "%s%s", resolved,
                 is_directory(entry) && !is_directory(resolved) ? "/" : "");
    }
    free(resolved);
    return true;
}

static bool find_entry(const char *path, char entry[PATH_MAX])
{
    const char *list = guest_settings_paths();

    while (next_resolved(&list, entry)) {
        if (strncmp(path, entry, strlen(entry) + !is_directory(entry)) == 0) {
            return true;
        }
    }
    return false;
}

/* If the directory has its claim, -db-exclude has made the file local. */
bool guest_local_is_refused(const char *path)
{
    char entry[PATH_MAX];

    return find_entry(path, entry) &&
           (!is_directory(entry) || managed_claim_find(entry) == 0);
}

bool guest_local_is_listed(const char *path)
{
    const char *list = guest_settings_paths();
    char entry[PATH_MAX];

    while (list != NULL && connected_paths_next(&list, entry)) {
        if (strcmp(path, entry) == 0) {
            return true;
        }
    }
    return false;
}

/* ---- reports ------------------------------------------------------------- */

void guest_local_init(struct guest_local *l, const char *path,
                      const uint8_t header[DB_HEADER_BYTES])
{
    uint32_t cookie = get_be32(header + SCHEMA_COOKIE_AT);
    struct linux_statx st = {0};
    uint64_t facts[4];

    (void)linux_statx(AT_FDCWD, path, 0, LINUX_STATX_INO | LINUX_STATX_BTIME,
                      &st);
    facts[0] = st.stx_ino;
    facts[1] = (uint64_t)st.stx_btime_sec;
    facts[2] = st.stx_btime_nsec;
    /* Some file systems reuse inodes and have no birth times. */
    facts[3] = cookie != 0 ? cookie : clock_us();
    l->identity = XXH3_64bits(facts, sizeof facts) | 3;
}

static bool is_repetition(const char *path, uint64_t period)
{
    static _Atomic uint64_t recent[RECENT];
    uint64_t hash = XXH3_64bits(path, strlen(path));

    return atomic_exchange(&recent[hash % RECENT], hash + period) ==
           hash + period;
}

/* Any connected path leads to the application's node. */
static void send_report(const struct guest_local *l, const char *path)
{
    const char *list = guest_settings_paths();
    char entry[PATH_MAX], text[GUEST_LOG_BYTES];

    if (find_entry(path, entry)) {
        return; /* The user has excluded the file. */
    }
    snprintf(text, sizeof text, SESSION_REPORT_LOCAL "%" PRIx64 " %s",
             l->identity - !guest_report_has_opened(), path);
    while (next_resolved(&list, entry) && !guest_report_send(entry, text)) {
    }
}

void guest_local_note_commit(const struct guest_local *l, const char *path)
{
    char text[GUEST_LOG_BYTES];
    bool shows = guest_settings_shows_local();

    if (l->identity == 0 ||
        is_repetition(path, shows ? 0 : clock_ms() / REPEAT_MS)) {
        return;
    }
    if (shows) {
        snprintf(
            text, sizeof text,
            "%s is a local database, so other hosts do not get its changes",
            path);
        guest_log_print(text);
    } else {
        send_report(l, path);
    }
}

/* Without a WAL, a commit writes the first page for its change counter. */
void guest_local_note_write(const struct guest_local *l, const char *path,
                            int64_t offset)
{
    if (offset == 0 && !l->has_wal) {
        guest_local_note_commit(l, path);
    }
}

void guest_local_note_wal_write(struct guest_local *l, const char *path,
                                const void *bytes, size_t len)
{
    if (len == WAL_FRAME_HEADER_BYTES &&
        get_be32((const uint8_t *)bytes + COMMIT_SIZE_AT) != 0) {
        l->has_wal = true;
        guest_local_note_commit(l, path);
    }
}
