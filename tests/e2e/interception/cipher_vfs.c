/* An extension that wraps the default VFS and becomes the default. It passes
 * pages on unchanged until a connection runs PRAGMA key=MODE:
 *
 *   xor    Everything after the header is encrypted.
 *   stamp  The last byte of each page is changed in the caller's buffer.
 *   late   A write is passed on only at the next unlock. */
#include <sqlite3ext.h>
#include <string.h>
SQLITE_EXTENSION_INIT1

enum { HEADER = 100, PAGE = 4096 };

static sqlite3_vfs *below, own;
static sqlite3_io_methods methods;
static const sqlite3_io_methods *original;
static unsigned char held[PAGE];
static sqlite3_int64 held_at = -1;
static char mode;

static int own_write(sqlite3_file *file, const void *bytes, int len,
                     sqlite3_int64 offset)
{
    if (mode == 0 || len != PAGE) {
        return original->xWrite(file, bytes, len, offset);
    }
    if (mode == 's') {
        ((unsigned char *)bytes)[PAGE - 1]++;
    }
    memcpy(held, bytes, PAGE);
    for (int i = HEADER; mode == 'x' && i < PAGE; i++) {
        held[i] ^= 0x5a;
    }
    if (mode == 'l') {
        held_at = offset;
        return SQLITE_OK;
    }
    return original->xWrite(file, held, len, offset);
}

static int own_unlock(sqlite3_file *file, int level)
{
    if (held_at >= 0) {
        original->xWrite(file, held, PAGE, held_at);
        held_at = -1;
    }
    return original->xUnlock(file, level);
}

static int own_control(sqlite3_file *file, int op, void *argument)
{
    char **words = argument;

    if (op == SQLITE_FCNTL_PRAGMA && strcmp(words[1], "key") == 0) {
        mode = words[2][0];
        return SQLITE_OK;
    }
    return original->xFileControl(file, op, argument);
}

static int own_open(sqlite3_vfs *vfs, const char *name, sqlite3_file *file,
                    int flags, int *out_flags)
{
    int rc = below->xOpen(below, name, file, flags, out_flags);

    (void)vfs;
    if (rc == SQLITE_OK && (flags & SQLITE_OPEN_MAIN_DB) != 0) {
        original = file->pMethods;
        methods = *original;
        methods.xWrite = own_write;
        methods.xUnlock = own_unlock;
        methods.xFileControl = own_control;
        file->pMethods = &methods;
    }
    return rc;
}

int sqlite3_extension_init(sqlite3 *db, char **message,
                           const sqlite3_api_routines *api)
{
    (void)db, (void)message;
    SQLITE_EXTENSION_INIT2(api);
    below = sqlite3_vfs_find(NULL);
    own = *below;
    own.zName = "cipher";
    own.xOpen = own_open;
    sqlite3_vfs_register(&own, 1);
    return SQLITE_OK_LOAD_PERMANENTLY;
}
