#include "vfs/chain/guest_scratch.h"

#include <stdlib.h>
#include <string.h>

#define MEMORY_BYTES (1u << 20)
#define WRITE_BYTES 65536u /* the most that SQLite's VFS takes at once */

static struct guest_scratch *of(sqlite3_file *file)
{
    return (struct guest_scratch *)file;
}

static void close_file(sqlite3_file *file)
{
    if (file != NULL && file->pMethods != NULL) {
        file->pMethods->xClose(file);
    }
    free(file);
}

static int scratch_close(sqlite3_file *file)
{
    struct guest_scratch *s = of(file);

    close_file(s->file);
    s->file = NULL;
    buf_close(&s->memory);
    return SQLITE_OK;
}

static int scratch_read(sqlite3_file *file, void *bytes, int len,
                        sqlite3_int64 offset)
{
    struct guest_scratch *s = of(file);

    if (s->file != NULL) {
        return s->file->pMethods->xRead(s->file, bytes, len, offset);
    }
    if ((uint64_t)(offset + len) > s->memory.len) {
        memset(bytes, 0, (size_t)len);
        return SQLITE_IOERR_SHORT_READ;
    }
    memcpy(bytes, s->memory.data + offset, (size_t)len);
    return SQLITE_OK;
}

static int spill(struct guest_scratch *s)
{
    int flags = SQLITE_OPEN_TEMP_JOURNAL | SQLITE_OPEN_READWRITE |
                SQLITE_OPEN_CREATE | SQLITE_OPEN_EXCLUSIVE |
                SQLITE_OPEN_DELETEONCLOSE;
    sqlite3_file *file = calloc(1, (size_t)s->vfs->szOsFile);
    int rc = file == NULL ? SQLITE_IOERR_NOMEM
                          : s->vfs->xOpen(s->vfs, NULL, file, flags, NULL);

    for (size_t at = 0; rc == SQLITE_OK && at < s->memory.len;
         at += WRITE_BYTES) {
        size_t left = s->memory.len - at;
        rc = file->pMethods->xWrite(
            file, s->memory.data + at,
            (int)(left < WRITE_BYTES ? left : WRITE_BYTES), (sqlite3_int64)at);
    }
    if (rc != SQLITE_OK) {
        close_file(file);
        return rc;
    }
    s->file = file;
    buf_close(&s->memory);
    return SQLITE_OK;
}

static int write_memory(struct buf *memory, const void *bytes, size_t len,
                        size_t offset)
{
    if (offset + len > memory->len) {
        size_t more = offset + len - memory->len;
        uint8_t *room = buf_room(memory, more);
        if (room == NULL) {
            return SQLITE_IOERR_NOMEM;
        }
        memset(room, 0, more);
        buf_added(memory, more);
    }
    memcpy(memory->data + offset, bytes, len);
    return SQLITE_OK;
}

static int scratch_write(sqlite3_file *file, const void *bytes, int len,
                         sqlite3_int64 offset)
{
    struct guest_scratch *s = of(file);
    int rc;

    if (s->file == NULL && offset + len <= MEMORY_BYTES) {
        return write_memory(&s->memory, bytes, (size_t)len, (size_t)offset);
    }
    rc = s->file == NULL ? spill(s) : SQLITE_OK;
    return rc == SQLITE_OK
               ? s->file->pMethods->xWrite(s->file, bytes, len, offset)
               : rc;
}

static int scratch_sync(sqlite3_file *file, int flags)
{
    (void)file;
    (void)flags;
    return SQLITE_OK;
}

void guest_scratch_init(struct guest_scratch *s, sqlite3_vfs *vfs)
{
    static const sqlite3_io_methods methods = {.iVersion = 1,
                                               .xClose = scratch_close,
                                               .xRead = scratch_read,
                                               .xWrite = scratch_write,
                                               .xSync = scratch_sync};

    *s = (struct guest_scratch){.base.pMethods = &methods, .vfs = vfs};
    buf_init(&s->memory, MEMORY_BYTES);
}
