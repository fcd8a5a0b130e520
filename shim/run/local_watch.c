#include "shim/run/local_watch.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file_io.h"
#include "base/sidecar.h"
#include "shim/run/late_claim.h"
#include "shim/run/served.h"
#include "vfs/client/guest_local.h"
#include "vfs/client/guest_settings.h"

#define WATCHES_MAX 256u

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct watch {
    char *path;
    struct caller caller;
    struct guest_local local;
    uint64_t modified_ns;
    int lock;        /* This belongs to late_claim_update_lock(). */
    bool was_opened; /* The program may still be creating the WAL. */
} watches[WATCHES_MAX];
static unsigned count;

/* Returns false if the file is neither empty nor a database. */
static bool identify(struct guest_local *local, const char *path)
{
    uint8_t header[DB_HEADER_BYTES] = {0};
    ssize_t len =
        file_read_start(path, O_NONBLOCK | O_NOCTTY, header, sizeof header);

    if (len < 0) {
        return false;
    }
    guest_local_init(local, path, header);
    return len == 0 || db_header_has_magic(header);
}

void local_watch_journal(const char *path)
{
    struct guest_local local = {0};

    if (identify(&local, path)) {
        guest_local_note_commit(&local, path);
    }
}

/* A reader creates an empty WAL, which is no change. Returns 0 without a file.
 */
static uint64_t modified_ns(const char *path, bool *has_wal)
{
    char wal[PATH_MAX];
    struct stat st;

    *has_wal = stat(sidecar_path(wal, sizeof wal, path, SIDECAR_WAL), &st) == 0;
    return (*has_wal && st.st_size > 0) || stat(path, &st) == 0
               ? (uint64_t)st.st_mtim.tv_sec * 1000000000 +
                     (uint64_t)st.st_mtim.tv_nsec
               : 0;
}

/* Returns true if the database has a WAL. */
static bool compare(struct watch *w)
{
    bool has_wal;
    uint64_t now_ns = modified_ns(w->path, &has_wal);

    if (now_ns != 0 && now_ns != w->modified_ns) {
        w->modified_ns = now_ns;
        guest_local_note_commit(&w->local, w->path);
    }
    return has_wal;
}

static bool add(const char *path, const struct caller *caller)
{
    struct watch *w = &watches[count];
    bool has_wal;

    *w = (struct watch){.path = strdup(path),
                        .lock = -1,
                        .modified_ns = modified_ns(path, &has_wal)};
    if (w->path == NULL || !caller_copy(&w->caller, caller)) {
        free(w->path);
        return false;
    }
    count++;
    served_changed();
    return true;
}

void local_watch_wal(const char *path, const struct caller *caller)
{
    struct guest_local local = {0};
    bool reports = guest_settings_paths() != NULL;
    unsigned i = 0;

    if (reports && !identify(&local, path)) {
        return;
    }
    pthread_mutex_lock(&mutex);
    while (i < count && strcmp(watches[i].path, path) != 0) {
        i++;
    }
    if (i < count || (count < WATCHES_MAX && add(path, caller))) {
        if (reports) {
            (void)compare(&watches[i]);
        }
        watches[i].local = local;
        watches[i].was_opened = true;
    }
    pthread_mutex_unlock(&mutex);
}

void local_watch_flush(void)
{
    pthread_mutex_lock(&mutex);
    for (unsigned i = count; i-- > 0;) {
        struct watch *w = &watches[i];
        bool stays = w->was_opened;

        if (caller_enter(&w->caller)) {
            stays = compare(w) || stays;
            late_claim_update_lock(w->path, &w->lock);
            caller_leave(&w->caller);
        }
        w->was_opened = false;
        if (!stays) {
            close_if_open(w->lock);
            free(w->path);
            caller_close(&w->caller);
            *w = watches[--count];
        }
    }
    pthread_mutex_unlock(&mutex);
}

void local_watch_poll(int *timeout_ms)
{
    static uint64_t due_ms;
    uint64_t now_ms = clock_ms();
    int left_ms;

    if (now_ms >= due_ms) {
        due_ms = now_ms + LATE_CLAIM_INTERVAL_MS;
        local_watch_flush();
    }
    left_ms = (int)(due_ms - now_ms);
    pthread_mutex_lock(&mutex);
    if (count > 0 && (*timeout_ms < 0 || left_ms < *timeout_ms)) {
        *timeout_ms = left_ms;
    }
    pthread_mutex_unlock(&mutex);
}
