/* crowd TOKEN-FILE COUNT STALLED
 *
 * Runs COUNT followers in one process, for the benchmark. Each has its own
 * connection and keeps its copy in memory, so the database should be small. It
 * applies every commit and verifies the checksum, with the product's code.
 *
 * The first STALLED followers stop reading their connections on SIGUSR1. The
 * program prints a line each second: how many followers are confirmed as of
 * 5 s ago, and how many answers they have verified. */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/out_of_memory.h"
#include "follow/follower.h"
#include "node/follow/pages.h"
#include "node/follow/upstream.h"
#include "wire/page.h"

#define FRESH_US 5000000u
#define STALLED_BUFFER_BYTES 4096

struct member {
    struct follower follower;
    struct follower_upstream upstream;
    struct checksum hashes;
    uint32_t page_size;
    uint8_t *pages;
    bool will_stall;
};

static struct member *crowd;
static unsigned count;
static uint64_t verified;

/* ---- a copy in memory, which is its own draft ---------------------------- */

static const struct checksum *hashes(void *member)
{
    return &((struct member *)member)->hashes;
}

static bool is_paused(void *member)
{
    (void)member;
    return false;
}

static int resize(void *member, const struct follower_state *state)
{
    struct member *m = member;

    m->page_size = state->page_size;
    m->pages = must_grow(m->pages, (size_t)state->pages * m->page_size);
    return checksum_resize(&m->hashes, state->pages);
}

static int read_page(void *member, uint32_t number, uint8_t *image)
{
    const struct member *m = member;

    if (number > m->hashes.pages) {
        return ERR_NOT_FOUND;
    }
    memcpy(image, m->pages + (size_t)(number - 1) * m->page_size, m->page_size);
    return 0;
}

static int write_page(void *member, uint32_t number, const uint8_t *image)
{
    struct member *m = member;

    memcpy(m->pages + (size_t)(number - 1) * m->page_size, image, m->page_size);
    return checksum_set(&m->hashes, number,
                        page_hash(number, image, m->page_size));
}

static int merge(void *member, const struct follower_message *commits,
                 const struct page_set *skipped)
{
    return follower_commits_merge(
        commits, &(struct batch_target){member, read_page, write_page},
        skipped);
}

static int apply(void *member, const struct follower_message *commits)
{
    struct page_set none = {0};
    int rv = resize(member, &commits->state);

    page_set_resize(&none, commits->state.pages);
    page_set_put(&none, 1, none.pages, false);
    rv = rv != 0 ? rv : merge(member, commits, &none);
    page_set_close(&none);
    verified++;
    return rv == 0 && hashes(member)->sum != commits->state.checksum
               ? ERR_MISMATCH
               : rv;
}

static void abandon(void *member)
{
    (void)member;
}

static const struct follower_storage storage = {
    hashes, is_paused, apply, resize, write_page, merge, resize, abandon};

/* ---- the connection ------------------------------------------------------ */

static uint64_t now_us(void *member)
{
    (void)member;
    return clock_boot_us();
}

static void send_message(void *member, const struct follower_message *message)
{
    follower_upstream_send(&((struct member *)member)->upstream, message);
}

static void on_connected(void *member)
{
    struct member *m = member;
    const int bytes = STALLED_BUFFER_BYTES;
    uv_os_fd_t fd;

    if (m->will_stall &&
        uv_fileno((uv_handle_t *)&m->upstream.conn->tcp, &fd) == 0) {
        setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &bytes, sizeof bytes);
    }
    follower_connected(&m->follower);
    follower_step(&m->follower);
}

static void on_message(void *member, const struct follower_message *message)
{
    struct member *m = member;
    int rv = follower_receive(&m->follower, message);

    if (rv != 0) {
        fprintf(stderr, "crowd: an answer is wrong: %s\n", err_str(rv));
        exit(1);
    }
    follower_upstream_succeeded(&m->upstream);
    follower_step(&m->follower);
}

static void on_revoked(void *data, enum follower_refusal why)
{
    (void)data;
    (void)why;
}

static void on_failed(void *member, const char *why)
{
    (void)why;
    follower_disconnected(&((struct member *)member)->follower);
}

static void on_stall(uv_signal_t *signal, int number)
{
    (void)signal, (void)number;
    for (struct member *m = crowd; m < crowd + count; m++) {
        struct conn *conn = m->upstream.conn;

        if (m->will_stall && conn != NULL && conn->state == CONN_UP) {
            uv_read_stop((uv_stream_t *)&conn->tcp);
            uv_timer_stop(&conn->timer);
        }
    }
}

static void on_second(uv_timer_t *timer)
{
    unsigned fresh = 0;

    (void)timer;
    for (unsigned i = 0; i < count; i++) {
        fresh += crowd[i].follower.confirmed_us + FRESH_US > clock_boot_us();
    }
    printf("%u %" PRIu64 "\n", fresh, verified);
    fflush(stdout);
}

int main(int argc, char **argv)
{
    uv_loop_t *loop = uv_default_loop();
    uv_timer_t second;
    uv_signal_t stall;
    char why[1024];

    if (argc != 4) {
        fputs("usage: crowd TOKEN-FILE COUNT STALLED\n", stderr);
        return 2;
    }
    signal(SIGPIPE, SIG_IGN);
    count = (unsigned)strtoul(argv[2], NULL, 10);
    crowd = must_alloc(count * sizeof *crowd);
    for (struct member *m = crowd; m < crowd + count; m++) {
        if (follower_upstream_open(&m->upstream, argv[1], NULL, why,
                                   sizeof why) != 0) {
            fprintf(stderr, "crowd: %s\n", why);
            return 1;
        }
        m->will_stall = m - crowd < strtol(argv[3], NULL, 10);
        follower_init(&m->follower, &(struct follower_env){
                                        m, now_us, send_message, &storage, m});
        follower_upstream_start(
            &m->upstream, loop,
            &(struct follower_upstream_events){m, on_connected, on_message,
                                               on_failed, on_revoked});
    }
    uv_signal_init(loop, &stall);
    uv_signal_start(&stall, on_stall, SIGUSR1);
    uv_timer_init(loop, &second);
    uv_timer_start(&second, on_second, 1000, 1000);
    return uv_run(loop, UV_RUN_DEFAULT);
}
