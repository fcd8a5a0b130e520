/* Shrinks store.db after a large transaction has left the log.
 *
 * SQLite reuses free pages, but keeps them in the file. VACUUM removes them at
 * a cost that depends on the pages in use, so it runs only when those are few.
 * Unlike auto_vacuum, it costs other writes nothing and works with the files of
 * all releases. It is one transaction, so a crash leaves the log intact. */
#include "consensus/store/store_db.h"

#define PAGE_BYTES 8192
/* Ordinary compactions free less than this, and the log soon reuses it. */
#define FREE_BYTES_MIN (64 << 20)
/* VACUUM copies the pages in use through memory. */
#define USED_BYTES_MAX (32 << 20)

void store_db_measure(struct store_db *s)
{
    int64_t all, unused;
    bool is_oversize =
        store_db_number(s->db, "PRAGMA freelist_count", &unused) == SQLITE_OK &&
        unused * PAGE_BYTES >= FREE_BYTES_MIN &&
        store_db_number(s->db, "PRAGMA page_count", &all) == SQLITE_OK &&
        (all - unused) * PAGE_BYTES <= USED_BYTES_MAX;

    s->oversize_bytes = is_oversize ? (uint64_t)all * PAGE_BYTES : 0;
}

int store_db_shrink(struct store_db *s)
{
    int rv = sqlite3_exec(s->db, "VACUUM", NULL, NULL, NULL);

    if (rv != SQLITE_OK && rv != SQLITE_FULL && rv != SQLITE_NOMEM) {
        return rv;
    }
    rv = sqlite3_wal_checkpoint_v2(s->db, NULL, SQLITE_CHECKPOINT_TRUNCATE,
                                   NULL, NULL);
    if (rv == SQLITE_OK) {
        s->wal_frames = 0;
    }
    return rv;
}
