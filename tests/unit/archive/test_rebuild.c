/* Restoring from a directory, with corrupt and missing files, and retention. */
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "archive/prune.h"
#include "archive/rebuild.h"
#include "base/err.h"
#include "tests/unit/folder.h"
#include "wire/page.h"

#define PAGE_BYTES 512u

/* Point N has N pages and the time N seconds. It writes pages 1 and N. */
struct world {
    char folder[FOLDER_MAX];
    struct storage *storage;
    struct ltx_header next; /* put() takes the writer's fields from it. */
    struct ltx_chain chain;
    struct rebuild_result result;
};

static uint64_t image_at(uint32_t point, uint32_t page, uint8_t *image)
{
    memset(image, (int)(page == 1 ? point : page), PAGE_BYTES);
    return page_hash(page, image, PAGE_BYTES);
}

static uint64_t checksum_at(uint32_t point)
{
    uint8_t image[PAGE_BYTES];
    uint64_t sum = 0;

    for (uint32_t page = 1; page <= point; page++) {
        sum ^= image_at(point, page, image);
    }
    return sum;
}

enum damage { INTACT, FLIPPED, TRUNCATED, WRONG_PAGE };

static void put(struct world *w, uint8_t level, uint32_t first, uint32_t last,
                enum damage damage)
{
    const struct ltx_header h = {PAGE_BYTES,
                                 last,
                                 first,
                                 last,
                                 (int64_t)last * 1000,
                                 checksum_at(last),
                                 w->next.due_ms,
                                 w->next.offset,
                                 w->next.step,
                                 w->next.writer};
    struct storage_source source = {memfd_create("test", 0), 0, h.time_ms};
    char key[STORAGE_KEY_BYTES];
    uint8_t image[PAGE_BYTES];
    struct ltx_writer writer;
    struct buf out;

    buf_init(&out, 1u << 20);
    ltx_write_header(&writer, &h, &out);
    for (uint32_t page = 1; page <= last; page++) {
        image_at(last + (damage == WRONG_PAGE), page, image);
        if (page == 1 || page >= first) {
            ltx_write_page(&writer, page, image, &out);
        }
    }
    assert_int_equal(ltx_write_end(&writer, &out), 0);
    out.data[111] ^= damage == FLIPPED;
    source.bytes = out.len - (damage == TRUNCATED);
    assert_int_equal(storage_write_at(source.fd, out.data, out.len, 0), 0);
    ltx_chain_key(
        &w->chain,
        &(struct ltx_file){.first = first, .last = last, .level = level}, key);
    assert_int_equal(storage_put(w->storage, key, &source), 0);
    close(source.fd);
    ltx_writer_close(&writer);
    buf_close(&out);
}

static void delete_level_0(struct world *w, uint32_t first, uint32_t last)
{
    char key[STORAGE_KEY_BYTES];

    ltx_chain_key(&w->chain, &(struct ltx_file){.first = first, .last = last},
                  key);
    assert_int_equal(storage_delete(w->storage, key), 0);
}

static int set_up(void **state)
{
    struct world *w = calloc(1, sizeof *w);
    char why[256];

    assert_non_null(w);
    make_folder(w->folder);
    assert_int_equal(
        storage_open(w->folder, NULL, &w->storage, why, sizeof why), 0);
    ltx_chain_init(&w->chain, w->storage, "app/00000000000000aa/");
    put(w, 9, 1, 2, INTACT);
    put(w, 0, 3, 4, INTACT);
    put(w, 0, 5, 6, INTACT);
    put(w, 1, 3, 8, INTACT);
    put(w, 0, 7, 10, INTACT);
    put(w, 0, 11, 12, INTACT);
    *state = w;
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;

    ltx_chain_close(&w->chain);
    storage_close(w->storage);
    drop_folder(w->folder);
    free(w);
    return 0;
}

/* Returns the point that was restored, or the error. */
static int restore(struct world *w, struct rebuild_target target)
{
    const struct rebuild_sink sink = {0};
    int rv;

    ltx_chain_close(&w->chain);
    assert_int_equal(ltx_chain_load(&w->chain), 0);
    rv = rebuild(&w->chain, &target, &sink, &w->result);
    if (rv != 0) {
        return rv;
    }
    assert_int_equal(w->result.checksum, checksum_at(w->result.pages));
    assert_int_equal(w->result.txid + 1, w->result.pages);
    return (int)w->result.pages;
}

static int at_time(struct world *w, int64_t ms)
{
    return restore(w, (struct rebuild_target){REBUILD_TIME, ms, 0});
}

static int at_txid(struct world *w, uint64_t txid)
{
    return restore(w, (struct rebuild_target){REBUILD_TXID, 0, txid});
}

static void a_target_gives_the_last_point_that_is_not_later(void **state)
{
    struct world *w = *state;

    for (int point = 2; point <= 12; point++) {
        assert_int_equal(at_time(w, (int64_t)point * 1000), point & ~1);
        assert_int_equal(at_txid(w, (uint64_t)point - 1), point & ~1);
    }
    assert_int_equal(w->result.files, 4);
    assert_int_equal(at_time(w, 99000), 12);
    assert_int_equal(at_time(w, 1999), ERR_NOT_FOUND);
    assert_int_equal(at_txid(w, 0), ERR_NOT_FOUND);
    assert_int_equal(at_txid(w, 12), ERR_NOT_FOUND);
    assert_non_null(strstr(w->storage->why, "(txid 11)"));
}

static void other_levels_replace_an_unusable_file(void **state)
{
    struct world *w = *state;

    for (enum damage damage = FLIPPED; damage <= WRONG_PAGE; damage++) {
        put(w, 1, 3, 8, damage);
        assert_int_equal(at_txid(w, 11), 12);
        assert_int_equal(w->result.files, 5);
        assert_non_null(strstr(w->result.skipped, "ltx/1/"));
    }
}

static void an_irreplaceable_file_gives_the_last_reachable_point(void **state)
{
    struct world *w = *state;

    for (enum damage damage = FLIPPED; damage <= WRONG_PAGE; damage++) {
        put(w, 0, 7, 10, damage);
        assert_int_equal(at_txid(w, 11), ERR_CORRUPT);
        assert_non_null(strstr(w->storage->why, "000000000000000a.ltx"));
        assert_non_null(strstr(w->storage->why, "-txid 7"));
    }
    assert_int_equal(at_txid(w, 7), 8);
}

static void a_missing_file_is_not_skipped_silently(void **state)
{
    struct world *w = *state;
    size_t begin = 0, end;

    delete_level_0(w, 3, 4);
    assert_int_equal(at_time(w, 4500), ERR_CORRUPT);
    assert_non_null(strstr(w->storage->why, "-txid 1"));
    assert_int_equal(at_time(w, 6500), ERR_CORRUPT);
    assert_int_equal(at_time(w, 2000), 2);
    assert_int_equal(at_time(w, 8500), 8);
    assert_true(plan_next_range(w->chain.files, w->chain.count, &begin, &end));
    assert_int_equal(w->chain.files[end].last, 2);
    begin = end + 1;
    assert_true(plan_next_range(w->chain.files, w->chain.count, &begin, &end));
    assert_int_equal(w->chain.files[begin].last, 8);
    assert_int_equal(w->chain.files[end].last, 12);
}

static void pruning_keeps_every_moment_after_the_limit(void **state)
{
    struct world *w = *state;
    uint64_t deleted = 0;

    put(w, 9, 1, 6, INTACT);
    put(w, 9, 1, 12, INTACT);
    assert_int_equal(prune_expired(&w->chain, 5999, &deleted), 0);
    assert_int_equal(deleted, 0);
    assert_int_equal(prune_expired(&w->chain, 9000, &deleted), 0);
    assert_int_equal(deleted, 2);
    assert_int_equal(at_time(w, 5999), ERR_NOT_FOUND);
    for (int point = 6; point <= 12; point += 2) {
        assert_int_equal(at_time(w, (int64_t)point * 1000 + 1), point);
    }
}

static void a_time_after_missed_commits_is_refused(void **state)
{
    struct world *w = *state;

    w->next = (struct ltx_header){.due_ms = 24000, .step = 28};
    put(w, 0, 13, 40, INTACT);
    assert_int_equal(at_time(w, 24000), 12);
    assert_int_equal(at_time(w, 24001), ERR_MISMATCH);
    assert_non_null(strstr(w->storage->why, "-at 1970-01-01T00:00:12.000Z"));
    assert_non_null(strstr(w->storage->why, "-at 1970-01-01T00:00:40.000Z"));
    assert_int_equal(at_time(w, 99000), 40);
    delete_level_0(w, 11, 12);
    put(w, 1, 3, 40, INTACT);
    assert_int_equal(at_time(w, 12500), ERR_CORRUPT);
    w->chain.end.missing_ms = 41000;
    assert_int_equal(at_time(w, 99000), ERR_MISMATCH);
}

static void only_unrecorded_files_of_another_cluster_are_strays(void **state)
{
    struct world *w = *state;
    uint64_t deleted = 0;

    w->next.writer = 7;
    put(w, 0, 11, 11, INTACT);
    w->chain.end = (struct ltx_end){
        .is_known = true, .point = 10, .checksum = checksum_at(10)};
    assert_int_equal(at_time(w, 99000), 10);
    ltx_chain_close(&w->chain);
    assert_int_equal(prune_strays(&w->chain, 7, 0, &deleted), 0);
    assert_int_equal(deleted, 0);
    assert_int_equal(prune_strays(&w->chain, 7, INT64_MAX, &deleted), 0);
    assert_true(deleted > 0);
    assert_int_equal(at_time(w, 99000), 11);
}

static void a_missing_directory_is_not_an_empty_archive(void **state)
{
    struct world *w = *state;

    drop_folder(w->folder);
    assert_int_equal(ltx_chain_load(&w->chain), ERR_IO);
    assert_int_equal(storage_put_text(w->storage, "a/b", ""), ERR_IO);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            a_target_gives_the_last_point_that_is_not_later, set_up, tear_down),
        cmocka_unit_test_setup_teardown(other_levels_replace_an_unusable_file,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(
            an_irreplaceable_file_gives_the_last_reachable_point, set_up,
            tear_down),
        cmocka_unit_test_setup_teardown(a_missing_file_is_not_skipped_silently,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(
            pruning_keeps_every_moment_after_the_limit, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_time_after_missed_commits_is_refused,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(
            only_unrecorded_files_of_another_cluster_are_strays, set_up,
            tear_down),
        cmocka_unit_test_setup_teardown(
            a_missing_directory_is_not_an_empty_archive, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
