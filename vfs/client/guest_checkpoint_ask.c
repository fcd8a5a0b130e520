/* Asks the node for a checkpoint, so that the database file alone is complete.
 */
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/sidecar.h"
#include "vfs/client/guest_checkpoint.h"
#include "vfs/client/guest_db.h"
#include "vfs/client/guest_talk.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/marker.h"

#define COPY_WAIT_MS 30000u

bool guest_checkpoint_is_supported(struct guest_client *c,
                                   const struct session_hello *hello)
{
    return guest_client_ready(c, hello) == 0 && c->slot != NULL &&
           slot_checkpoints(c->slot, c->token.start);
}

bool guest_checkpoint_ask(struct guest_client *c,
                          const struct session_hello *hello, bool *complete)
{
    const struct session_wait wait = {.timeout_ms = COPY_WAIT_MS};
    char text[TEXT_MAX + 1];

    c->parked = false; /* An offer of the write lock may be skipped here. */
    return guest_checkpoint_is_supported(c, hello) &&
           guest_client_ask(c, hello, SESSION_CHECKPOINT, &wait, text,
                            complete) == 0;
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
    bool complete;

    if (db->checkpoint.rewrote && db->commit_frame != 0 && !db->writer &&
        db->client.fd >= 0) {
        db->checkpoint.rewrote = false;
        (void)guest_checkpoint_ask(&db->client, &hello, &complete);
    }
}

bool guest_checkpoint_path(const char *path)
{
    char marker[PATH_MAX + 16];
    bool complete = false;
    struct guest_client c;
    struct stat st;

    sidecar_path(marker, sizeof marker, path, SIDECAR_SOCKET);
    if (stat(marker, &st) == 0 && marker_is_valid(marker, &st) &&
        stat(path, &st) == 0 && st.st_size > 0) {
        struct session_hello hello = {
            .dev = st.st_dev, .inode = st.st_ino, .pid = (uint32_t)getpid()};

        guest_client_init(&c, marker);
        (void)guest_checkpoint_ask(&c, &hello, &complete);
        guest_client_close(&c);
    }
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
