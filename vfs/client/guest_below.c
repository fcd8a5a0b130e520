#include "vfs/client/guest_below.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "vfs/client/guest_db.h"
#include "vfs/client/guest_foreign.h"
#include "vfs/client/guest_report.h"
#include "vfs/client/pointer_table.h"
#include "vfs/shared/db_header.h"

/* A VFS passes unknown file controls down. This one returns the *bottom*, which
 * is the file of SQLite's own VFS. */
#define FCNTL_BOTTOM 0x4d524d42
#define FILLER 0xa5

struct trial {
    const uint8_t *page;
    int page_size;
    unsigned writes;
    bool unchanged;
};

/* These are shared by all files, because the VFS in between may copy them. */
static sqlite3_io_methods methods;
static const sqlite3_io_methods *original;
static _Thread_local const sqlite3_io_methods *opened_with;

/* A bottom in this table accepts no write. After a failed trial it stays there
 * with `failed`, because the page may still arrive. */
static struct pointer_table trials;
static struct trial failed;

static int bottom_close(sqlite3_file *file)
{
    (void)pointer_table_take(&trials, file);
    return original->xClose(file);
}

static int bottom_write(sqlite3_file *file, const void *bytes, int len,
                        sqlite3_int64 offset)
{
    struct trial *t = pointer_table_get(&trials, file);

    if (t == NULL) {
        return original->xWrite(file, bytes, len, offset);
    }
    if (t == &failed) {
        return SQLITE_IOERR_WRITE;
    }
    t->unchanged = ++t->writes == 1 && offset == 0 && len == t->page_size &&
                   memcmp(bytes, t->page, (size_t)len) == 0;
    return SQLITE_OK;
}

static int bottom_control(sqlite3_file *file, int op, void *argument)
{
    if (op != FCNTL_BOTTOM) {
        return original->xFileControl(file, op, argument);
    }
    *(sqlite3_file **)argument = file;
    return SQLITE_OK;
}

static void init_methods(void)
{
    original = opened_with;
    methods = *original;
    methods.iVersion = original->iVersion < 3 ? original->iVersion : 3;
    methods.xClose = bottom_close;
    methods.xWrite = bottom_write;
    methods.xFileControl = bottom_control;
}

void guest_below_watch(sqlite3_file *file)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    opened_with = file->pMethods;
    pthread_once(&once, init_methods);
    if (file->pMethods == original) {
        file->pMethods = &methods;
    }
}

/* The VFS gets its own copy of the page, which it may change in place. */
static bool passes_trial(sqlite3_file *file, const uint8_t *header)
{
    size_t size = db_header_page_size(header);
    uint8_t *pages = size < DB_HEADER_BYTES ? NULL : malloc(2 * size);
    struct trial t = {.page = pages, .page_size = (int)size};
    sqlite3_file *bottom = NULL;

    (void)file->pMethods->xFileControl(file, FCNTL_BOTTOM, &bottom);
    if (pages != NULL && bottom != NULL &&
        pointer_table_get(&trials, bottom) == NULL &&
        pointer_table_add(&trials, bottom, &t)) {
        memset(pages, FILLER, 2 * size);
        memcpy(pages, header, DB_HEADER_BYTES);
        memcpy(pages + size, header, DB_HEADER_BYTES);
        (void)file->pMethods->xWrite(file, pages + size, (int)size, 0);
        (void)pointer_table_take(&trials, bottom);
        if (!t.unchanged) {
            (void)pointer_table_add(&trials, bottom, &failed);
        }
    }
    free(pages);
    return t.unchanged;
}

bool guest_below_accepts(struct guest_db *db, const uint8_t *header)
{
    uint8_t stored[DB_HEADER_BYTES] = {0};

    if (db->view.vfs == NULL || !guest_foreign_is_wrapper(db->view.vfs)) {
        return true;
    }
    if (header == NULL) {
        (void)db->main->pMethods->xRead(db->main, stored, sizeof stored, 0);
        header = stored;
    }
    if (passes_trial(db->main, header)) {
        return true;
    }
    snprintf(db->refusal, sizeof db->refusal,
             "it cannot be replicated: the program's VFS \"%s\" does not pass "
             "pages to the file unchanged. Open the database without that VFS "
             "or its key, or keep it outside of managed paths",
             db->view.vfs->zName);
    guest_report_refusal(db->path, db->program, db->refusal);
    return false;
}
