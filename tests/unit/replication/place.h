/* One database and what the group says about it, written by hand, for the tests
 * of replication/copy/file_position.c. Header only; include after cmocka.h. */
#ifndef TESTS_UNIT_REPLICATION_PLACE_H
#define TESTS_UNIT_REPLICATION_PLACE_H

#include <stdlib.h>
#include <string.h>

#include "replication/copy/file_position.h"
#include "replication/database.h"
#include "tests/unit/replication/plan_of.h"

#define PLACE_PAGES 7u /* of every state here */

struct place {
    struct db_env env;
    uint64_t voters[5];
    struct database db;
    struct machine_db m;
    bool woken;
};

static inline void place_on_wake(void *data, struct database *db)
{
    struct place *p = data;

    assert_ptr_equal(db, &p->db);
    p->woken = true;
}

static inline uint64_t place_now_us(void *data)
{
    (void)data;
    return 1;
}

/* Allocates a zeroed fixture of `size` bytes that begins with a struct place.
 * place_teardown() frees it. */
static inline void *place_new(size_t size)
{
    struct place *p = calloc(1, size);

    assert_non_null(p);
    for (unsigned i = 0; i < 5; i++) {
        p->voters[i] = 10 + i;
    }
    p->env = (struct db_env){.data = p,
                             .node_id = 10,
                             .voters = 3,
                             .voter_ids = p->voters,
                             .now_us = place_now_us,
                             .wake = place_on_wake};
    database_init(&p->db, &p->env, "main", 0);
    p->db.copy_rw.state = DB_PLACING;
    p->db.caught_up = true;
    p->db.copy_rw.kind = FILE_WAL;
    list_init(&p->m.parts);
    p->m.pages = PLACE_PAGES;
    p->m.page_size = 4096;
    p->m.checksum = 100;
    return p;
}

static inline int place_setup(void **state)
{
    *state = place_new(sizeof(struct place));
    return 0;
}

static inline int place_teardown(void **state)
{
    struct place *p = *state;

    database_close(&p->db);
    free(p);
    return 0;
}

/* The file was scanned and has this checksum. */
static inline void place_scan(struct place *p, uint64_t sum)
{
    p->db.copy_rw.scanned = true;
    p->db.checksum.sum = sum;
    p->db.checksum.pages = PLACE_PAGES;
    file_position_scanned(&p->db);
}

static inline void place_enroll(struct place *p)
{
    file_position_enrolled(&p->db, &p->m);
}

#endif
