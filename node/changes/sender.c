#include "node/changes/sender.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/err.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "base/probe.h"
#include "node/changes/sink_program.h"
#include "pane/pane.h"

struct sender_process {
    uv_process_t handle;
    struct sender *sender;
    int control;
};

static void on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

/* The process exits when its socket is closed. */
void sender_close(struct sender *s)
{
    struct sender_process *p = s->process;

    if (p == NULL) {
        return;
    }
    s->process = NULL;
    close(p->control);
    if (p->handle.loop != NULL) {
        uv_close((uv_handle_t *)&p->handle, on_closed);
    } else {
        free(p);
    }
}

/* The process's streams end with it, and their publishers start a new
 * process. */
static void on_exit_of(uv_process_t *handle, int64_t status, int signal)
{
    const struct sender_process *p = handle->data;

    (void)status;
    (void)signal;
    sender_close(p->sender);
}

static int fail(int rv, char *why, size_t size)
{
    snprintf(why, size, "cannot connect to the sender process: %s",
             err_str(rv));
    return rv;
}

static void receipts_path(const struct sender *s, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%.*s/.receipts-%016" PRIx64, PATH_MAX - 32,
             s->node->options->changes,
             (uint64_t)XXH3_64bits(s->url, strlen(s->url)));
}

int sender_start(struct sender *s, char *why, size_t size)
{
    char receipts[PATH_MAX];
    struct sender_process *p;
    int ends[2], rv;

    if (s->process != NULL) {
        return 0;
    }
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
        return fail(-errno, why, size);
    }
    p = s->process = must_alloc(sizeof *p);
    p->handle.data = p;
    p->sender = s;
    p->control = ends[0];
    receipts_path(s, receipts);
    rv = sink_program_start(
        s->node->loop, &p->handle,
        &(struct sink_program){.url = s->url,
                               .timeout_s = s->node->options->publish_timeout_s,
                               .control = ends[1],
                               .receipts = receipts,
                               .ended = on_exit_of},
        why, size);
    close(ends[1]);
    if (rv != 0) {
        sender_close(s);
    }
    return rv;
}

void sender_watch(struct sender *s)
{
    char receipts[PATH_MAX], why[PANE_SINK_TEXT];

    receipts_path(s, receipts);
    if (probe_path(receipts) == 0 && sender_start(s, why, sizeof why) != 0) {
        log_warn("publish", "path=%s why=\"%s\"", receipts, why);
    }
}

int sender_stream(struct sender *s, const struct stream_header *header,
                  char *why, size_t size)
{
    int ends[2], rv = sender_start(s, why, size);

    if (rv != 0) {
        return rv;
    }
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
        return fail(-errno, why, size);
    }
    rv = streams_offer(s->process->control, header, ends[1]);
    close(ends[1]);
    if (rv != 0) {
        close(ends[0]);
        return fail(rv, why, size);
    }
    return ends[0];
}
