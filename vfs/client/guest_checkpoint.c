#include "vfs/client/guest_checkpoint.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/limits.h"
#include "base/sidecar.h"
#include "vfs/chain/guest_results.h"
#include "vfs/client/guest_db.h"
#include "vfs/client/guest_lock.h"
#include "vfs/client/guest_talk.h"
#include "vfs/shared/managed.h"

/* This is SQLite's default for wal_autocheckpoint. */
#define AUTOMATIC_FRAMES 1000u
/* The automatic checkpoint follows its commit at once. Once a connection is
 * known to make them, the limit allows for a busy host. */
#define SUSPECTED_US 1000u
#define KNOWN_US 100000u
#define COPY_WAIT_MS 30000u
#define INDEX_FRAMES_AT 16

static bool is_supported(struct guest_client *c,
                         const struct session_hello *hello)
{
    return guest_client_ready(c, hello) == 0 && c->slot != NULL &&
           slot_checkpoints(c->slot, c->token.start);
}

/* Sets *complete if the database file now has the whole WAL. Returns false if
 * the node cannot be asked. */
static bool ask_to_copy(struct guest_client *c,
                        const struct session_hello *hello, bool *complete)
{
    const struct session_wait wait = {.timeout_ms = COPY_WAIT_MS};
    char text[TEXT_MAX + 1];

    c->parked = false; /* An offer of the write lock may be skipped here. */
    return is_supported(c, hello) &&
           guest_client_ask(c, hello, SESSION_CHECKPOINT, &wait, text,
                            complete) == 0;
}

static bool follows_commit(const struct guest_checkpoint *k, uint64_t limit_us)
{
    uint64_t due_us = __atomic_load_n(&k->due_us, __ATOMIC_RELAXED);

    return due_us != 0 && clock_us() - due_us < limit_us;
}

void guest_checkpoint_after_commit(struct guest_db *db)
{
    db->checkpoint.committed = false;
    __atomic_store_n(&db->checkpoint.due_us,
                     db->commit_frame >= AUTOMATIC_FRAMES ? clock_us() : 0,
                     __ATOMIC_RELAXED);
}

bool guest_checkpoint_looks_automatic(struct guest_db *db)
{
    struct guest_checkpoint *k = &db->checkpoint;

    return __atomic_load_n(&k->has_automatic, __ATOMIC_RELAXED) &&
           follows_commit(k, KNOWN_US) &&
           __atomic_exchange_n(&k->due_us, 0, __ATOMIC_RELAXED) != 0;
}

int guest_checkpoint_begin(struct guest_db *db)
{
    struct guest_checkpoint *k = &db->checkpoint;
    struct session_hello hello = guest_db_hello(db);
    bool complete, expected = guest_checkpoint_looks_automatic(db);

    /* Within the committing step there is no doubt, and a refusal saves SQLite
     * from sorting the whole WAL. */
    if (k->active || (expected && !db->compiled_in && db->client.user != NULL &&
                      guest_results_in_step(db))) {
        return SQLITE_BUSY;
    }
    k->automatic = expected || follows_commit(k, SUSPECTED_US);
    __atomic_store_n(&k->due_us, 0, __ATOMIC_RELAXED);
    k->active = k->automatic ? is_supported(&db->client, &hello)
                             : ask_to_copy(&db->client, &hello, &complete);
    return k->active ? SQLITE_OK : SQLITE_BUSY;
}

/* On a replica, or without a majority, it is enough that the node appends
 * nothing. */
static int take_write_lock(struct guest_db *db)
{
    struct guest_checkpoint *k = &db->checkpoint;
    int rc = guest_lock_for_checkpoint(db, false);

    if (rc != SQLITE_OK && !db->client.parked) {
        rc = guest_lock_for_checkpoint(db, true);
        k->local = rc == SQLITE_OK;
    }
    return rc;
}

int guest_checkpoint_lock_write(struct guest_db *db)
{
    struct guest_checkpoint *k = &db->checkpoint;
    struct session_hello hello = guest_db_hello(db);
    bool complete = false;

    k->automatic = false;
    k->blocking = true;
    if (!db->writer && take_write_lock(db) != SQLITE_OK) {
        return SQLITE_BUSY;
    }
    k->holds = true;
    /* If the session has ended, the lock is lost and has to be taken again. */
    if (!guest_client_alive(&db->client) ||
        !ask_to_copy(&db->client, &hello, &complete) || !db->client.granted) {
        (void)guest_unlock_write(db);
        return SQLITE_BUSY;
    }
    k->granted = complete;
    return complete ? SQLITE_OK : SQLITE_BUSY;
}

/* SQLite's own call to truncate the WAL is ignored, because it cannot be told
 * from the one for journal_size_limit. */
static void truncate_empty_wal(const struct guest_db *db)
{
    uint8_t header[INDEX_HEADER_BYTES];
    char path[PATH_MAX + 8];
    uint32_t frames;

    if (!guest_db_index_header(db, header)) {
        return;
    }
    memcpy(&frames, header + INDEX_FRAMES_AT, sizeof frames);
    if (frames == 0) {
        sidecar_path(path, sizeof path, db->path, SIDECAR_WAL);
        (void)!truncate(path, 0); /* Otherwise the node shortens it later. */
    }
}

void guest_checkpoint_unlock_write(struct guest_db *db)
{
    struct guest_checkpoint *k = &db->checkpoint;

    if (k->resets) {
        truncate_empty_wal(db);
    }
    k->holds = k->local = k->granted = k->resets = false;
}

void guest_checkpoint_end(struct guest_db *db)
{
    struct guest_checkpoint *k = &db->checkpoint;

    if (k->holds && !k->granted) {
        (void)guest_unlock_write(db);
    }
    if (k->automatic) {
        __atomic_store_n(&k->has_automatic, true, __ATOMIC_RELAXED);
    }
    k->active = k->automatic = k->blocking = false;
}

bool guest_checkpoint_pauses_writers(const struct guest_db *db)
{
    return db->client.slot != NULL &&
           slot_is_paused(db->client.slot, db->client.offsets.us);
}

void guest_checkpoint_note_commit(struct guest_db *db, const struct proposal *p)
{
    /* SQLite never writes the page at 1 GiB that holds its locks. */
    db->checkpoint.rewrote |= p->count >= p->db_pages - p->db_pages / 16384;
}

void guest_checkpoint_at_close(struct guest_db *db)
{
    struct session_hello hello = guest_db_hello(db);
    bool complete;

    if (db->checkpoint.rewrote && db->commit_frame != 0 && !db->writer &&
        db->program == 0 && db->pid == getpid() &&
        guest_client_alive(&db->client)) {
        (void)ask_to_copy(&db->client, &hello, &complete);
    }
}

bool guest_checkpoint_path(const char *path)
{
    char *marker = guest_path_marker(path);
    bool complete = false;
    struct guest_client c;
    struct stat st;

    if (marker != NULL && guest_path_managed(marker) && stat(path, &st) == 0 &&
        st.st_size > 0) {
        struct session_hello hello = {
            .dev = st.st_dev, .inode = st.st_ino, .pid = (uint32_t)getpid()};

        guest_client_init(&c, marker);
        (void)ask_to_copy(&c, &hello, &complete);
        guest_client_close(&c);
    }
    free(marker);
    return complete;
}

static void checkpoint_file(int fd)
{
    char self[32], target[PATH_MAX];
    ssize_t len;

    snprintf(self, sizeof self, "/proc/self/fd/%d", fd);
    len = readlink(self, target, sizeof target - 1);
    if (len > 0) {
        target[len] = '\0';
        (void)guest_checkpoint_path(target);
    }
}

void guest_checkpoint_before_copy(int fd)
{
    static _Thread_local bool busy; /* The request itself opens files. */

    if (managed_has_mark(fd) && !busy) {
        busy = true;
        checkpoint_file(fd);
        busy = false;
    }
}
