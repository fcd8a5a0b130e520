/* When a session opens and closes its database file. */
#include "tests/sim/guest.h"

void guest_close_file(struct guest *g)
{
    hang_up(g);
    program_close(&g->program);
    g->moved = false;
    g->offer.ticket = 0;
}

/* A program keeps its file open until the node or SQLite refuses it, and now
 * and then it closes the file by itself. */
bool guest_open_file(struct guest *g)
{
    struct file *f = &g->node->files[g->db];

    if (g->moved || program_is_retired(&g->program) ||
        (g->node->sim->faulty && chance(g->node->sim, 1, 200))) {
        guest_close_file(g);
    }
    if (program_inode(&g->program) == NULL && !can_dial(g)) {
        return false;
    }
    if (!program_open(&g->program, f, true)) {
        guest_close_file(g);
        return false;
    }
    return true;
}

bool guest_is_intact(const struct guest *g)
{
    return !g->node->files[g->db].tampered &&
           (g->tamperings == g->node->files[g->db].tamperings);
}
