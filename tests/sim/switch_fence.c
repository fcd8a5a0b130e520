/* Replaces node/hosting/singleton_fence.c at link time, with one mutant for
 * each of its two rules and one without stamps. */
#include "node/hosting/singleton_fence.h"
#include "node/sessions/read_index.h"
#include "tests/sim/sim.h"

static bool confirm(struct group_state *g, uint64_t moment_us,
                    struct database *db)
{
    return sim_now->plan.mutant == MUTANT_STAMP_UNREAD ||
           read_index_confirm(g, moment_us, db);
}

bool real_fence_raise(struct node *n, struct role *r, char *why, size_t size);
enum stamp_result real_stamp_write(void *data,
                                   const struct singleton_instance *writer,
                                   unsigned shard, struct epoch_stamp *stamp);

#define singleton_stamp_write real_stamp_write
#define read_index_confirm confirm
#define singleton_fence_raise real_fence_raise
/* NOLINTNEXTLINE(bugprone-suspicious-include) */
#include "node/hosting/singleton_fence.c"
#undef singleton_fence_raise
#undef singleton_stamp_write

bool singleton_fence_raise(struct node *n, struct role *r, char *why,
                           size_t size)
{
    return sim_now->plan.mutant == MUTANT_NO_RAISE ||
           real_fence_raise(n, r, why, size);
}

enum stamp_result singleton_stamp_write(void *data,
                                        const struct singleton_instance *writer,
                                        unsigned shard,
                                        struct epoch_stamp *stamp)
{
    return sim_now->plan.mutant == MUTANT_NO_EPOCHS
               ? STAMP_VALID
               : real_stamp_write(data, writer, shard, stamp);
}
