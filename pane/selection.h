/* The databases that a request for the status asks for: ?name=, ?match=,
 * ?offset= and ?limit=. */
#ifndef PANE_SELECTION_H
#define PANE_SELECTION_H

#include <jansson.h>
#include <microhttpd.h>

#include "pane/summary.h"

#define SELECTION_ALL UINT32_MAX
#define SELECTION_EVERY_USER 0u
#define SELECTION_MATCH_MAX 1023 /* bytes, as in the longest label */

struct selection {
    char name[DB_NAME_MAX + 1]; /* If set, no other database is looked at. */
    char match[SELECTION_MATCH_MAX + 1]; /* See selection_matches. */
    uint32_t offset, limit; /* Without either, the rows are not sorted. */
    uint32_t user;          /* Only the programs of this user are listed. */
    bool with_rows; /* The dashboard asks for pane/host_rows.h with ?rows=1. */
};

/* Reads the query, which does not set `user`. Returns NULL, or what is wrong
 * with it. */
const char *selection_parse(struct MHD_Connection *c, struct selection *out);
bool selection_equal(const struct selection *a, const struct selection *b);

/* Returns true if a database's name or label contains `match`, in either case.
 */
bool selection_matches(const char *name, const char *label, const char *match);

/* The selected rows of one list, while it is being built. */
struct listing {
    const struct selection *selection;
    json_t *rows[GRADES];
    unsigned matching; /* This also counts the rows beyond the limit. */
};

void listing_init(struct listing *l, const struct selection *selection);
/* Returns the array to append a row about database `name` to, or NULL if the
 * row is left out. */
json_t *listing_admit(struct listing *l, const char *name, const char *label,
                      enum grade c);
/* Returns the rows as a new array, and frees the rest. */
json_t *listing_take(struct listing *l);

#endif
