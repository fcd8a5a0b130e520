#include "hosting/role/tools.h"

#include <sys/socket.h>
#include <unistd.h>

#include "hosting/contract/tool_control.h"
#include "wire/maintenance.h"

static void answer(const struct tool *tool, enum tool_state state,
                   const struct mirror_link *mirror)
{
    struct tool_answer a = {state, mirror->request.instance};

    (void)send(tool->fd, &a, sizeof a, MSG_DONTWAIT | MSG_NOSIGNAL);
}

static void dismiss(struct tools *t, struct tool *tool, enum tool_state state,
                    const struct mirror_link *mirror)
{
    answer(tool, state, mirror);
    close(tool->fd);
    *tool = t->list[--t->count];
}

static bool has_finished(const struct tool *tool)
{
    char byte;

    return recv(tool->fd, &byte, 1, MSG_DONTWAIT) >= 0;
}

/* Returns true while an admitted tool is at work, or a tool waits for the
 * mirror to start. Those that have finished stay for their last answer. */
static bool admit(struct tools *t, const struct mirror_link *mirror)
{
    bool works = false;

    for (struct tool *tool = t->list; tool < t->list + t->count; tool++) {
        if (!tool->admitted && mirror->request.phase == MIRROR_RUNNING) {
            tool->admitted = true;
            answer(tool, TOOL_ADMITTED, mirror);
        }
        works |= mirror->request.phase <= MIRROR_RUNNING && !has_finished(tool);
    }
    return works;
}

static void continue_run(struct tools *t, struct candidate *c,
                         struct mirror_link *mirror, uint64_t now_us)
{
    bool has_role = now_us < candidate_kill_at_us(c);
    bool works = has_role && !c->exiting && admit(t, mirror);

    c->started = mirror->request.phase != MIRROR_STARTING;
    if (!works && mirror_link_end_run(mirror, c, now_us)) {
        c->running = c->runs_tools = false;
    }
    for (unsigned i = t->count; i-- > 0;) {
        struct tool *tool = &t->list[i];
        bool finished = has_finished(tool);

        if (tool->admitted && (finished ? works || !c->running : !works)) {
            dismiss(
                t, tool,
                finished && !mirror->incomplete ? TOOL_STORED : TOOL_INCOMPLETE,
                mirror);
        }
    }
}

void tools_update(struct tools *t, struct candidate *c,
                  struct mirror_link *mirror, uint64_t now_us)
{
    int fd;

    while (t->listener >= 0 && t->count < TOOLS_MAX &&
           (fd = accept4(t->listener, NULL, NULL, SOCK_CLOEXEC)) >= 0) {
        t->list[t->count++] = (struct tool){.fd = fd};
    }
    for (unsigned i = t->count; i-- > 0;) {
        struct tool *tool = &t->list[i];

        if (!tool->admitted &&
            (!maintenance_is_on(&c->seen.role) || has_finished(tool))) {
            dismiss(t, tool, TOOL_UNNEEDED, mirror);
        }
    }
    if (c->runs_tools) {
        continue_run(t, c, mirror, now_us);
    }
    c->wants_tools = t->count > 0;
}

struct pollfd tools_descriptor(const struct tools *t)
{
    return (struct pollfd){.fd = t->count < TOOLS_MAX ? t->listener : -1,
                           .events = POLLIN};
}
