#include "replication/fsm/silent_events.h"

static void ignore(void *data)
{
    (void)data;
}

static void ignore_cluster(void *data, const struct entry_cluster *e)
{
    (void)data;
    (void)e;
}

static void ignore_db(void *data, struct machine_db *db)
{
    (void)data;
    (void)db;
}

static void ignore_holds(void *data, struct machine_db *db, uint64_t node)
{
    (void)node;
    ignore_db(data, db);
}

static void ignore_accepted(void *data, struct machine_db *db,
                            const struct machine_accept *accept)
{
    (void)accept;
    ignore_db(data, db);
}

static void ignore_decided(void *data, struct machine_db *db,
                           const struct token *token,
                           enum machine_verdict verdict)
{
    (void)token;
    (void)verdict;
    ignore_db(data, db);
}

static void ignore_left(void *data, struct machine_db *db, uint32_t to)
{
    (void)to;
    ignore_db(data, db);
}

static void ignore_shards(void *data, uint32_t shards, bool exact)
{
    (void)data;
    (void)shards;
    (void)exact;
}

struct machine_events machine_silent_events(void *data)
{
    return (struct machine_events){.data = data,
                                   .cluster = ignore_cluster,
                                   .members = ignore,
                                   .enrolled = ignore_db,
                                   .jumped = ignore_db,
                                   .dropped = ignore_db,
                                   .holds = ignore_holds,
                                   .accepted = ignore_accepted,
                                   .decided = ignore_decided,
                                   .renamed = ignore_db,
                                   .adopted = ignore_db,
                                   .left = ignore_left,
                                   .shards = ignore_shards,
                                   .moving = ignore};
}
