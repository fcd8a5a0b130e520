#include "tests/sim/scale/value_db.h"

#include <assert.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"

enum { PAGES = 2, FILE_BYTES = PAGES * SIM_PAGE, VALUE_BYTES = 8 };

static const uint8_t *image_with(uint64_t value)
{
    static uint8_t image[FILE_BYTES];

    if (image[0] == 0) {
        sqlite3_int64 size = 0;
        unsigned char *bytes;
        sqlite3 *db;

        sqlite3_open(":memory:", &db);
        sqlite3_exec(db,
                     "PRAGMA page_size=512; CREATE TABLE t(v); INSERT INTO t "
                     "VALUES(zeroblob(8))",
                     NULL, NULL, NULL);
        bytes = sqlite3_serialize(db, "main", &size, 0);
        assert(size == FILE_BYTES);
        memcpy(image, bytes, sizeof image);
        sqlite3_free(bytes);
        sqlite3_close(db);
    }
    put_le64(image + FILE_BYTES - VALUE_BYTES, value);
    return image;
}

void value_db_write(const char *path, uint64_t value)
{
    int fd;

    fs_as_program = true;
    fd = open(path, O_RDWR | O_CREAT | O_TRUNC, 0664);
    if (write(fd, image_with(value), FILE_BYTES) != FILE_BYTES ||
        fsync(fd) != 0) {
        violation(sim_now, "cannot write %s", path);
    }
    close(fd);
    fs_as_program = false;
}

bool value_db_read(const char *path, uint64_t *value)
{
    sqlite3_stmt *select = NULL;
    sqlite3 *db;
    bool ok;

    fs_as_program = true;
    ok = sqlite3_open_v2(path, &db, SQLITE_OPEN_READONLY, NULL) == SQLITE_OK &&
         sqlite3_prepare_v2(db, "SELECT v FROM t", -1, &select, NULL) ==
             SQLITE_OK &&
         sqlite3_step(select) == SQLITE_ROW &&
         sqlite3_column_bytes(select, 0) == VALUE_BYTES;
    if (ok) {
        *value = get_le64(sqlite3_column_blob(select, 0));
    }
    sqlite3_finalize(select);
    sqlite3_close(db);
    fs_as_program = false;
    return ok;
}

void value_db_prepare(struct writer *w, uint64_t value)
{
    w->page = w->db_pages = PAGES;
    memcpy(w->image, image_with(value) + SIM_PAGE, SIM_PAGE);
}
