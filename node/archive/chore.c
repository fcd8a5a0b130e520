#include "node/archive/chore.h"

#include <stdlib.h>

#include "base/out_of_memory.h"
#include "node/archive/ending_file.h"

struct chore *chore_new(void)
{
    struct chore *c = calloc(1, sizeof *c);

    if (c == NULL) {
        out_of_memory(sizeof *c);
    }
    return c;
}

struct chore *chore_add(struct archiver *a, enum chore_kind kind)
{
    struct chore *c = chore_new();

    c->kind = kind;
    list_push(kind == CHORE_END ? &a->upkeep.endings : &a->upkeep.chores,
              &c->link);
    archiver_wake_at(a, 0);
    return c;
}

void chore_finish(struct archiver *a, struct chore *c)
{
    if (c->file != 0) {
        ending_file_remove(a->node->options->raft_path, c->file);
    }
    free(c);
}
