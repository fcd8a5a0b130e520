/* What the linked parts of the product name, and a simulated node never uses:
 * images travel in one piece (file.c), nothing asks for a status line. */
#include <stdlib.h>
#include <string.h>

#include "consensus/store/store_db.h"
#include "node/admin/verify.h"
#include "node/catalog/folder.h"
#include "node/copy/bring_file.h"
#include "node/copy/changed.h"
#include "node/copy/consistent_read.h"
#include "node/copy/control/restore.h"
#include "node/copy/lone_file.h"
#include "node/copy/recover_order.h"
#include "node/copy/scrub.h"
#include "node/copy/verify_scan.h"
#include "node/copy/writeback.h"
#include "node/sessions/program.h"
#include "node/sessions/server.h"
#include "node/transfer/backup.h"
#include "node/transfer/images.h"
#include "tests/sim/sim.h"
#include "vfs/file/image/image.h"

void image_send_ask(struct node *n, struct database *db, uint64_t peer,
                    const struct image_message *m)
{
    (void)n;
    (void)db;
    (void)peer;
    (void)m;
}

void image_send_more(struct node *n, struct database *db, uint64_t peer,
                     const struct image_message *m)
{
    (void)n;
    (void)db;
    (void)peer;
    (void)m;
}

void image_send_end(struct node *n, struct database *db, uint64_t peer,
                    const struct image_message *m)
{
    (void)n;
    (void)db;
    (void)peer;
    (void)m;
}

void verify_scan_ask(struct node *n, uint64_t peer, unsigned group,
                     const void *payload, size_t len)
{
    (void)n;
    (void)peer;
    (void)group;
    (void)payload;
    (void)len;
}

void verify_heard(struct node *n, uint64_t peer, const void *payload,
                  size_t len)
{
    (void)n;
    (void)peer;
    (void)payload;
    (void)len;
}

void consistent_read_step(struct node *n, struct database *db)
{
    (void)n;
    (void)db;
}

void image_fetch_begin(struct node *n, struct database *db, uint64_t peer,
                       const struct image_message *m)
{
    (void)n;
    (void)db;
    (void)peer;
    (void)m;
}

void image_fetch_no(struct node *n, struct database *db, uint64_t peer,
                    const struct image_message *m)
{
    (void)n;
    (void)db;
    (void)peer;
    (void)m;
}

void image_fetch_pages(struct node *n, struct database *db, uint64_t peer,
                       const struct image_message *m)
{
    (void)n;
    (void)db;
    (void)peer;
    (void)m;
}

void image_send_step(struct node *n, struct database *db)
{
    (void)n;
    (void)db;
}

void image_send_drop(struct node *n, struct database *db, uint64_t peer)
{
    (void)n;
    (void)db;
    (void)peer;
}

void image_fetch_lost(struct database *db, uint64_t peer)
{
    (void)db;
    (void)peer;
}

void scrub_step(struct node *n, struct database *db)
{
    (void)n;
    (void)db;
}

/* Nobody has brought a file by `marmot recover`. */
bool order_step(struct node *n, struct database *db)
{
    (void)n;
    (void)db;
    return false;
}

/* Nor made one without the library. */
void bring_file(struct node *n, struct database *db)
{
    (void)n;
    (void)db;
}

/* Files are not changed while a node is away. */
bool lone_file_is(const struct node *n)
{
    (void)n;
    return false;
}

void lone_file_take(struct node *n, struct database *db)
{
    (void)n;
    (void)db;
}

/* No program reads when a database is let go. */
void apply_frames(const struct apply *a, uint32_t *frames, uint32_t *backfilled)
{
    (void)a;
    *frames = *backfilled = 0;
}

int apply_checkpoint(struct apply *a)
{
    (void)a;
    return 0;
}

int image_keep_aside(const char *path, struct apply *a, char *aside)
{
    (void)path;
    (void)a;
    (void)aside;
    return 0;
}

void image_forget(const char *path)
{
    (void)path;
}

/* None: the list of members says how many. */
int store_db_shards(const char *path, uint32_t *shards, uint32_t *first)
{
    (void)path;
    *shards = *first = 0;
    return 0;
}

void folder_heard(struct node *n, uint64_t peer, const void *payload,
                  size_t len)
{
    (void)n;
    (void)peer;
    (void)payload;
    (void)len;
}

void folder_enrolled(struct node *n, const char *name)
{
    (void)n;
    (void)name;
}

/* No program is at work for long. */
uint64_t program_cpu_us(void *data, const struct session *s)
{
    (void)data;
    (void)s;
    return 0;
}

/* What a session reads is what was written. */
bool scrub_suspect(void *data, struct database *db, uint32_t number)
{
    (void)data;
    (void)db;
    (void)number;
    return false;
}

void order_load(struct node *n, struct database *db)
{
    (void)n;
    (void)db;
}

void order_remove(const char *raft_path, const char *name)
{
    (void)raft_path;
    (void)name;
}

bool consistent_read_any(const struct node *n, const struct database *db)
{
    (void)n;
    (void)db;
    return false;
}

bool verify_scan_reads(const struct node *n, const struct database *db)
{
    (void)n;
    (void)db;
    return false;
}

bool backup_is_of(const struct list *l, const struct database *db)
{
    (void)l;
    (void)db;
    return false;
}

void server_step(struct database *db)
{
    (void)db;
}

int page_reader_open(struct apply *a, struct page_reader **out)
{
    (void)a;
    (void)out;
    abort();
}

uint32_t page_reader_count(const struct page_reader *r)
{
    (void)r;
    abort();
}

int page_reader_get(struct page_reader *r, uint32_t number, uint8_t *image)
{
    (void)r;
    (void)number;
    (void)image;
    abort();
}

/* Nobody touches the files of a simulated disk behind the node's back. */
bool file_has_come(const struct database *db)
{
    (void)db;
    return false;
}

bool restore_step(struct node *n, struct database *db)
{
    (void)n;
    (void)db;
    return false;
}

int page_reader_run(struct page_reader *r, uint32_t first, uint32_t count,
                    uint8_t *images)
{
    (void)r;
    (void)first;
    (void)count;
    (void)images;
    abort();
}

void page_reader_close(struct page_reader *r)
{
    (void)r;
    abort();
}

uint32_t apply_page_size(const struct apply *a)
{
    (void)a;
    return SIM_PAGE;
}

/* The node would stop. Here a sync that failed has lost nothing: what counts is
 * that the log is kept, and the next one may succeed. */
void writeback_lost(struct node *n, const struct database *db)
{
    (void)n;
    (void)db;
}
