/* Is the program that has the write slot at work?
 *
 * A statement may take hours without a message, a read or a frame: a sort, a
 * join, a row now and then into the page cache. All of that takes processor
 * time, which a program that waits (for its user, or for somebody to remember
 * the COMMIT) does not. So the time of its process is looked at twice a second,
 * and it has been idle for as long as that stood still. */
#include "replication/commit/idle_writer.h"

#include <string.h>

#define LOOK_US 500000u
/* More than this between two looks: the node stood still, perhaps all did. */
#define GAP_US 2000000u

static uint64_t cpu_of(const struct database *db)
{
    const struct db_env *env = db->env;

    return env->cpu_us == NULL ? 0
                               : env->cpu_us(env->data, session_writing(db));
}

static void begin(struct database *db, uint64_t t)
{
    db->writer.session = session_writing(db)->id;
    db->writer.since_us = session_writing(db)->since_us;
    db->writer.idle_us = 0;
    db->writer.seen_us = t;
    db->writer.cpu_us = cpu_of(db);
}

uint64_t writer_idle_us(struct database *db)
{
    uint64_t t = db->env->now_us(db->env->data), cpu, passed;

    if (session_writing(db) == NULL) {
        return 0;
    }
    if (db->writer.session != session_writing(db)->id ||
        db->writer.since_us != session_writing(db)->since_us) {
        begin(db, t);
        return db->writer.idle_us;
    }
    cpu = cpu_of(db);
    passed = t - db->writer.seen_us;
    db->writer.idle_us += passed < GAP_US ? passed : GAP_US;
    if (cpu != db->writer.cpu_us) {
        db->writer.idle_us = 0;
    }
    db->writer.cpu_us = cpu;
    db->writer.seen_us = t;
    return db->writer.idle_us;
}

/* Most turns end before the first look. */
void writer_step(struct database *db)
{
    const struct session *s = session_writing(db);

    if (s == NULL) {
        return;
    }
    if (db->env->now_us(db->env->data) - s->since_us >= LOOK_US / 2) {
        (void)writer_idle_us(db);
    }
    db->env->wake_after(db->env->data, db, LOOK_US);
}
