/* Cutting the power under the small files beside the store: at every moment the
 * old content is there or the new one, and the new one once it was said to be
 * written.
 *
 * The disk is the worst one: what no fsync() has covered is lost, or, of names,
 * may as well be there. fsync() and rename() are this program's own. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/new_file.h"
#include "node/cluster/roster.h"
#include "node/import/pending.h"

#define CONTENT_MAX 1024
#define FILES_MAX 16

/* A file as it is after a cut, whatever its name is then. */
struct synced {
    ino_t inode;
    char content[CONTENT_MAX];
};

static struct {
    char folder[64], path[128];
    struct synced files[FILES_MAX];
    unsigned n;
    ino_t named; /* whom `path` means, as the synced folder has it */
    bool deaf;   /* the folder is never synced */
    char old[CONTENT_MAX], new[CONTENT_MAX]; /* what may be there */
    unsigned moments, strange;
} disk;

static void read_file(const char *path, char out[CONTENT_MAX])
{
    FILE *f = fopen(path, "re");
    size_t n;

    assert_non_null(f);
    n = fread(out, 1, CONTENT_MAX, f);
    assert_true(n < CONTENT_MAX);
    out[n] = '\0';
    fclose(f);
}

static ino_t inode_at(const char *path)
{
    struct stat st;

    return stat(path, &st) == 0 ? st.st_ino : 0;
}

static const char *after_cut(ino_t inode)
{
    for (unsigned i = disk.n; i-- > 0;) {
        if (disk.files[i].inode == inode) {
            return disk.files[i].content;
        }
    }
    return "nothing";
}

static bool may_be(const char *content)
{
    return strcmp(content, disk.old) == 0 || strcmp(content, disk.new) == 0;
}

/* The power may be cut now. */
static void moment(void)
{
    disk.moments++;
    disk.strange += !may_be(after_cut(disk.named)) ||
                    !may_be(after_cut(inode_at(disk.path)));
}

int fsync(int fd)
{
    struct stat st;
    char path[32];

    assert_int_equal(fstat(fd, &st), 0);
    if (!S_ISDIR(st.st_mode)) {
        struct synced *f = &disk.files[disk.n++];
        assert_true(disk.n <= FILES_MAX);
        f->inode = st.st_ino;
        snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
        read_file(path, f->content);
    } else if (st.st_ino == inode_at(disk.folder) && !disk.deaf) {
        disk.named = inode_at(disk.path);
    }
    moment();
    return 0;
}

int rename(const char *from, const char *to)
{
    int rv = (int)syscall(SYS_rename, from, to);

    moment();
    return rv;
}

/* ---- the files ----------------------------------------------------------- */

static int write_roster(unsigned which)
{
    struct roster r = {.shards = 1 + which, .joining = true};

    r.store.b[0] = (uint8_t)(1 + which);
    return roster_write(disk.folder, &r);
}

static int write_order(unsigned which)
{
    struct pending_import o = {
        .number = 1 + which, .page_size = 4096, .pages = 1};

    return import_write(disk.folder, "main", &o);
}

static void begin(const char *name)
{
    memset(&disk, 0, sizeof disk);
    snprintf(disk.folder, sizeof disk.folder, "/tmp/marmot-small-XXXXXX");
    assert_non_null(mkdtemp(disk.folder));
    snprintf(disk.path, sizeof disk.path, "%s/%s", disk.folder, name);
}

static void end(void)
{
    assert_int_equal(unlink(disk.path), 0);
    assert_int_equal(rmdir(disk.folder), 0); /* nothing else was left */
}

/* From one content to another one. */
static void change(const char *name, int (*write_it)(unsigned which), bool deaf)
{
    begin(name);
    assert_int_equal(write_it(1), 0);
    read_file(disk.path, disk.new);
    assert_int_equal(write_it(0), 0);
    read_file(disk.path, disk.old);
    disk.moments = disk.strange = 0;
    disk.deaf = deaf;
    assert_int_equal(write_it(1), 0);
    assert_true(disk.moments >= 3);
}

static void assert_whole(const char *name, int (*write_it)(unsigned which))
{
    change(name, write_it, false);
    assert_int_equal(disk.strange, 0);
    assert_string_equal(after_cut(disk.named), disk.new);
    end();
    /* Without the sync of the folder it may be the old one, and this rig sees
     * it. */
    change(name, write_it, true);
    assert_string_equal(after_cut(disk.named), disk.old);
    end();
}

static void the_list_of_members_survives(void **state)
{
    (void)state;
    assert_whole("members", write_roster);
}

static void an_order_survives(void **state)
{
    (void)state;
    assert_whole("main.order", write_order);
}

/* The first of all is the id that a node joins with: its folder is new, too. */
static void a_new_folder_survives(void **state)
{
    (void)state;
    begin("raft");
    assert_int_equal(folder_make(disk.path), 0);
    assert_true(disk.named != 0);
    assert_int_equal(folder_make(disk.path), 0); /* it is there */
    assert_int_equal(rmdir(disk.path), 0);
    assert_int_equal(rmdir(disk.folder), 0);
}

static void what_cannot_be_written_changes_nothing(void **state)
{
    FILE *f;

    (void)state;
    begin("members");
    assert_int_equal(write_roster(0), 0);
    f = fopen("/dev/full", "we");
    assert_non_null(f);
    fprintf(f, "too much");
    assert_true(new_file_end(f, disk.path) < 0);
    assert_string_not_equal(after_cut(disk.named), "nothing");
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_list_of_members_survives),
        cmocka_unit_test(an_order_survives),
        cmocka_unit_test(a_new_folder_survives),
        cmocka_unit_test(what_cannot_be_written_changes_nothing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
