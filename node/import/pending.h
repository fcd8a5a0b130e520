/* An order of `marmot recover -from`: a file is to become the content of a
 * database of the cluster, once the node runs and there is a majority.
 *
 * A node gives itself one when a program has made the file without the library,
 * and nobody has written to the database yet (node/import/initial.h).
 *
 * Two files beside the store: the order, and the content as a database of its
 * own (docs/FORMATS.md). The order counts until one of its attempts is seen in
 * the log: all of them have its number in their tokens, so that it is known
 * after any crash whether one was accepted, and none is accepted twice. */
#ifndef NODE_FILES_RECOVER_ORDER_H
#define NODE_FILES_RECOVER_ORDER_H

#include <limits.h>
#include <sqlite3.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/limits.h"
#include "replication/copy/plan.h"
#include "wire/ids.h"

#define ORDER_PATH_BYTES (PATH_MAX + DB_NAME_MAX + 32)

struct apply;
struct node;
struct database;
struct machine_accept;

struct order {
    uint64_t number; /* random; `start` of its tokens */
    uint32_t page_size, pages;
    uint64_t checksum;
    uint64_t tried;       /* attempts so far, */
    struct position base; /* of the last one */
    bool first;           /* it counts only until somebody has written */
    /* Not in the file: */
    unsigned installed; /* times, since the start */
    uint64_t not_before_us;
    bool outrun; /* Another transaction has followed the last attempt's base. */
};

/* ---- pending_file.c ---- */

/* Returns 0, ERR_NOT_FOUND or ERR_CORRUPT. */
int order_read(const char *folder, const char *name, struct order *o);
/* Durable when it returns 0; otherwise < 0, and what was there before is. */
int order_write(const char *folder, const char *name, const struct order *o);
/* The order first, then its content. */
void order_remove(const char *folder, const char *name);
void order_content(const char *folder, const char *name,
                   char out[ORDER_PATH_BYTES]);

/* ---- pending_make.c ---- */

/* May the database `from`, as it is now, become a content? Fills the sizes.
 * Returns 0, or < 0 with a line in `why`. */
int order_look(sqlite3 *from, struct order *o, char *why, size_t size);
/* Copy it, and write the order; one that was there before is replaced. Returns
 * as above; then nothing was changed. */
int order_make(const char *folder, const char *name, sqlite3 *from,
               struct order *o, char *why, size_t size);
/* The same for what a node has open: the file here is the content. Returns 0 or
 * < 0; then there is no order. */
int order_make_of(const char *folder, const char *name, struct apply *a,
                  struct order *o);

/* ---- pending.c ---- */

void order_begin(struct database *db, const struct order *o);
/* Reads the pending import of `name`, and leaves `o` unchanged if there is no
 * valid one. Returns 0, or -errno with a line in `why`: an import that was
 * skipped now would replace newer commits at a later start. */
int order_load(const struct node *n, const char *name, struct order *o,
               char *why, size_t size);
/* Call for each transaction that the log accepts for the database. */
void order_saw(struct database *db, const struct machine_accept *a);
/* Describes the order for copy_plan(). */
struct import_facts order_facts(const struct node *n,
                                const struct database *db);
/* These carry out the ACTION_IMPORT_* of the plan. */
void order_install(struct node *n, struct database *db);
void order_try(struct node *n, struct database *db);
void order_end(struct node *n, struct database *db,
               enum import_outcome outcome);

/* ---- pending_propose.c ---- */

/* Build the transaction on the pool and leave it in db->proposal. The attempt
 * has been written down. */
void order_propose(struct node *n, struct database *db);

#endif
