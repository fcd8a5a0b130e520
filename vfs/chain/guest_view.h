/* The database as one connection alone sees it while it is in a chain
 * (replication/commit/chain.h): a snapshot of the local file, with the pages of
 * the transactions before its own laid over it.
 *
 * To SQLite it looks like a database whose WAL is empty. So it asks the main
 * file for every page, by its number, and writes frames from the first one on,
 * into a scratch file. This needs a different wal-index at the address that
 * SQLite already has. So each connection gets its own mapping of the shared
 * index, which private memory replaces during a view. Exchanging them is slow,
 * so the private memory stays until SQLite needs the shared index again.
 *
 * Results are SQLite's codes. */
#ifndef VFS_GUEST_VIEW_H
#define VFS_GUEST_VIEW_H

#include "vfs/chain/guest_scratch.h"
#include "vfs/client/guest_client.h"
#include "vfs/shared/wal_index.h"

struct view_block {
    void *shared; /* as the base VFS has mapped it */
    void *own;    /* what SQLite is given; NULL: not mapped yet */
};

struct guest_view {
    sqlite3_vfs *vfs;
    struct wal_index index; /* The shared wal-index. */
    struct view_block *blocks;
    uint32_t n_blocks;
    uint32_t n_private; /* This many leading blocks are private. */
    uint32_t views;     /* This count gives each view a distinct header. */

    bool active;
    sqlite3_file *wal;             /* The real WAL. */
    uint32_t min_frame, max_frame; /* of the snapshot */
    struct guest_offer offer;
    struct guest_scratch scratch;
    /* SQLite has read a page of the offer, and the node has not confirmed it.
     * Page 1 does not count, because a chain never changes the schema. */
    bool read_uncommitted;
    bool confirmed; /* The node has confirmed that the offer is committed. */
    int changes;    /* sqlite3_total_changes after the last step. */
    /* The commit has failed after its statement had an error of its own. */
    bool has_stale_message;
};

/* Before this call the struct is zeroed, and no view is possible. */
void guest_view_init(struct guest_view *v, sqlite3_vfs *vfs,
                     sqlite3_file *main);

/* The base VFS has mapped block `number` of the wal-index at *address, which
 * this function replaces with the address for SQLite. If the system cannot map
 * the first block a second time, addresses stay as they are, and no view is
 * possible. */
int guest_view_map(struct guest_view *v, uint32_t number,
                   volatile void **address);
bool guest_view_is_possible(const struct guest_view *v);
/* Call this before the base VFS unmaps the wal-index. */
void guest_view_unmap(struct guest_view *v);

/* Takes a snapshot under read mark `mark`, 0 to 4, whose lock must be held
 * until the view ends. Returns false if the mark does not protect the newest
 * snapshot. */
bool guest_view_snapshot(struct guest_view *v, int mark);
/* Takes the lock of a read mark as SQLite would, and a snapshot under it.
 * Returns the mark, or -1 without a lock if something is in the way. */
int guest_view_lock_snapshot(struct guest_view *v);
/* Overlays the snapshot with `offer`, which is taken on success. */
int guest_view_begin(struct guest_view *v, struct guest_offer *offer,
                     sqlite3_file *wal);
/* SQLite is about to write the scratch file at `offset`. */
int guest_view_write(struct guest_view *v, int64_t offset);
/* Reads bytes from within one page. */
int guest_view_read(struct guest_view *v, void *bytes, int len, int64_t offset);
/* Returns true if a view is active and the node can extend its chain by `p`. */
bool guest_view_is_extended_by(struct guest_view *v, const struct proposal *p);
/* Leaves an empty private index, for which SQLite asks for read mark 0. */
void guest_view_end(struct guest_view *v);
/* While n_private is not 0, SQLite must not be given a lock outside of a view.
 * This call brings the shared index back. */
int guest_view_share(struct guest_view *v);

#endif
