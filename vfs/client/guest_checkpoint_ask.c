/* Asks the node for a checkpoint, so that the database file alone is complete.
 */
#include <poll.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/limits.h"
#include "base/path.h"
#include "base/sidecar.h"
#include "vfs/client/guest_backfill.h"
#include "vfs/client/guest_checkpoint.h"
#include "vfs/client/guest_db.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_talk.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/marker.h"
#include "vfs/shared/wal_format.h"

#define COPY_WAIT_MS 30000u
#define ASK_AGAIN_MS 10

enum answer {
    ANSWER_NONE, /* No node that supports the request is running. */
    ANSWER_LATE, /* The node runs, but has not answered in time. */
    ANSWER_DELAYED,
    ANSWER_INCOMPLETE,
    ANSWER_COMPLETE
};

bool guest_checkpoint_is_supported(struct guest_client *c,
                                   const struct session_hello *hello)
{
    return guest_client_ready(c, hello) == 0 && c->slot != NULL &&
           slot_confirms(c->slot, c->token.start);
}

static enum answer ask(struct guest_client *c,
                       const struct session_hello *hello)
{
    struct session_wait wait = {.timeout_ms = COPY_WAIT_MS};
    char text[TEXT_MAX + 1];
    bool complete;
    int rc;

    c->parked = false; /* An offer of the write lock may be skipped here. */
    c->timed_out = false;
    rc = guest_client_await_ready(c, hello, &wait.timeout_ms);
    if (rc == 0 && !guest_checkpoint_is_supported(c, hello)) {
        return ANSWER_NONE;
    }
    if (rc == 0) {
        rc = guest_client_ask(c, hello, SESSION_CHECKPOINT, &wait, text,
                              &complete);
    }
    if (rc != 0) {
        return c->timed_out ? ANSWER_LATE : ANSWER_NONE;
    }
    if (strcmp(text, SESSION_CHECKPOINT_DELAYED) == 0) {
        return ANSWER_DELAYED;
    }
    return complete ? ANSWER_COMPLETE : ANSWER_INCOMPLETE;
}

static bool is_final(enum answer answer)
{
    return answer != ANSWER_LATE && answer != ANSWER_DELAYED;
}

/* A checkpoint can take long, but a running node answers a greeting, and a
 * request for the position, at once. */
static bool is_frozen(struct guest_client *c, const struct session_hello *hello,
                      uint32_t wait_ms)
{
    char text[TEXT_MAX + 1];
    bool was_connected = c->fd >= 0, ok;

    c->parked = c->timed_out = false;
    if (guest_client_await_ready(c, hello, &wait_ms) == 0 && was_connected) {
        (void)guest_client_ask(c, hello, SESSION_POSITION, NULL, text, &ok);
    }
    return c->timed_out;
}

static enum answer await_checkpoint(struct guest_client *c,
                                    const struct session_hello *hello)
{
    uint64_t until_us = guest_talk_in_ms(COPY_WAIT_MS);
    enum answer answer = ask(c, hello);

    while (!is_final(answer) && clock_us() < until_us) {
        (void)poll(NULL, 0, ASK_AGAIN_MS);
        answer = ask(c, hello);
    }
    return answer;
}

bool guest_checkpoint_ask(struct guest_client *c,
                          const struct session_hello *hello, bool *complete)
{
    enum answer answer = ask(c, hello);

    *complete = answer == ANSWER_COMPLETE;
    return answer != ANSWER_NONE && answer != ANSWER_LATE;
}

void guest_checkpoint_note_commit(struct guest_db *db, const struct proposal *p)
{
    /* SQLite never writes the page at 1 GiB that holds its locks. */
    db->checkpoint.rewrote |= p->count >= p->db_pages - p->db_pages / 16384;
}

void guest_checkpoint_at_close(struct guest_db *db)
{
    struct session_hello hello = {
        .dev = db->dev, .inode = db->inode, .pid = (uint32_t)db->pid};

    if (db->checkpoint.rewrote && db->commit_frame != 0 && !db->writer &&
        db->client.fd >= 0) {
        db->checkpoint.rewrote = false;
        if (!is_frozen(&db->client, &hello, ANSWER_WAIT_MS)) {
            (void)await_checkpoint(&db->client, &hello);
        }
    }
    guest_backfill_at_close(db);
}

static bool has_empty_wal(const char *path)
{
    char wal[PATH_MAX + 16];
    struct stat st;

    return stat(sidecar_path(wal, sizeof wal, path, SIDECAR_WAL), &st) == 0 &&
           st.st_size <= WAL_HEADER_BYTES;
}

static enum answer checkpoint_path(const char *path)
{
    char marker[PATH_MAX + 16];
    enum answer answer = ANSWER_NONE;
    struct guest_client c;
    struct stat st;

    sidecar_path(marker, sizeof marker, path, SIDECAR_SOCKET);
    if (stat(marker, &st) == 0 && marker_is_valid(marker, &st) &&
        stat(path, &st) == 0 && st.st_size > 0) {
        struct session_hello hello = {
            .dev = st.st_dev, .inode = st.st_ino, .pid = (uint32_t)getpid()};
        bool is_complete = has_empty_wal(path);

        guest_client_init(&c, marker);
        if (!is_frozen(&c, &hello, is_complete ? 0 : ANSWER_WAIT_MS)) {
            answer = await_checkpoint(&c, &hello);
        } else {
            answer = is_complete ? ANSWER_COMPLETE : ANSWER_LATE;
        }
        guest_client_close(&c);
    }
    return answer;
}

bool guest_checkpoint_path(const char *path)
{
    return checkpoint_path(path) == ANSWER_COMPLETE;
}

static bool checkpoint_file(int fd)
{
    char target[PATH_MAX];

    if (!path_read_link(path_of_fd(fd).text, target) ||
        is_final(checkpoint_path(target))) {
        return true;
    }
    guest_log(
        SQLITE_BUSY,
        "%s cannot be copied now, because its node is frozen, or too busy to "
        "checkpoint it. Try again, or use marmot backup",
        target);
    return false;
}

bool guest_checkpoint_before_copy(int fd)
{
    static _Thread_local bool busy; /* The request itself opens files. */
    bool may_read = true;

    if (managed_has_mark(fd) && !busy) {
        busy = true;
        may_read = checkpoint_file(fd);
        busy = false;
    }
    return may_read;
}
