/* Proposes catalog changes (wire/catalog.h) and follows commands to their
 * verdict. */
#ifndef NODE_CORE_CATALOG_CHANGE_H
#define NODE_CORE_CATALOG_CHANGE_H

#include <stddef.h>

#include "base/payload.h"
#include "wire/catalog.h"

/* catalog_request_result returns this while there is no verdict. */
#define CATALOG_PENDING 1

struct node;
struct machine_db;
struct catalog_request;

/* Returns a change of `db` that is based on its present name and position. */
struct entry_change catalog_change_of(enum change_action action,
                                      const struct machine_db *db);

/* Proposes the change once. Fills in `node` and `base`, and a new token if the
 * change has none. Returns 0, ERR_BUSY or an error of propose_entry. */
[[nodiscard]] int catalog_propose(struct node *n, unsigned group,
                                  struct entry_change *e);

/* Proposes a command until it has a verdict, for at most 20 seconds. If `out`
 * is not NULL, the caller must close *out. */
void catalog_request_begin(struct node *n, unsigned group,
                           const struct entry_change *e,
                           struct catalog_request **out);
/* Returns 0 if the command was accepted, or an error with a message in `why`.
 * After CATALOG_PENDING, `wake` is called from the loop with the result ready.
 */
int catalog_request_result(struct catalog_request *r, void (*wake)(void *arg),
                           void *arg, char *why, size_t size);
/* Frees the request. A command without a verdict is not proposed again. */
void catalog_request_close(struct catalog_request *r);

/* Looks for verdicts. Call this after the state of a shard has changed. */
void catalog_requests_check(struct node *n);
/* Repeats proposals and ends overdue requests. Call this once a second. */
void catalog_requests_tick(struct node *n);
/* Ends all requests when the node stops. */
void catalog_requests_close(struct node *n);

#endif
