/* Which histories of earlier clusters are deleted. */
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "archive/expiry.h"
#include "archive/lineage.h"
#include "archive/manifest.h"
#include "base/err.h"
#include "tests/unit/folder.h"

#define HISTORIES_MAX 5
#define OWN_CLUSTER 9u
#define POINT 5u

enum {
    UNCHANGED = 1, /* Its only state is the one that it was restored from. */
    OUTLIVES = 2,  /* It has a commit that its children lack. */
    EMPTY = 4,
    DROPPED = 8,
    RENAMED = 16,  /* The new name has no files. */
    UNLISTED = 32, /* The manifest lacks its cluster. */
    RUNNING = 64,  /* Its cluster runs beside the one that expires. */
    CHOSEN = 128,
    CREATED = 256
};

/* History N, counted from 1, belongs to cluster N. It begins at N seconds, gets
 * its file 100 ms later, and may end after 500 ms. `expected` has a letter for
 * each: F if it keeps its files, a if only about.json, and - if nothing. */
static const struct row {
    const char *situation, *expected;
    int64_t before_ms;
    struct {
        unsigned parent, flags;
    } histories[HISTORIES_MAX];
} rows[] = {
    {"all have expired", "--F", 9000, {{0, 0}, {1, 0}, {2, 0}}},
    {"the window begins in the second", "-FF", 2500, {{0, 0}, {1, 0}, {2, 0}}},
    {"the window begins before the second's file",
     "FFF",
     2050,
     {{0, 0}, {1, 0}, {2, 0}}},
    {"an idle database", "--F", 9000, {{0, 0}, {1, UNCHANGED}, {2, UNCHANGED}}},
    {"the last has no files", "-FF", 9000, {{0, 0}, {1, 0}, {2, EMPTY}}},
    {"a drop", "---", 9000, {{0, 0}, {1, 0}, {2, DROPPED}}},
    {"a drop in the window", "--F", 3300, {{0, 0}, {1, 0}, {2, DROPPED}}},
    {"a drop before the first upload",
     "FF",
     2300,
     {{0, 0}, {1, EMPTY | DROPPED}}},
    {"a reused name", "--F", 2900, {{0, 0}, {1, DROPPED}, {2, CREATED}}},
    {"a rename that was not uploaded",
     "FF",
     9000,
     {{0, 0}, {1, EMPTY | RENAMED}}},
    {"an ambiguous name", "FFF", 9000, {{0, 0}, {1, OUTLIVES}, {2, 0}}},
    {"a choice", "--F", 9000, {{0, 0}, {1, OUTLIVES}, {2, CHOSEN}}},
    {"a choice in the window",
     "FFFF",
     3500,
     {{0, 0}, {0, 0}, {2, 0}, {3, CHOSEN}}},
    {"an unused copy",
     "---F",
     9000,
     {{0, OUTLIVES}, {1, UNCHANGED}, {1, CHOSEN}, {3, 0}}},
    {"a newer copy of an old state",
     "FFF",
     9000,
     {{0, OUTLIVES}, {1, CHOSEN}, {1, UNCHANGED}}},
    {"an earlier cluster runs", "FFF", 9000, {{0, RUNNING}, {1, 0}, {2, 0}}},
    {"an unknown cluster",
     "-FaF",
     9000,
     {{0, 0}, {1, UNLISTED}, {2, 0}, {3, 0}}},
};

static struct storage_ops real_ops;
static unsigned deletions_left;

static int remove_or_fail(struct storage *s, const char *key)
{
    if (deletions_left == 0) {
        return storage_fail(s, ERR_IO, "the run is interrupted");
    }
    deletions_left--;
    return real_ops.remove(s, key);
}

static struct history history_of_number(unsigned number)
{
    struct history h = {.name = "app", .began_ms = 1000 * (int64_t)number};

    snprintf(h.id, sizeof h.id, "%016x", number);
    snprintf(h.cluster, sizeof h.cluster, "%08x-1111-1111-1111-111111111111",
             number);
    return h;
}

static void register_cluster(struct storage *s, unsigned number)
{
    char other[UUID_TEXT_BYTES];

    assert_int_equal(
        manifest_register(s, history_of_number(number).cluster, other), 0);
}

/* The decisions need only the file's header. */
static void put_full_file(struct storage *s, const struct history *h,
                          unsigned flags)
{
    const struct ltx_file f = {
        .first = 1, .last = POINT + !!(flags & OUTLIVES), .level = LEVEL_FULL};
    const struct ltx_header header = {
        512, 1, 1, f.last, h->began_ms + 100, flags & UNCHANGED ? 1 : 2};
    struct storage_source source = {memfd_create("test", 0), 0, 0};
    char directory[LTX_CHAIN_DIRECTORY_BYTES], key[STORAGE_KEY_BYTES];
    struct ltx_writer writer;
    struct ltx_chain c;
    struct buf out;

    buf_init(&out, 4096);
    ltx_write_header(&writer, &header, &out);
    source.bytes = out.len;
    assert_int_equal(storage_write_at(source.fd, out.data, out.len, 0), 0);
    history_directory(h, directory);
    ltx_chain_init(&c, s, directory);
    ltx_chain_key(&c, &f, key);
    assert_int_equal(storage_put(s, key, &source), 0);
    close(source.fd);
    ltx_writer_close(&writer);
    buf_close(&out);
}

static void put_history(struct storage *s, unsigned number, unsigned parent,
                        unsigned flags)
{
    struct history h = history_of_number(number);

    h.origin = (struct history_origin){
        .kind = parent == 0 || flags & CREATED ? ORIGIN_CREATED
                : flags & CHOSEN               ? ORIGIN_CHOSEN
                                               : ORIGIN_RESTORED,
        .txid = POINT - 1,
        .checksum = 1};
    if (parent != 0) {
        memcpy(h.origin.parent, history_of_number(parent).id, sizeof h.id);
    }
    if (flags & (DROPPED | RENAMED)) {
        h.ended_ms = h.began_ms + 500;
        h.never_uploaded = flags & EMPTY;
        snprintf(h.new_name, sizeof h.new_name, "%s",
                 flags & RENAMED ? "new" : "");
    }
    assert_int_equal(history_write(s, &h), 0);
    if (!(flags & EMPTY)) {
        put_full_file(s, &h, flags);
    }
    if (!(flags & UNLISTED)) {
        register_cluster(s, number);
    }
}

static void fill(struct storage *s, const struct row *row)
{
    for (unsigned i = 0; row->expected[i] != '\0'; i++) {
        put_history(s, i + 1, row->histories[i].parent,
                    row->histories[i].flags);
    }
    register_cluster(s, OWN_CLUSTER);
    for (unsigned i = 0; row->expected[i] != '\0'; i++) {
        if (row->histories[i].flags & RUNNING) {
            register_cluster(s, i + 1);
        }
    }
}

/* Returns the history that a recovery restores, 0 for none, or an error. */
static long current(struct storage *s)
{
    const struct history *head;
    struct histories all;
    long rv;

    assert_int_equal(lineage_load(s, "app/", &all), 0);
    rv = lineage_choose(s, &all, NULL, "", &head);
    if (head != NULL && head->ended_ms == 0) {
        rv = strtol(head->id, NULL, 16);
    }
    free(all.list);
    return rv;
}

static void check_remains(struct storage *s, const struct row *row)
{
    char got[HISTORIES_MAX + 1] = "";

    for (unsigned i = 0; row->expected[i] != '\0'; i++) {
        struct history h = history_of_number(i + 1), about;
        char directory[LTX_CHAIN_DIRECTORY_BYTES];
        bool described, lost_files;

        history_directory(&h, directory);
        described = history_read(s, directory, &about) == 0;
        assert_int_equal(lineage_read_newest(s, "app/", &h), 0);
        assert_true(described || h.standing.is_empty);
        lost_files = h.standing.is_empty && !(row->histories[i].flags & EMPTY);
        got[i] = (char)(!described ? '-' : lost_files ? 'a' : 'F');
    }
    if (strcmp(got, row->expected) != 0) {
        fail_msg("%s: %s instead of %s", row->situation, got, row->expected);
    }
}

/* Returns true if the first run needed no more than that many deletions. */
static bool check_row(const struct row *row, unsigned deletions)
{
    const struct history own = history_of_number(OWN_CLUSTER);
    struct expiry e = {.cluster = own.cluster, .before_ms = row->before_ms};
    char folder[FOLDER_MAX], why[256];
    struct storage_ops ops;
    struct storage *s;
    long before;
    int rv;

    make_folder(folder);
    assert_int_equal(storage_open(folder, NULL, &s, why, sizeof why), 0);
    ops = real_ops = *s->ops;
    ops.remove = remove_or_fail;
    s->ops = &ops;
    fill(s, row);
    before = current(s);
    deletions_left = deletions;
    rv = expiry_run(s, &e);
    assert_int_equal(current(s), before);
    deletions_left = UINT_MAX;
    assert_int_equal(expiry_run(s, &e), 0);
    assert_int_equal(current(s), before);
    check_remains(s, row);
    storage_close(s);
    drop_folder(folder);
    return rv == 0;
}

static void only_expired_histories_go_wherever_a_run_is_interrupted(
    void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        for (unsigned deletions = 0; !check_row(&rows[i], deletions);
             deletions++) {
            assert_in_range(deletions, 0, 100);
        }
    }
}

static void a_new_cluster_continues_the_schedule(void **state)
{
    const struct history own = history_of_number(OWN_CLUSTER),
                         next = history_of_number(OWN_CLUSTER + 1);
    struct expiry e = {.cluster = own.cluster, .before_ms = 9000};
    char folder[FOLDER_MAX], why[256];
    struct storage *s;

    (void)state;
    make_folder(folder);
    assert_int_equal(storage_open(folder, NULL, &s, why, sizeof why), 0);
    fill(s, &rows[0]);
    assert_true(expiry_is_due(s, &e, 1000));
    assert_int_equal(expiry_run(s, &e), 0);
    register_cluster(s, OWN_CLUSTER + 1);
    e = (struct expiry){.cluster = next.cluster, .before_ms = 9999};
    assert_false(expiry_is_due(s, &e, 1000));
    e.before_ms = 10000;
    assert_true(expiry_is_due(s, &e, 1000));
    e.before_ms = 8000; /* The last run had a clock that was ahead. */
    assert_true(expiry_is_due(s, &e, 1000));
    storage_close(s);
    drop_folder(folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(
            only_expired_histories_go_wherever_a_run_is_interrupted),
        cmocka_unit_test(a_new_cluster_continues_the_schedule)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
