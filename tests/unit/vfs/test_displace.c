/* A file that leaves the path of a database is deleted only if it is the
 * expected one. */
#include "tests/unit/vfs/databases.h"

#include <errno.h>
#include <glob.h>

#include "base/err.h"
#include "base/saved_file.h"
#include "vfs/file/displace.h"
#include "vfs/file/wal_owner.h"

struct place {
    char folder[PATH_MAX], path[PATH_MAX], image[PATH_MAX];
    struct file_identity old; /* This file is at `path` when a test begins. */
};

static void write_text(const char *path, const char *text)
{
    spill(path, (const uint8_t *)text, strlen(text));
}

static void assert_text(const char *path, const char *text)
{
    size_t len;
    uint8_t *bytes = slurp(path, &len);

    assert_int_equal(len, strlen(text));
    assert_memory_equal(bytes, text, len);
    free(bytes);
}

static int set_up(void **state)
{
    static struct place p;
    struct stat st;

    make_folder(p.folder);
    join(p.path, p.folder, "app.db");
    join(p.image, p.folder, "image");
    write_text(p.path, "old");
    write_text(p.image, "image");
    assert_int_equal(stat(p.path, &st), 0);
    p.old = (struct file_identity){st.st_dev, st.st_ino};
    *state = &p;
    return 0;
}

static int tear_down(void **state)
{
    struct place *p = *state;

    drop_folder(p->folder);
    return 0;
}

static void rename_other_onto_path(const struct place *p)
{
    char other[PATH_MAX];

    join(other, p->folder, "other");
    write_text(other, "other");
    assert_int_equal(rename(other, p->path), 0);
}

static void assert_only_other_is_saved(const struct place *p)
{
    char pattern[PATH_MAX];
    glob_t found;

    join(pattern, p->folder, "app.db" SAVED_REPLACED_INFIX "*");
    assert_int_equal(glob(pattern, 0, NULL, &found), 0);
    assert_int_equal(found.gl_pathc, 1);
    assert_text(found.gl_pathv[0], "other");
    globfree(&found);
}

static void the_expected_file_is_removed(void **state)
{
    struct place *p = *state;

    assert_int_equal(displace_remove(p->path, p->old), 0);
    assert_int_equal(count_files(p->folder, "app.db"), 0);
}

static void another_file_is_saved_instead_of_removed(void **state)
{
    struct place *p = *state;

    rename_other_onto_path(p);
    assert_int_equal(displace_remove(p->path, p->old), 0);
    assert_false(file_exists(p->path, ""));
    assert_only_other_is_saved(p);
}

static void the_expected_file_is_replaced(void **state)
{
    struct place *p = *state;

    assert_int_equal(displace_with(p->image, p->path, p->old), 0);
    assert_text(p->path, "image");
    assert_int_equal(count_files(p->folder, "app.db"), 1);
}

static void another_file_is_saved_when_it_is_replaced(void **state)
{
    struct place *p = *state;

    rename_other_onto_path(p);
    assert_int_equal(displace_with(p->image, p->path, p->old), 0);
    assert_text(p->path, "image");
    assert_only_other_is_saved(p);
}

static void a_vacant_path_is_no_error(void **state)
{
    struct place *p = *state;

    assert_int_equal(unlink(p->path), 0);
    assert_int_equal(displace_remove(p->path, p->old), 0);
    assert_int_equal(displace_with(p->image, p->path, p->old), 0);
    assert_text(p->path, "image");
    assert_int_equal(count_files(p->folder, "app.db"), 1);
}

static void a_missing_replacement_changes_nothing(void **state)
{
    struct place *p = *state;

    assert_int_equal(unlink(p->image), 0);
    assert_int_equal(displace_with(p->image, p->path, p->old), -ENOENT);
    assert_text(p->path, "old");
    assert_int_equal(count_files(p->folder, "app.db"), 1);
}

static void a_wal_is_saved_unless_a_node_has_opened_it(void **state)
{
    struct place *p = *state;
    char wal[PATH_MAX], pattern[PATH_MAX];
    const char *frames = "a header of 32 bytes, and then some frames";
    glob_t found;

    join(wal, p->folder, "app.db-wal");
    write_text(wal, "ours");
    assert_int_equal(wal_owner_record(p->path, p->old.inode), 0);
    assert_int_equal(wal_owner_save_foreign(p->path), 0);
    assert_text(wal, "ours");

    write_text(p->image, frames);
    assert_int_equal(rename(p->image, wal), 0);
    assert_int_equal(wal_owner_save_foreign(p->path), 0);
    join(pattern, p->folder, "app.db-wal.*");
    assert_int_equal(glob(pattern, 0, NULL, &found), 0);
    assert_text(found.gl_pathv[0], frames);
    globfree(&found);
}

static void a_file_that_arrives_during_an_open_gets_no_old_wal(void **state)
{
    struct place *p = *state;
    char wal[PATH_MAX];
    struct stat st;

    join(wal, p->folder, "app.db-wal");
    write_text(wal, "ours");
    assert_int_equal(wal_owner_record(p->path, p->old.inode), 0);
    assert_int_equal(rename(p->image, p->path), 0);
    assert_int_equal(stat(p->path, &st), 0);
    assert_int_equal(wal_owner_record(p->path, p->old.inode), ERR_BUSY);
    assert_int_equal(wal_owner_record(p->path, st.st_ino), ERR_BUSY);
    assert_int_equal(wal_owner_separate(p->path), 0);
    assert_int_not_equal(access(wal, F_OK), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_expected_file_is_removed),
        TEST(another_file_is_saved_instead_of_removed),
        TEST(the_expected_file_is_replaced),
        TEST(another_file_is_saved_when_it_is_replaced),
        TEST(a_vacant_path_is_no_error),
        TEST(a_missing_replacement_changes_nothing),
        TEST(a_wal_is_saved_unless_a_node_has_opened_it),
        TEST(a_file_that_arrives_during_an_open_gets_no_old_wal),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
