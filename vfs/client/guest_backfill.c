#include "vfs/client/guest_backfill.h"

#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/limits.h"
#include "base/sidecar.h"
#include "vfs/client/guest_db.h"
#include "vfs/client/guest_fork.h"
#include "vfs/client/guest_talk.h"

constexpr unsigned REMEMBERED_MAX = 1024;
constexpr unsigned FIRST_CLOSES = 8;
constexpr uint64_t LONG_CONNECTION_US = 1000000;
/* The node gets this much time, plus the time to copy the WAL. */
constexpr uint32_t WAIT_MS = 1000;
constexpr uint32_t WAL_BYTES_PER_MS = 16384;
constexpr int ASK_AGAIN_MS = 10;

struct remembered {
    uint64_t dev, inode;
    char *path; /* It is owned, and NULL once the database is backfilled. */
};

/* A ring of the databases with commits, in which the newest replaces the
 * oldest. Nothing is asked of a node while the mutex is held. */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct remembered ring[REMEMBERED_MAX];
static unsigned used, next, closes;

/* The parent backfills its own commits. Its paths stay allocated, because
 * another thread may have been changing the ring. */
static void forget_in_child(void)
{
    mutex = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    used = next = closes = 0;
}

__attribute__((constructor)) static void watch_forks(void)
{
    (void)pthread_atfork(NULL, NULL, forget_in_child);
}

static struct remembered *find(const struct guest_db *db)
{
    for (unsigned i = 0; i < used; i++) {
        if (ring[i].inode == db->inode && ring[i].dev == db->dev) {
            return &ring[i];
        }
    }
    return NULL;
}

void guest_backfill_note_commit(const struct guest_db *db)
{
    struct remembered *r;

    pthread_mutex_lock(&mutex);
    r = find(db);
    if (r == NULL) {
        r = &ring[next];
        free(next < used ? r->path : NULL);
        *r = (struct remembered){.dev = db->dev, .inode = db->inode};
        used += used < REMEMBERED_MAX;
        next = (next + 1) % REMEMBERED_MAX;
    }
    if (r->path == NULL || strcmp(r->path, db->path) != 0) {
        free(r->path);
        r->path = strdup(db->path);
    }
    pthread_mutex_unlock(&mutex);
}

/* A read of the node's own, as for the archive, delays the backfill. */
static void ask(struct guest_client *c, const struct session_hello *hello,
                off_t wal_bytes)
{
    struct session_wait wait = {
        .timeout_ms = WAIT_MS + (uint32_t)(wal_bytes / WAL_BYTES_PER_MS)};
    uint64_t until_us = guest_talk_in_ms(wait.timeout_ms);
    char text[TEXT_MAX + 1];
    bool complete;

    if (guest_client_await_ready(c, hello, &wait.timeout_ms) != 0 ||
        c->slot == NULL || !slot_takes_backfill(c->slot, c->token.start)) {
        return;
    }
    while (guest_client_ask(c, hello, SESSION_BACKFILL, &wait, text,
                            &complete) == 0 &&
           strcmp(text, SESSION_CHECKPOINT_DELAYED) == 0 &&
           clock_us() < until_us) {
        (void)poll(NULL, 0, ASK_AGAIN_MS);
    }
}

/* Takes `path`. Returns false if the node runs, but does not answer. */
static bool backfill(char *path)
{
    char socket[PATH_MAX + 16], wal[PATH_MAX + 16];
    struct session_hello hello = {.pid = (uint32_t)getpid(),
                                  .method = METHOD_NO_PROGRAM};
    struct guest_client c;
    struct stat st;
    bool answers;

    sidecar_path(socket, sizeof socket, path, SIDECAR_SOCKET);
    sidecar_path(wal, sizeof wal, path, SIDECAR_WAL);
    guest_client_init(&c, socket);
    if (stat(path, &st) == 0) {
        hello.dev = st.st_dev;
        hello.inode = st.st_ino;
    }
    if (hello.inode != 0 && stat(wal, &st) == 0) {
        ask(&c, &hello, st.st_size);
    }
    answers = !c.timed_out;
    guest_client_close(&c);
    free(path);
    return answers;
}

static char *take_path(struct remembered *r)
{
    char *path = r->path;

    r->path = NULL;
    return path;
}

void guest_backfill_at_close(const struct guest_db *db)
{
    struct remembered *r;
    char *path = NULL;

    if (!db->managed || db->pid != guest_fork_pid()) {
        return;
    }
    pthread_mutex_lock(&mutex);
    r = find(db);
    if (r != NULL && r->path != NULL &&
        (closes < FIRST_CLOSES ||
         clock_us() - db->opened_us >= LONG_CONNECTION_US)) {
        closes += closes < FIRST_CLOSES;
        path = take_path(r);
    }
    pthread_mutex_unlock(&mutex);
    if (path != NULL) {
        (void)backfill(path);
    }
}

/* A frozen node delays the exit once, and not once for each database. */
__attribute__((destructor)) void guest_backfill_all(void)
{
    bool goes_on = true;

    for (unsigned i = 0; goes_on; i++) {
        char *path;

        /* A signal handler may call exit() while its thread has the mutex. */
        if (pthread_mutex_timedlock(
                &mutex, &(struct timespec){.tv_sec = time(NULL) + 2}) != 0) {
            return;
        }
        goes_on = i < used;
        path = goes_on ? take_path(&ring[i]) : NULL;
        pthread_mutex_unlock(&mutex);
        if (path != NULL) {
            goes_on = backfill(path);
        }
    }
}
