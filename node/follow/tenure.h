/* Finds the present tenure (wire/tenure.h) of a name among a member's shards.
 */
#ifndef NODE_FOLLOW_TENURE_H
#define NODE_FOLLOW_TENURE_H

#include <stdint.h>

struct follower_token;
struct node;

/* Returns true if follower_tenure_of() reflects all that was committed before
 * `moment_us`. Otherwise it asks the leaders, and the caller tries again. */
bool follower_tenures_confirm(struct node *n, uint64_t moment_us);

/* Returns the tenure of the database with this name, or the one that is
 * reserved for an import, or TENURE_NONE. */
uint64_t follower_tenure_of(const struct node *n, const char *name);

/* Returns true if the token can never read a database again. */
bool follower_token_has_ended(const struct node *n,
                              const struct follower_token *token);

#endif
