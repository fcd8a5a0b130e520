/* A model of the archive: random transactions, and two nodes that archive them
 * while they restart and miss each other's reports. A page is one number. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "node/archive/schedule.h"

#define PAGES_MAX 150u
#define FILES_MAX 35000u

struct state {
    uint32_t pages;
    uint8_t page[PAGES_MAX + 1]; /* 0 stands for a page that a file lacks. */
};

struct model_node {
    struct stamps stamps;
    struct archive_progress progress;
};

struct model {
    unsigned seed;
    uint64_t txid;
    struct state db;
    uint32_t idle_pages; /* The schedule sees these too. They never change. */
    struct model_node nodes[2];
    size_t count;
    struct ltx_file
        files[FILES_MAX]; /* `bytes` is the index into the next two. */
    struct state contents[FILES_MAX], expected[FILES_MAX];
    size_t steps[FILES_MAX];
};

static uint32_t below(struct model *m, uint32_t limit)
{
    return (uint32_t)rand_r(&m->seed) % limit;
}

/* With so few values, pages often change back. */
static void write_page(struct model *m, uint32_t page)
{
    m->db.page[page] = (uint8_t)(1 + below(m, 2));
    stamps_set(&m->nodes[0].stamps, page);
    stamps_set(&m->nodes[1].stamps, page);
}

static void commit(struct model *m, bool resizes)
{
    uint32_t pages = resizes ? 20 + below(m, PAGES_MAX - 19) : m->db.pages;

    m->txid++;
    stamps_begin(&m->nodes[0].stamps, m->txid);
    stamps_begin(&m->nodes[1].stamps, m->txid);
    while (m->db.pages < pages) {
        write_page(m, ++m->db.pages);
    }
    m->db.pages = pages;
    write_page(m, 1 + below(m, 8));
}

static struct next_file next_of(const struct model *m,
                                const struct model_node *n)
{
    return schedule_next(&n->progress, &n->stamps, m->txid + 1,
                         m->db.pages + m->idle_pages, 0);
}

static void upload(struct model *m, struct model_node *n, struct next_file f)
{
    struct state *content = &m->contents[m->count];
    uint32_t numbers[PAGES_MAX];

    *content = m->expected[m->count] = m->db;
    if (f.level != LEVEL_FULL) {
        memset(content->page, 0, sizeof content->page);
        assert_int_equal(
            stamps_list(&n->stamps, f.first - 2, m->db.pages, numbers),
            f.pages);
        for (uint32_t i = 0; i < f.pages; i++) {
            content->page[numbers[i]] = m->db.page[numbers[i]];
        }
    }
    m->files[m->count] = (struct ltx_file){
        .first = f.first, .last = f.last, .level = f.level, .bytes = m->count};
    m->count++;
}

static uint8_t archive(struct model *m, struct model_node *n)
{
    struct next_file f = next_of(m, n);

    /* Litestream could not follow such a file. */
    assert_false(f.level == LEVEL_INTERVAL && f.first <= n->progress.point);
    upload(m, n, f);
    schedule_stored(&n->progress, &f, 0, (int64_t)m->txid);
    return f.is_bridge ? LEVEL_INTERVAL : f.level;
}

/* Returns the number of files that the restore needed. */
static size_t check_restore(struct model *m, const struct ltx_file *target)
{
    size_t count = plan_steps(m->files, m->count, target->last, m->steps);
    const struct state *expected = &m->expected[target->bytes];
    struct state got = {0};

    assert_true(count > 0);
    assert_int_equal(m->files[m->steps[count - 1]].last, target->last);
    for (size_t i = 0; i < count; i++) {
        const struct state *file = &m->contents[m->files[m->steps[i]].bytes];
        for (uint32_t page = 1; page <= PAGES_MAX; page++) {
            if (page > file->pages || file->page[page] != 0) {
                got.page[page] = page > file->pages ? 0 : file->page[page];
            }
        }
    }
    assert_memory_equal(got.page + 1, expected->page + 1, expected->pages);
    return count;
}

static struct model *model_new(unsigned seed)
{
    struct model *m = calloc(1, sizeof *m);

    assert_non_null(m);
    m->seed = seed;
    commit(m, true);
    return m;
}

static void model_free(struct model *m)
{
    stamps_close(&m->nodes[0].stamps);
    stamps_close(&m->nodes[1].stamps);
    free(m);
}

static void run_interval(struct model *m)
{
    for (uint32_t left = 1 + below(m, 3); left > 0; left--) {
        commit(m, below(m, 60) == 0);
        if (below(m, 400) == 0) {
            stamps_lose(&m->nodes[below(m, 2)].stamps);
        }
    }
}

static void every_point_restores_whatever_the_nodes_miss(void **state)
{
    (void)state;
    for (unsigned seed = 1; seed <= 4; seed++) {
        struct model *m = model_new(seed);
        for (unsigned turn = 0; turn < 600; turn++) {
            uint32_t i = below(m, 2);
            run_interval(m);
            archive(m, &m->nodes[i]);
            if (below(m, 3) != 0) {
                m->nodes[!i].progress = m->nodes[i].progress;
            }
        }
        plan_sort(m->files, m->count);
        for (size_t i = 0; i < m->count; i++) {
            check_restore(m, &m->files[i]);
        }
        model_free(m);
    }
}

static void a_restore_reads_few_files_and_needs_no_merged_one(void **state)
{
    struct model *m = model_new(1);
    unsigned levels[LEVEL_FULL + 1] = {0};

    (void)state;
    m->idle_pages = 1000000;
    for (unsigned turn = 0; turn < 30250; turn++) {
        commit(m, false);
        levels[archive(m, &m->nodes[0])]++;
    }
    assert_int_equal(levels[LEVEL_FULL], 1);
    assert_int_equal(levels[LEVEL_MERGED], 302);
    assert_int_equal(check_restore(m, &m->files[9999]), 199);
    assert_int_equal(check_restore(m, &m->files[29999]), 201);
    assert_int_equal(check_restore(m, &m->files[30000]), 4);
    for (size_t i = 1; i < m->count; i++) {
        m->files[i].bad = i % FILES_PER_LEVEL == 0;
    }
    check_restore(m, &m->files[m->count - 1]);
    model_free(m);
}

static void a_full_file_follows_when_the_files_add_up_to_its_size(void **state)
{
    struct model *m = model_new(1);
    struct model_node *n = &m->nodes[0];

    (void)state;
    m->idle_pages = 1000 - m->db.pages;
    assert_int_equal(archive(m, n), LEVEL_FULL);
    /* Each 100 intervals store 99 pages, and 8 more in their merged file. */
    for (unsigned turn = 1; turn <= 3000; turn++) {
        commit(m, false);
        assert_int_equal(archive(m, n) == LEVEL_FULL, turn % 1000 == 0);
    }
    model_free(m);
}

/* Each major file is recorded 150 intervals after its snapshot, and then meets
 * the result of an upload that began without it. */
static void a_late_major_file_loses_no_progress(void **state)
{
    struct model *m = model_new(1);
    struct model_node *n = &m->nodes[0];
    struct index_row row = {.history = 7};
    struct major_file late = {0};
    unsigned levels[LEVEL_FULL + 1] = {0};

    (void)state;
    m->idle_pages = 16000;
    archive(m, n);
    row.progress = n->progress;
    for (unsigned turn = 0; turn < 33000; turn++) {
        struct next_file f;

        commit(m, false);
        if ((f = next_of(m, n)).is_major && late.history == 0) {
            upload(m, n, f);
            late = (struct major_file){f, row.history, turn, turn};
            assert_false(schedule_add_major(&row, &late));
        }
        f = schedule_minor(&n->progress, &n->stamps, m->txid + 1, m->db.pages);
        upload(m, n, f);
        schedule_stored(&n->progress, &f, 0, turn);
        if (late.history != 0 && turn == late.time_ms + 150) {
            assert_true(schedule_add_major(&row, &late));
            assert_false(schedule_add_major(&row, &late));
            assert_int_equal(row.progress.point, m->txid);
            levels[late.file.level]++;
            late.history = 0;
        }
        schedule_advance(&row.progress, &n->progress);
        assert_int_equal(row.progress.point, m->txid + 1);
        n->progress = row.progress;
    }
    assert_int_equal(levels[LEVEL_MERGED], 2);
    assert_int_equal(levels[LEVEL_FULL], 2);
    assert_int_equal(row.progress.refreshed_ms, row.progress.full_ms);
    plan_sort(m->files, m->count);
    for (size_t i = 0; i < m->count; i += 97) {
        assert_true(check_restore(m, &m->files[i]) <= 202);
    }
    model_free(m);
}

/* A record of 1.3.0 has neither `major` nor `written`. */
static void the_progress_of_1_3_0_is_continued(void **state)
{
    struct model *m = model_new(1);
    struct model_node *n = &m->nodes[0];

    (void)state;
    m->idle_pages = 1000000;
    for (unsigned turn = 0; turn <= 10000; turn++) {
        commit(m, false);
        assert_int_equal(archive(m, n) == LEVEL_FULL, turn == 0);
        n->progress.major = n->progress.written = 0;
    }
    assert_int_equal(check_restore(m, &m->files[10000]), 2);
    model_free(m);
}

static void missed_commits_and_old_age_need_a_full_file(void **state)
{
    struct model *m = model_new(1);
    struct model_node *n = &m->nodes[0];

    (void)state;
    assert_int_equal(archive(m, n), LEVEL_FULL);
    stamps_lose(&n->stamps);
    commit(m, false);
    assert_int_equal(archive(m, n), LEVEL_INTERVAL);
    m->txid++;
    commit(m, false);
    assert_int_equal(archive(m, n), LEVEL_FULL);
    commit(m, false);
    assert_int_equal(schedule_next(&n->progress, &n->stamps, m->txid + 1,
                                   m->db.pages, n->progress.full_ms + 1)
                         .level,
                     LEVEL_FULL);
    model_free(m);
}

static void every_page_of_a_copied_run_is_stamped(void **state)
{
    const struct page_run run = {.number = 3, .source = 500, .count = 100};
    struct entry_pages pages = {.page_size = 512, .count = 1, .runs = &run};
    struct stamps stamps = {0};
    struct unpack u;
    struct buf out;

    (void)state;
    buf_init(&out, 1024);
    entry_pages_pack(&pages, NULL, NULL, &out);
    unpack_init(&u, out.data, out.len);
    assert_int_equal(entry_pages_decode(&u, &pages), 0);
    stamps_begin(&stamps, 1);
    stamps_set_entry(&stamps, &pages);
    assert_int_equal(stamps_list(&stamps, 0, 1000, NULL), 100);
    stamps_close(&stamps);
    buf_close(&out);
}

/* The pages lie at the borders of each level of the tree. */
static void stamps_cover_all_page_numbers(void **state)
{
    static const uint32_t pages[] = {
        1, 64, 65, 4096, 4097, 262145, 1u << 24, (1u << 30) + 1, UINT32_MAX};
    const uint32_t count = sizeof pages / sizeof *pages;
    uint32_t numbers[sizeof pages / sizeof *pages];
    struct stamps stamps = {0};

    (void)state;
    for (uint32_t i = 0; i < count; i++) {
        stamps_begin(&stamps, i + 1);
        stamps_set(&stamps, pages[i]);
    }
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(stamps_list(&stamps, i, UINT32_MAX, numbers),
                         count - i);
        assert_memory_equal(numbers, pages + i, (count - i) * sizeof *pages);
        assert_int_equal(stamps_list(&stamps, 0, pages[i] - 1, NULL), i);
    }
    stamps_close(&stamps);
}

/* Returns the processor time for listing one changed page, 200 times. Other
 * work on the machine can only add to it, so the best of 50 attempts counts. */
static clock_t time_of_listing(uint32_t pages)
{
    struct stamps stamps = {0};
    clock_t best = 0;

    stamps_begin(&stamps, 1);
    for (uint32_t page = 1; page <= pages; page += 64) {
        stamps_set(&stamps, page);
    }
    stamps_begin(&stamps, 2);
    stamps_set(&stamps, pages);
    for (unsigned attempt = 0; attempt < 50; attempt++) {
        clock_t began = clock(), took;

        for (unsigned i = 0; i < 200; i++) {
            assert_int_equal(stamps_list(&stamps, 1, pages, NULL), 1);
        }
        took = clock() - began;
        best = best == 0 || (took > 0 && took < best) ? took : best;
    }
    stamps_close(&stamps);
    return best;
}

/* The event loop lists the stamps for each upload. */
static void a_listing_does_not_grow_with_the_database(void **state)
{
    (void)state;
    assert_true(time_of_listing(1u << 20) < 20 * time_of_listing(1u << 12));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_point_restores_whatever_the_nodes_miss),
        cmocka_unit_test(a_restore_reads_few_files_and_needs_no_merged_one),
        cmocka_unit_test(a_full_file_follows_when_the_files_add_up_to_its_size),
        cmocka_unit_test(a_late_major_file_loses_no_progress),
        cmocka_unit_test(the_progress_of_1_3_0_is_continued),
        cmocka_unit_test(missed_commits_and_old_age_need_a_full_file),
        cmocka_unit_test(stamps_cover_all_page_numbers),
        cmocka_unit_test(a_listing_does_not_grow_with_the_database),
        cmocka_unit_test(every_page_of_a_copied_run_is_stamped),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
