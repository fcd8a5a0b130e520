/* Another VFS in front of ours, or beside it. */
#include <sys/socket.h>
#include <sys/un.h>

#include "tests/unit/vfs/front_vfs.h"

#include "vfs/client/marmot.h"

struct managed {
    char folder[PATH_MAX];
    char path[PATH_MAX];
};

/* Only the socket file: nobody answers. */
static void managed_new(struct managed *m)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_STREAM, 0);
    sqlite3 *db;

    make_folder(m->folder);
    join(m->path, m->folder, "follower.db");
    assert_int_equal(sqlite3_open(m->path, &db), SQLITE_OK);
    run(db, "PRAGMA journal_mode=wal");
    run(db, "CREATE TABLE t(a)");
    sqlite3_close(db);
    snprintf(address.sun_path, sizeof address.sun_path, "%.*s-marmot", 90,
             m->path);
    assert_int_equal(
        bind(fd, (const struct sockaddr *)&address, sizeof address), 0);
    close(fd);
}

static int read_through(const struct managed *m, const char *vfs, char *words,
                        size_t size)
{
    sqlite3 *db;
    int rc = sqlite3_open_v2(m->path, &db, SQLITE_OPEN_READWRITE, vfs);

    if (rc == SQLITE_OK) {
        rc = sqlite3_exec(db, "SELECT * FROM t", NULL, NULL, NULL);
    }
    snprintf(words, size, "%s", sqlite3_errmsg(db));
    sqlite3_close(db);
    return rc;
}

static void in_front_it_is_refused_and_beside_it_reads(void **state)
{
    struct managed m;
    sqlite3_vfs vfs;
    char words[1024];

    (void)state;
    assert_int_equal(marmot_register(0), SQLITE_OK);
    managed_new(&m);
    stand_in_front(&vfs, "front");
    assert_int_equal(read_through(&m, "front", words, sizeof words), SQLITE_OK);
    real_vfs = sqlite3_vfs_find("marmot");
    vfs.szOsFile = (int)sizeof(struct watched) + real_vfs->szOsFile;
    assert_int_equal(read_through(&m, "front", words, sizeof words),
                     SQLITE_CANTOPEN);
    assert_non_null(strstr(words, "vfs=front in front of marmot"));
    sqlite3_vfs_unregister(&vfs);
    drop_folder(m.folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(in_front_it_is_refused_and_beside_it_reads),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
