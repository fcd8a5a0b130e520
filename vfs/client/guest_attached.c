#include "vfs/client/guest_attached.h"

#include <pthread.h>
#include <stdatomic.h>

#include "vfs/client/guest_fork.h"
#include "vfs/client/guest_talk.h"

/* Sessions of this process that have a write lock: nearly always one. */
static atomic_uint writers;

void guest_attached_begin(struct guest_client *c)
{
    if (c->user != NULL) {
        c->owner = (uintptr_t)*c->user;
    }
    c->role = ATTACHED_OPEN;
    atomic_fetch_add(&writers, 1);
}

void guest_attached_end(struct guest_client *c)
{
    if (c->user != NULL) {
        c->owner = 0;
    }
    c->role = ATTACHED_NONE;
    atomic_fetch_sub(&writers, 1);
}

/* Returns true, with its mutex locked, if `other` is an unconfirmed part of the
 * same transaction. A session whose mutex is taken belongs to another thread.
 */
static bool is_open(const struct guest_client *other, const void *arg)
{
    const struct guest_client *c = arg;

    return other != c && c->owner != 0 && other->owner == c->owner &&
           other->role == ATTACHED_OPEN &&
           (other->mutex == NULL || pthread_mutex_trylock(other->mutex) == 0);
}

int guest_attached_confirm(struct guest_client *c)
{
    struct guest_client *other;
    int rc = 0;

    if (c->role == ATTACHED_FOLLOWS) {
        return 0;
    }
    c->role = ATTACHED_FIRST;
    if (atomic_load(&writers) < 2) {
        return 0;
    }
    while (rc == 0 && (other = guest_fork_find(is_open, c)) != NULL) {
        other->role = ATTACHED_FOLLOWS;
        pthread_mutex_lock(&other->request_mutex);
        rc = guest_client_confirm(other);
        pthread_mutex_unlock(&other->request_mutex);
        if (rc != 0) {
            guest_talk_fail(c, rc, "an attached database cannot be committed");
        }
        if (other->mutex != NULL) {
            pthread_mutex_unlock(other->mutex);
        }
    }
    return rc;
}

int guest_attached_code(const struct guest_client *c, int rc)
{
    return c->role != ATTACHED_FOLLOWS || rc == SQLITE_OK ||
                   rc == MARMOT_IOERR_UNKNOWN
               ? rc
               : MARMOT_IOERR_PARTIAL;
}
