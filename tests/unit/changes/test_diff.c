/* The rows that changed, against SQLite: random transactions on tables of every
 * kind, decoded from their pages, and all tables read before and after.
 *
 *   test_diff [SEED [TRANSACTIONS]]    one run, with all it says */
#include "changes/rows/diff.h"

#include "changes/rows/columns.h"
#include "changes/rows/json.h"
#include "tests/seeds.h"
#include "tests/unit/changes/oracle.h"
#include "tests/unit/changes/random_sql.h"

static struct rows_reader reader = {.columns = rows_columns};

struct world {
    char folder[PATH_MAX], path[PATH_MAX];
    sqlite3 *db;
    const char *encoding;
    struct chance chance;
    uint8_t *image[2];
    size_t size[2];
    struct rows_pages pages;
    struct rows_diff *rows;
    unsigned long events, reads;
};

static int get_page(void *data, enum rows_side side, uint32_t number,
                    uint8_t *image)
{
    struct world *w = data;
    size_t at = (size_t)(number - 1) * w->pages.page_size;

    assert_true(at + w->pages.page_size <= w->size[side]);
    memcpy(image, w->image[side] + at, w->pages.page_size);
    w->reads++;
    return 0;
}

/* What another process would see. */
static void photograph(struct world *w, enum rows_side side)
{
    sqlite3 *db = open_sql(w->path);
    sqlite3_int64 size;

    sqlite3_free(w->image[side]);
    w->image[side] = sqlite3_serialize(db, "main", &size, 0);
    assert_true(w->image[side] != NULL || size == 0);
    sqlite3_close(db);
    w->size[side] = (size_t)size;
    w->pages.count[side] = (uint32_t)(w->size[side] / w->pages.page_size);
}

static void start(struct world *w, uint64_t seed, uint32_t page_size,
                  int auto_vacuum, const char *encoding)
{
    char pragmas[300];

    *w = (struct world){.encoding = encoding, .chance = {seed}};
    make_folder(w->folder);
    join(w->path, w->folder, "a.db");
    w->db = open_sql(w->path);
    snprintf(pragmas, sizeof pragmas,
             "PRAGMA page_size=%u; PRAGMA auto_vacuum=%d; PRAGMA encoding='%s';"
             "PRAGMA journal_mode=WAL; PRAGMA synchronous=OFF; PRAGMA "
             "cache_size=%u",
             page_size, auto_vacuum, encoding, below(&w->chance, 2) ? 10 : 900);
    run(w->db, pragmas);
    w->pages = (struct rows_pages){.data = w,
                                   .get = get_page,
                                   .page_size = page_size,
                                   .usable = page_size};
    w->rows = rows_diff_new(&reader);
    assert_int_equal(rows_learn(w->rows, &w->pages), 0);
}

static void end(struct world *w)
{
    rows_diff_free(w->rows);
    sqlite3_close(w->db);
    sqlite3_free(w->image[0]);
    sqlite3_free(w->image[1]);
    drop_folder(w->folder);
}

/* ---- one transaction ----------------------------------------------------- */

struct telling {
    struct buf lines;
    struct judge *judge;
    uint32_t count;
};

static int on_change(void *arg, const struct rows_change *c)
{
    struct telling *t = arg;
    struct rows_source source = {"db", "h", 7, t->count++, 0, 0, false, 0};

    if (t->judge != NULL && (c->row[0] != NULL || c->row[1] != NULL)) {
        judge_take(t->judge, c);
    }
    return rows_json(c, &source, &t->lines);
}

static uint32_t written(const struct world *w, uint32_t *numbers)
{
    uint32_t n = 0, size = w->pages.page_size;

    for (uint32_t i = 0; i < w->pages.count[ROWS_AFTER]; i++) {
        if (i >= w->pages.count[ROWS_BEFORE] ||
            memcmp(w->image[0] + (size_t)i * size,
                   w->image[1] + (size_t)i * size, size) != 0) {
            numbers[n++] = i + 1;
        }
    }
    return n;
}

static void tell(struct world *w, struct rows_diff *rows,
                 const uint32_t *numbers, uint32_t n, struct telling *t)
{
    buf_init(&t->lines, 1u << 30);
    assert_int_equal(rows_begin(rows, &w->pages, numbers, n), 0);
    assert_int_equal(rows_each(rows, on_change, t), 0);
}

static void same_lines(struct buf *a, struct buf *b)
{
    char *one, *other, *end_one, *end_other;

    assert_int_equal(buf_append(a, "", 1), 0);
    assert_int_equal(buf_append(b, "", 1), 0);
    one = strtok_r((char *)a->data, "\n", &end_one);
    other = strtok_r((char *)b->data, "\n", &end_other);
    while (one != NULL && other != NULL && strcmp(one, other) == 0) {
        one = strtok_r(NULL, "\n", &end_one);
        other = strtok_r(NULL, "\n", &end_other);
    }
    if (one != NULL || other != NULL) {
        fail_msg("%.500s\n%.500s", one == NULL ? "nothing" : one,
                 other == NULL ? "nothing" : other);
    }
}

/* A node that has just started, or was away, tells the same. */
static void tell_afresh(struct world *w, const uint32_t *numbers, uint32_t n,
                        struct telling *before)
{
    struct rows_diff *rows = rows_diff_new(&reader);
    struct telling t = {.judge = NULL};

    assert_int_equal(rows_learn(rows, &w->pages), 0);
    tell(w, rows, below(&w->chance, 2) ? numbers : NULL, n, &t);
    same_lines(&t.lines, &before->lines);
    buf_close(&t.lines);
    rows_diff_free(rows);
}

static void check(struct world *w)
{
    uint32_t *numbers = malloc((w->pages.count[ROWS_AFTER] + 1) * 4), n;
    struct judge judge;
    struct telling t = {.judge = &judge};

    judge_open(&judge, w->encoding, (const uint8_t *const *)w->image, w->size);
    n = written(w, numbers);
    tell(w, w->rows, numbers, n, &t);
    for (unsigned i = 0; i < TABLES; i++) {
        judge_compare(&judge, table_names[i]);
    }
    judge_close(&judge);
    tell_afresh(w, numbers, n, &t);
    rows_end(w->rows);
    w->events += t.count;
    buf_close(&t.lines);
    free(numbers);
}

static void follow(struct world *w, unsigned transactions)
{
    photograph(w, ROWS_BEFORE);
    assert_int_equal(rows_learn(w->rows, &w->pages), 0);
    for (unsigned i = 0; i < transactions; i++) {
        uint8_t *old;
        random_transaction(w->db, &w->chance);
        photograph(w, ROWS_AFTER);
        check(w);
        old = w->image[0];
        w->image[0] = w->image[1];
        w->size[0] = w->size[1];
        w->pages.count[0] = w->pages.count[1];
        w->image[1] = old;
    }
}

static void run_one(uint64_t seed, unsigned transactions)
{
    static const char *const encodings[] = {"UTF-8", "UTF-16le", "UTF-16be"};
    struct world w;
    uint32_t page_size = 512u << seed % 8;
    int auto_vacuum = (int)(seed / 8 % 3);

    printf("seed %lu: pages of %u, auto_vacuum %d\n", (unsigned long)seed,
           page_size, auto_vacuum);
    start(&w, seed, page_size, auto_vacuum, encodings[seed / 3 % 3]);
    follow(&w, transactions);
    printf("  %lu events\n", w.events);
    assert_true(w.events > 0);
    end(&w);
}

static void changes_are_those_that_select_sees(void **state)
{
    (void)state;
    /* Every third one still has each page size, encoding and auto_vacuum. */
    for (uint64_t seed = 0; seed < 24; seed += is_sanitized() ? 3 : 1) {
        run_one(seed, 12);
    }
}

/* Appends the operation, table and former name of an event to a string. */
static int on_summary(void *arg, const struct rows_change *c)
{
    const struct rows_table *t = c->table[c->table[ROWS_AFTER] != NULL];
    const struct rows_source source = {"db", "h", 7, 0, 1, 0, false, 0};
    struct buf line;

    buf_init(&line, 1u << 20);
    assert_int_equal(rows_json(c, &source, &line), 0);
    buf_append(&line, "", 1);
    sqlite3_str_appendf(
        arg, "%c:%s%s%s ", line.data[strlen("{\"op\":\"")], t->name,
        strstr((char *)line.data, "renamed_from") != NULL ? "<" : "",
        strstr((char *)line.data, "\"omitted\":[\"v\"]") != NULL ? "-v" : "");
    buf_close(&line);
    return 0;
}

static void expect(const char *setup, const char *sql, const char *events)
{
    sqlite3_str *got = sqlite3_str_new(NULL);
    struct world w;

    start(&w, 1, 4096, 0, "UTF-8");
    run(w.db, setup);
    photograph(&w, ROWS_BEFORE);
    assert_int_equal(rows_learn(w.rows, &w.pages), 0);
    run(w.db, sql);
    photograph(&w, ROWS_AFTER);
    assert_int_equal(rows_begin(w.rows, &w.pages, NULL, 0), 0);
    assert_int_equal(rows_each(w.rows, on_summary, got), 0);
    sqlite3_str_appendall(got, ".");
    assert_string_equal(sqlite3_str_value(got), events);
    sqlite3_free(sqlite3_str_finish(got));
    end(&w);
}

#define KEYED                                               \
    "CREATE TABLE t(k TEXT PRIMARY KEY COLLATE NOCASE, v);" \
    "INSERT INTO t VALUES('a', 1), ('b', 2);"

static void a_row_is_identified_by_its_primary_key(void **state)
{
    (void)state;
    expect(KEYED, "REPLACE INTO t VALUES('a', 3)", "u:t .");
    expect(KEYED, "UPDATE t SET k = upper(k)", "d:t d:t c:t c:t .");
    reader.matched_max = 2; /* This forces several slices. */
    expect(KEYED, "UPDATE t SET k = upper(k)", "d:t d:t c:t c:t .");
    expect(KEYED, "DELETE FROM t; INSERT INTO t VALUES('b', 2), ('a', 5)",
           "u:t .");
    reader.matched_max = 0;
}

static void a_rename_is_one_event(void **state)
{
    (void)state;
    expect(KEYED, "ALTER TABLE t RENAME TO n", "s:n< .");
    expect(KEYED "CREATE TABLE n(a); INSERT INTO n VALUES(1)",
           "ALTER TABLE n RENAME TO o; ALTER TABLE t RENAME TO n",
           "s:o< s:n< .");
    expect(KEYED, "DROP TABLE t; CREATE TABLE n(x)", "d:t d:t s:t s:n .");
}

static void only_real_shadow_tables_are_left_out(void **state)
{
    (void)state;
    expect(
        "CREATE VIRTUAL TABLE s USING rtree(id, a, b);"
        "CREATE TABLE s_config(a); CREATE TABLE p_content(a);"
        "CREATE VIRTUAL TABLE p USING fts5(a, content='p_content')",
        "INSERT INTO s VALUES(1, 2, 3); INSERT INTO s_config VALUES(1);"
        "INSERT INTO p_content VALUES('x'); INSERT INTO p VALUES('x')",
        "c:s_config c:p_content .");
}

static void an_oversized_value_is_omitted(void **state)
{
    (void)state;
    expect(KEYED, "INSERT INTO t VALUES('c', zeroblob(67200000)), ('d', 4)",
           "c:t-v c:t .");
}

static uint64_t asked_seed;
static unsigned asked_transactions = 100;

static void the_asked_one(void **state)
{
    (void)state;
    run_one(asked_seed, asked_transactions);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(changes_are_those_that_select_sees),
        cmocka_unit_test(a_row_is_identified_by_its_primary_key),
        cmocka_unit_test(a_rename_is_one_event),
        cmocka_unit_test(only_real_shadow_tables_are_left_out),
        cmocka_unit_test(an_oversized_value_is_omitted),
    };
    const struct CMUnitTest one[] = {cmocka_unit_test(the_asked_one)};

    if (argc == 1) {
        return cmocka_run_group_tests(tests, NULL, NULL);
    }
    asked_seed = strtoull(argv[1], NULL, 10);
    asked_transactions = argc > 2 ? (unsigned)atoi(argv[2]) : 100;
    return cmocka_run_group_tests(one, NULL, NULL);
}
