#include "vfs/file/stamp.h"

#include <string.h>
#include <sys/stat.h>

#include "base/err.h"
#include "vfs/file/apply_internal.h"

/* Returns 0 if the path names another file, or none. */
static int64_t modified_ns(const struct apply *a)
{
    struct stat st;

    if (stat(a->files.name, &st) != 0 || st.st_dev != a->identity[0].device ||
        st.st_ino != a->identity[0].inode) {
        return 0;
    }
    return (int64_t)st.st_mtim.tv_sec * 1000000000 + st.st_mtim.tv_nsec;
}

/* A short read leaves zeros. Returns false if the disk fails. */
static bool read_size_and_header(const struct apply *a, struct stamp *out)
{
    sqlite3_file *db = a->files.db;
    sqlite3_int64 size = 0;
    int rc = db->pMethods->xFileSize(db, &size);

    if (rc == SQLITE_OK) {
        rc = db->pMethods->xRead(db, out->header, sizeof out->header, 0);
    }
    out->size = size;
    return rc == SQLITE_OK || rc == SQLITE_IOERR_SHORT_READ;
}

enum foreign_write stamp_compare(const struct apply *a)
{
    int64_t now_ns = modified_ns(a);
    struct stamp found;

    if (now_ns == 0 || (now_ns == a->stamp.modified_ns && !a->stamp.touched)) {
        return FOREIGN_NONE;
    }
    return read_size_and_header(a, &found) &&
                   (found.size != a->stamp.size ||
                    memcmp(found.header, a->stamp.header,
                           sizeof found.header) != 0)
               ? FOREIGN_OVERWRITTEN
               : FOREIGN_TOUCHED;
}

void stamp_after_write(struct apply *a)
{
    a->stamp.modified_ns = modified_ns(a);
    (void)read_size_and_header(a, &a->stamp);
}

void stamp_take(struct apply *a)
{
    stamp_after_write(a);
    a->stamp.touched = false;
}

int stamp_before_write(struct apply *a)
{
    enum foreign_write found = stamp_compare(a);

    a->stamp.touched = found != FOREIGN_NONE;
    return found == FOREIGN_OVERWRITTEN ? ERR_FOREIGN : 0;
}
