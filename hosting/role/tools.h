/* The supervisor's side of hosting/contract/tool_control.h. During maintenance,
 * the tools of one host share a run of the mirror, in which no unit starts. No
 * function blocks. */
#ifndef HOSTING_ROLE_TOOLS_H
#define HOSTING_ROLE_TOOLS_H

#include <poll.h>

#include "hosting/role/mirror_link.h"

#define TOOLS_MAX 32u /* Further tools wait. */

struct tools {
    int listener; /* It is -1 if the application takes no tools. */
    struct tool {
        int fd;
        bool admitted;
    } list[TOOLS_MAX];
    unsigned count;
};

/* Accepts and dismisses tools, and sets c->wants_tools. While c->runs_tools is
 * set, it also ends that run when the tools and the mirror have finished. */
void tools_update(struct tools *t, struct candidate *c,
                  struct mirror_link *mirror, uint64_t now_us);

/* Call tools_update() when this descriptor is ready. */
struct pollfd tools_descriptor(const struct tools *t);

#endif
