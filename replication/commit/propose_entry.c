#include "replication/db_env.h"

int propose_entry(const struct db_env *env, unsigned group, struct buf *out)
{
    int rv = out->err;

    if (rv == 0) {
        rv = env->propose(env->data, group, payload_take(out));
    }
    buf_close(out);
    return rv;
}
