#include "vfs/file/stamp.h"

#include <pthread.h>
#include <string.h>
#include <sys/stat.h>

#include "base/err.h"
#include "base/inode.h"
#include "base/probe.h"
#include "vfs/file/apply_internal.h"
#include "vfs/file/db_handle.h"

/* The size of a shape that could not be read. No file contradicts it. */
#define SIZE_UNKNOWN (-1)

/* Guards all stamps. It is never held during a write or a sync. */
static pthread_mutex_t stamps = PTHREAD_MUTEX_INITIALIZER;

/* Returns 0 if the path names another file, or none. */
static int64_t modified_ns(const struct apply *a)
{
    struct stat st;
    int rv = probe_stat(a->files.name, &st);

    /* Without a time, the node's own write would later look like a program's.
     */
    if (rv != 0 && rv != ERR_NOT_FOUND && db_handle_stat(a->files.db, &st)) {
        rv = 0;
    }
    if (rv != 0 ||
        !inode_is(&st, a->identity[0].device, a->identity[0].inode)) {
        return 0;
    }
    return (int64_t)st.st_mtim.tv_sec * 1000000000 + st.st_mtim.tv_nsec;
}

/* A short read leaves zeros. Returns false if the disk fails. */
static bool read_shape(const struct apply *a, struct stamp_shape *out)
{
    sqlite3_file *db = a->files.db;
    sqlite3_int64 size = 0;
    int rc = db->pMethods->xFileSize(db, &size);

    out->size = size;
    if (rc != SQLITE_OK) {
        return false;
    }
    rc = db->pMethods->xRead(db, out->header, sizeof out->header, 0);
    return rc == SQLITE_OK || rc == SQLITE_IOERR_SHORT_READ;
}

/* A read beside a write of the header can see a mixture of both versions. */
static bool is_between(const struct stamp_shape *found,
                       const struct stamp_shape *from,
                       const struct stamp_shape *to)
{
    if (from->size == SIZE_UNKNOWN) {
        return true;
    }
    for (size_t i = 0; i < DB_HEADER_BYTES; i++) {
        if (found->header[i] != from->header[i] &&
            found->header[i] != to->header[i]) {
            return false;
        }
    }
    return (found->size >= from->size || found->size >= to->size) &&
           (found->size <= from->size || found->size <= to->size);
}

static enum foreign_write compare(const struct apply *a)
{
    const struct stamp *s = &a->stamp;
    int64_t now_ns = modified_ns(a);
    struct stamp_shape found;

    if (now_ns == 0 || (now_ns == s->modified_ns && !s->touched)) {
        return FOREIGN_NONE;
    }
    if (read_shape(a, &found) &&
        !is_between(&found, &s->shape, s->writing ? &s->planned : &s->shape)) {
        return FOREIGN_OVERWRITTEN;
    }
    return s->writing && !s->touched ? FOREIGN_NONE : FOREIGN_TOUCHED;
}

enum foreign_write stamp_compare(const struct apply *a)
{
    enum foreign_write found;

    pthread_mutex_lock(&stamps);
    found = compare(a);
    pthread_mutex_unlock(&stamps);
    return found;
}

void stamp_take(struct apply *a)
{
    struct stamp taken = {.modified_ns = modified_ns(a)};

    if (!read_shape(a, &taken.shape)) {
        taken.shape.size = SIZE_UNKNOWN;
    }
    pthread_mutex_lock(&stamps);
    a->stamp = taken;
    pthread_mutex_unlock(&stamps);
}

int stamp_before_write(struct apply *a, int64_t size, const uint8_t *header)
{
    struct stamp *s = &a->stamp;
    struct stamp_shape before;
    bool readable = read_shape(a, &before);
    enum foreign_write found;

    pthread_mutex_lock(&stamps);
    found = compare(a);
    if (found == FOREIGN_NONE && readable) {
        s->shape = before; /* A failing disk is not a foreign write. */
    }
    s->touched = found != FOREIGN_NONE;
    s->writing = found != FOREIGN_OVERWRITTEN;
    s->planned.size = size;
    memcpy(s->planned.header, header != NULL ? header : s->shape.header,
           DB_HEADER_BYTES);
    pthread_mutex_unlock(&stamps);
    return found == FOREIGN_OVERWRITTEN ? ERR_FOREIGN : 0;
}

/* An overwritten file keeps the old shape, so every later look notices it. */
int stamp_after_write(struct apply *a)
{
    struct stamp *s = &a->stamp;
    int64_t now_ns = modified_ns(a);
    struct stamp_shape found;
    bool ours;

    if (!read_shape(a, &found)) {
        found = s->planned;
    }
    ours = is_between(&found, &s->shape, &s->planned);
    pthread_mutex_lock(&stamps);
    if (ours) {
        s->shape = found;
        s->modified_ns = now_ns;
    }
    s->touched = s->touched || !ours;
    s->writing = false;
    pthread_mutex_unlock(&stamps);
    hash_file_after_write(a);
    return ours ? 0 : ERR_FOREIGN;
}
