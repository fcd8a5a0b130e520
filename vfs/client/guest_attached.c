#include "vfs/client/guest_attached.h"

#include <pthread.h>
#include <stdatomic.h>

#include "vfs/client/guest_fork.h"
#include "vfs/client/guest_talk.h"

/* Sessions of this process that have a write lock: nearly always one. */
static atomic_uint writers;

void guest_attached_begin(struct guest_client *c)
{
    c->role = ATTACHED_OPEN;
    atomic_fetch_add(&writers, 1);
}

void guest_attached_end(struct guest_client *c)
{
    c->role = ATTACHED_NONE;
    atomic_fetch_sub(&writers, 1);
}

/* Those of the same connection are used by this thread alone: one whose mutex
 * is taken is another's. It is left taken. */
static bool is_open(const struct guest_client *other, const void *arg)
{
    const struct guest_client *c = arg;

    return other != c && other->user != NULL && c->user != NULL &&
           *other->user == *c->user && other->role == ATTACHED_OPEN &&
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
        rc = guest_client_confirm(other);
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
