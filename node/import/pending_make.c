/* Writing an order down (node/import/pending.h): a database is looked at,
 * copied beside the store, and named in the order. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "cli/check_file.h"
#include "node/import/pending.h"
#include "vfs/file/apply.h"
#include "vfs/file/image/image.h"
#include "wire/page.h"

/* ---- looking ------------------------------------------------------------- */

static int check_integrity(sqlite3 *db, char *why, size_t size)
{
    char problem[512] = "";
    int rv = check_file(db, problem, sizeof problem);

    snprintf(why, size, "it %s", problem);
    return rv;
}

int order_look(sqlite3 *from, struct order *o, char *why, size_t size)
{
    int64_t page_size = query_number(from, "PRAGMA page_size");
    int64_t pages = query_number(from, "PRAGMA page_count");
    int rv;

    o->page_size = page_size < 0 ? 0 : (uint32_t)page_size;
    o->pages = pages < 0 ? 0 : (uint32_t)pages;
    if ((uint64_t)o->pages * o->page_size > TXN_BYTES_MAX) {
        snprintf(why, size,
                 "it has %" PRIu64
                 " MiB, and one transaction at most %llu; use marmot restore "
                 "on a running node instead",
                 (uint64_t)o->pages * o->page_size >> 20, TXN_BYTES_MAX >> 20);
        return ERR_FULL;
    }
    rv = check_integrity(from, why, size); /* reads all of it */
    if (rv != 0) {
        return rv;
    }
    if (pages < 0 || page_size < 0) {
        snprintf(why, size, "its size cannot be read");
        return ERR_IO;
    }
    if (o->pages == 0 || !page_size_valid(o->page_size)) {
        snprintf(why, size, "it is an empty database");
        return ERR_MISMATCH;
    }
    return 0;
}

/* ---- writing it down ----------------------------------------------------- */

static int copy_into(sqlite3 *from, sqlite3 *to)
{
    sqlite3_backup *b = sqlite3_backup_init(to, "main", from, "main");
    int rv;

    if (b == NULL) {
        return sqlite3_errcode(to);
    }
    rv = sqlite3_backup_step(b, -1);
    sqlite3_backup_finish(b);
    return rv == SQLITE_DONE ? SQLITE_OK : rv == SQLITE_OK ? SQLITE_BUSY : rv;
}

/* A database of its own, WAL included, in the mode that managed ones have. */
static int copy(sqlite3 *from, const char *temp, char *why, size_t size)
{
    sqlite3 *to = NULL;
    int rv;

    unlink(temp);
    rv = sqlite3_open(temp, &to);
    if (rv == SQLITE_OK) {
        rv = copy_into(from, to);
    }
    sqlite3_close(to);
    if (rv != SQLITE_OK) {
        snprintf(why, size, "%s: %s", temp, sqlite3_errstr(rv));
        return ERR_IO;
    }
    rv = file_convert_to_wal(temp);
    if (rv != 0) {
        snprintf(why, size, "%s: %s", temp, err_str(rv));
    }
    return rv;
}

static int sum_pages(int fd, struct order *o)
{
    uint8_t page[PAGE_SIZE_MAX];
    struct stat st;

    if (fstat(fd, &st) != 0) {
        return -errno;
    }
    if (st.st_size != (off_t)o->pages * (off_t)o->page_size) {
        return ERR_CORRUPT; /* it changed meanwhile */
    }
    for (uint32_t n = 1; n <= o->pages; n++) {
        if (pread(fd, page, o->page_size, (off_t)(n - 1) * o->page_size) !=
            (ssize_t)o->page_size) {
            return ERR_IO;
        }
        o->checksum ^= page_hash(n, page, o->page_size);
    }
    return fsync(fd) != 0 ? -errno : 0;
}

static int name_it(const char *temp, struct order *o)
{
    int fd = open(temp, O_RDONLY | O_CLOEXEC);
    int rv = fd < 0 ? -errno : sum_pages(fd, o);
    struct uuid random;

    if (fd >= 0) {
        close(fd);
    }
    if (rv == 0 && uuid_random(&random) != 0) {
        rv = ERR_IO;
    }
    if (rv == 0) {
        memcpy(&o->number, random.b, sizeof o->number);
    }
    return rv;
}

/* The order that was there before goes first: it must not get this content. */
static int put_down(const char *folder, const char *name, const char *temp,
                    struct order *o)
{
    char content[ORDER_PATH_BYTES];
    int rv = name_it(temp, o);

    if (rv != 0) {
        return rv;
    }
    order_content(folder, name, content);
    order_remove(folder, name);
    return rename(temp, content) != 0 ? -errno : order_write(folder, name, o);
}

int order_make_of(const char *folder, const char *name, struct apply *a,
                  struct order *o)
{
    char content[ORDER_PATH_BYTES], temp[ORDER_PATH_BYTES + 8];
    int rv;

    order_content(folder, name, content);
    snprintf(temp, sizeof temp, "%s.new", content);
    unlink(temp);
    *o = (struct order){.page_size = apply_page_size(a),
                        .pages = apply_pages(a),
                        .first = true};
    rv = image_copy(a, temp);
    rv = rv == 0 ? put_down(folder, name, temp, o) : rv;
    if (rv != 0) {
        unlink(temp);
    }
    return rv;
}

int order_make(const char *folder, const char *name, sqlite3 *from,
               struct order *o, char *why, size_t size)
{
    char content[ORDER_PATH_BYTES], temp[ORDER_PATH_BYTES + 8];
    int rv;

    order_content(folder, name, content);
    snprintf(temp, sizeof temp, "%s.new", content);
    o->checksum = 0;
    rv = copy(from, temp, why, size);
    if (rv == 0 && (rv = put_down(folder, name, temp, o)) != 0) {
        snprintf(why, size, "%s: %s", content, err_str(rv));
    }
    if (rv != 0) {
        unlink(temp);
    }
    return rv;
}
