/* A follower's marker, and the file `state` in its state directory. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "node/follow/marker.h"
#include "node/follow/saved_state.h"
#include "replication/database.h"
#include "tests/unit/folder.h"

#define MARKER "marmot-follower-2\n"
#define RELEASED_MARKER \
    "marmot-follower-1 0123456789abcdef fedcba9876543211 00000000000000aa\n"

struct world {
    char directory[FOLDER_MAX], why[PATH_MAX];
    struct follower_marker marker;
    struct follower_state_file saved;
};

static int set_up(void **state)
{
    struct world *w = *state = calloc(1, sizeof *w);

    w->marker.fd = -1;
    make_folder(w->directory);
    return chdir(w->directory);
}

static int tear_down(void **state)
{
    struct world *w = *state;

    close(w->marker.fd);
    follower_state_close(&w->saved);
    assert_int_equal(chdir("/"), 0);
    drop_folder(w->directory);
    free(w);
    return 0;
}

static void put(const char *path, const char *text)
{
    FILE *f = fopen(path, "w");

    assert_non_null(f);
    assert_true(fputs(text, f) >= 0);
    assert_int_equal(fclose(f), 0);
}

static void expect_text(const char *path, const char *expected)
{
    FILE *f = fopen(path, "r");
    char text[256] = "";

    assert_non_null(f);
    assert_int_equal(fread(text, 1, sizeof text - 1, f), strlen(expected));
    assert_int_equal(fclose(f), 0);
    assert_string_equal(text, expected);
}

static bool exists(const char *path)
{
    return access(path, F_OK) == 0;
}

/* ---- the marker ---------------------------------------------------------- */

/* Leaves the previous marker locked. */
static int open_marker(struct world *w, const char *name, bool is_directory)
{
    char target[PATH_MAX];

    (void)snprintf(target, sizeof target, "%s/%s", w->directory, name);
    return follower_marker_open(&w->marker, target, is_directory, w->why,
                                sizeof w->why);
}

static void one_follower_at_a_time_has_a_file(void **state)
{
    struct world *w = *state;
    int first;

    assert_int_equal(open_marker(w, "copy", false), 0);
    expect_text("copy-follow", MARKER);
    assert_true(exists("copy-follow.d/."));
    put("copy", "content");
    first = w->marker.fd;
    assert_int_equal(open_marker(w, "copy", false), -EWOULDBLOCK);
    assert_non_null(strstr(w->why, "another follower has this file"));
    close(first);
    close(w->marker.fd);
    assert_int_equal(open_marker(w, "copy", false), 0);
    assert_int_equal(w->marker.released.identity, 0);
}

static void a_foreign_file_gets_no_marker(void **state)
{
    struct world *w = *state;

    put("copy", "content");
    assert_int_equal(open_marker(w, "copy", false), -EEXIST);
    assert_non_null(strstr(w->why, "did not create this file"));
    assert_false(exists("copy-follow") || exists("copy-follow.d"));
}

static void a_foreign_file_with_the_name_of_the_marker_stays(void **state)
{
    struct world *w = *state;

    put("copy-follow", "notes\n");
    assert_int_equal(open_marker(w, "copy", false), ERR_CORRUPT);
    expect_text("copy-follow", "notes\n");
}

static void a_new_directory_must_be_empty(void **state)
{
    struct world *w = *state;

    assert_int_equal(mkdir("d", 0700), 0);
    assert_int_equal(mkdir("d/lost+found", 0700), 0);
    put("d/.hidden", "");
    assert_int_equal(open_marker(w, "d", true), -EEXIST);
    assert_false(exists("d/.marmot-follow"));
    assert_int_equal(unlink("d/.hidden"), 0);
    close(w->marker.fd);
    assert_int_equal(open_marker(w, "d", true), 0);
    expect_text("d/.marmot-follow", MARKER);
    assert_true(exists("d/.marmot-follow.d/."));
}

static void a_marker_of_release_1_3_0_stays_until_the_upgrade(void **state)
{
    struct world *w = *state;

    put("copy", "content");
    put("copy-follow", RELEASED_MARKER);
    assert_int_equal(open_marker(w, "copy", false), 0);
    assert_int_equal(w->marker.released.identity, 0x0123456789abcdef);
    assert_int_equal(w->marker.released.lineage, 0xfedcba9876543211);
    assert_int_equal(w->marker.released.checksum, 0xaa);
    expect_text("copy-follow", RELEASED_MARKER);
    follower_marker_upgrade(&w->marker);
    expect_text("copy-follow", MARKER);
    assert_int_equal(w->marker.released.identity, 0);
}

static void a_deleted_marker_comes_back_with_its_lock(void **state)
{
    struct world *w = *state;
    int repaired;

    assert_int_equal(open_marker(w, "copy", false), 0);
    assert_false(follower_marker_repair(&w->marker));
    put("copy-follow.d/state", "");
    follower_marker_remove(&w->marker);
    assert_false(exists("copy-follow") || exists("copy-follow.d"));
    assert_true(follower_marker_repair(&w->marker));
    expect_text("copy-follow", MARKER);
    repaired = w->marker.fd;
    assert_int_equal(open_marker(w, "copy", false), -EWOULDBLOCK);
    close(repaired);
}

/* ---- the saved state ----------------------------------------------------- */

static void read_state(struct world *w, const char *text)
{
    put("state", text);
    follower_state_close(&w->saved);
    follower_state_read(&w->saved, w->directory);
}

/* Returns 0 if the state lacks the proof. */
static uint64_t txid_of(const struct world *w, uint64_t proof)
{
    uint64_t txid = 0;

    return follower_state_has(&w->saved, proof, &txid) ? txid : 0;
}

static void the_state_has_its_cluster_its_sources_and_its_proofs(void **state)
{
    struct world *w = *state;

    read_state(w,
               "cluster 0a000000000000000000000000000000\n"
               "complete\n"
               "sources 00000000000000ff a:1,b:2\n"
               "copy ffffffffffffffff 30\n"
               "a line of a later release\n"
               "copy 0000000000000010 20\n"
               "copy 0000000000000001 10\n");
    assert_int_equal(w->saved.cluster.b[0], 10);
    assert_true(w->saved.is_complete);
    assert_int_equal(w->saved.token_id, 0xff);
    assert_string_equal(w->saved.sources.address[1], "b:2");
    follower_state_add(&w->saved, 2);
    assert_int_equal(txid_of(w, 1), 10);
    assert_int_equal(txid_of(w, 0x10), 20);
    assert_int_equal(txid_of(w, UINT64_MAX), 30);
    assert_true(follower_state_has(&w->saved, 2, &(uint64_t){0}));
    assert_false(follower_state_has(&w->saved, 3, &(uint64_t){0}));
}

static void a_corrupt_state_proves_nothing(void **state)
{
    static const char *const texts[] = {"copy 1 10\ncopy 2 x\n",
                                        "copy 1 10\ncluster 0a\n",
                                        "copy 1 10\nsources ff\n"};
    struct world *w = *state;

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        read_state(w, texts[i]);
        assert_int_equal(txid_of(w, 1), 0);
    }
}

static void set_time(const char *path, time_t seconds)
{
    const struct timespec times[] = {{.tv_sec = seconds}, {.tv_sec = seconds}};

    assert_int_equal(utimensat(AT_FDCWD, path, times, 0), 0);
}

/* The last step was stored at second 1,000. */
static bool is_explained(struct world *w, uint64_t checksum, time_t boot)
{
    char path[] = "copy";
    struct database db = {.path = path, .checksum.sum = checksum};

    put("state", "step 0000000000000001 0000000000000002\n");
    set_time("state", 1000);
    follower_state_close(&w->saved);
    follower_state_read(&w->saved, w->directory);
    w->saved.boot_ns = boot * 1'000'000'000;
    return follower_state_explains(&w->saved, &db);
}

static void a_kill_leaves_only_the_two_checksums_of_a_step(void **state)
{
    put("copy", "pages");
    set_time("copy", 1000);
    assert_true(is_explained(*state, 1, 500));
    assert_true(is_explained(*state, 2, 500));
    assert_false(is_explained(*state, 3, 500));
}

static void a_power_cut_explains_only_writes_near_the_last_step(void **state)
{
    static const char *const parts[] = {"copy", "copy-wal"};

    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        put(parts[i], "pages");
        set_time(parts[i], 1100);
        assert_false(is_explained(*state, 3, 2000));
        set_time(parts[i], 1010);
        assert_false(is_explained(*state, 3, 1005));
        assert_true(is_explained(*state, 3, 2000));
    }
    put("copy-wal", ""); /* The start has created it. */
    assert_true(is_explained(*state, 3, 2000));
}

static void an_identity_survives_a_write_but_no_replacement(void **state)
{
    uint64_t first, later;

    (void)state;
    assert_int_equal(follower_identity("copy", &first), -ENOENT);
    put("copy", "first");
    assert_int_equal(follower_identity("copy", &first), 0);
    put("copy", "second");
    assert_int_equal(follower_identity("copy", &later), 0);
    assert_int_equal(later, first);
    put("next", "second");
    assert_int_equal(rename("next", "copy"), 0);
    assert_int_equal(follower_identity("copy", &later), 0);
    assert_int_not_equal(later, first);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(one_follower_at_a_time_has_a_file),
        TEST(a_foreign_file_gets_no_marker),
        TEST(a_foreign_file_with_the_name_of_the_marker_stays),
        TEST(a_new_directory_must_be_empty),
        TEST(a_marker_of_release_1_3_0_stays_until_the_upgrade),
        TEST(a_deleted_marker_comes_back_with_its_lock),
        TEST(the_state_has_its_cluster_its_sources_and_its_proofs),
        TEST(a_corrupt_state_proves_nothing),
        TEST(a_kill_leaves_only_the_two_checksums_of_a_step),
        TEST(a_power_cut_explains_only_writes_near_the_last_step),
        TEST(an_identity_survives_a_write_but_no_replacement),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
