/* Notices a claim that appears after a database was opened.
 *
 * A connection is classified when it is opened (guest_db.h). A node that claims
 * the path later may not lock the file for a long time, for example while it
 * waits for other hosts. An unmanaged connection therefore looks for a claim
 * again before it writes. That takes several system calls, so a result is used
 * for 100 ms. The functions are thread-safe. */
#ifndef VFS_CLIENT_GUEST_CLAIM_H
#define VFS_CLIENT_GUEST_CLAIM_H

#include <stdatomic.h>
#include <stdint.h>

struct guest_claim {
    atomic_bool found;              /* The result of the last check. */
    _Atomic uint64_t next_check_ms; /* That result is used until this time. */
};

/* Looks for a claim or a marker now. Returns as managed_confirm_absence(). */
int guest_claim_check(struct guest_claim *c, const char *path);

/* Returns true if a recent check has found one. */
bool guest_claim_exists(struct guest_claim *c, const char *path);

#endif
