/* Restoring from a directory, with corrupt and missing files, and retention. */
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "archive/rebuild.h"
#include "archive/retention.h"
#include "base/err.h"
#include "tests/unit/folder.h"
#include "wire/page.h"

#define PAGE_BYTES 512u
#define CLUSTER "11111111-1111-1111-1111-111111111111"
#define OTHER_CLUSTER "22222222-2222-2222-2222-222222222222"

/* Point N has N pages and the time N seconds. It writes pages 1 and N. */
struct world {
    char folder[FOLDER_MAX];
    struct storage *storage;
    struct history history;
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
    const struct ltx_header h = {
        PAGE_BYTES, last, first, last, (int64_t)last * 1000, checksum_at(last)};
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
    w->history = (struct history){.name = "app",
                                  .id = "00000000000000aa",
                                  .cluster = CLUSTER,
                                  .file = "caf\xe9 100%.db",
                                  .began_ms = 500};
    assert_int_equal(history_write(w->storage, &w->history), 0);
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
    assert_int_equal(retention_prune(w->storage, &w->history, 5999, &deleted),
                     0);
    assert_int_equal(deleted, 0);
    assert_int_equal(retention_prune(w->storage, &w->history, 9000, &deleted),
                     0);
    assert_int_equal(deleted, 2);
    assert_int_equal(at_time(w, 5999), ERR_NOT_FOUND);
    for (int point = 6; point <= 12; point += 2) {
        assert_int_equal(at_time(w, (int64_t)point * 1000 + 1), point);
    }
}

static size_t sweep(struct world *w, const char *cluster, int64_t before_ms)
{
    struct histories all;
    uint64_t deleted = 0;
    struct buf ended;

    assert_int_equal(retention_list_ended(w->storage, cluster, &ended), 0);
    assert_int_equal(
        retention_sweep(w->storage, cluster, &ended, before_ms, &deleted), 0);
    buf_close(&ended);
    assert_int_equal(histories_load(w->storage, "app/", &all), 0);
    assert_true(all.count == 0 ||
                strcmp(all.list[0].file, w->history.file) == 0);
    free(all.list);
    return all.count;
}

static void only_its_own_cluster_deletes_an_ended_history(void **state)
{
    struct world *w = *state;

    assert_int_equal(sweep(w, CLUSTER, 99000), 1);
    w->history.ended_ms = 20000;
    strcpy(w->history.why, "dropped");
    assert_int_equal(retention_end(w->storage, &w->history), 0);
    assert_int_equal(sweep(w, OTHER_CLUSTER, 99000), 1);
    assert_int_equal(sweep(w, CLUSTER, 20000), 1);
    assert_int_equal(at_txid(w, 11), 12);
    assert_int_equal(sweep(w, CLUSTER, 20001), 0);
}

static void a_drop_keeps_hiding_the_history_of_an_earlier_cluster(void **state)
{
    struct world *w = *state;
    struct history earlier = {.name = "app",
                              .id = "00000000000000bb",
                              .cluster = OTHER_CLUSTER,
                              .began_ms = 100};

    assert_int_equal(history_write(w->storage, &earlier), 0);
    w->history.ended_ms = 20000;
    assert_int_equal(retention_end(w->storage, &w->history), 0);
    assert_int_equal(sweep(w, CLUSTER, 99000), 2);
    assert_int_equal(at_time(w, 99000), ERR_NOT_FOUND);
}

static void a_missing_directory_is_not_an_empty_archive(void **state)
{
    struct world *w = *state;
    struct histories all;

    assert_int_equal(histories_load(w->storage, "other/", &all), 0);
    drop_folder(w->folder);
    assert_int_equal(histories_load(w->storage, "other/", &all), ERR_IO);
    assert_int_equal(history_write(w->storage, &w->history), ERR_IO);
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
        cmocka_unit_test_setup_teardown(
            only_its_own_cluster_deletes_an_ended_history, set_up, tear_down),
        cmocka_unit_test_setup_teardown(
            a_drop_keeps_hiding_the_history_of_an_earlier_cluster, set_up,
            tear_down),
        cmocka_unit_test_setup_teardown(
            a_missing_directory_is_not_an_empty_archive, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
