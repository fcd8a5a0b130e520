/* crowd TOKEN-FILE COUNT STALLED
 *
 * Runs COUNT followers of one database in one process, for the benchmark. Each
 * has its own connection, and asks for confirmations as often as a real one.
 * It keeps no pages, but checks that each commit continues the previous one.
 *
 * The first STALLED followers stop reading their connections on SIGUSR1. The
 * program prints a line each second: how many followers are confirmed as of
 * 5 s ago, and how many commits they have received. */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "base/out_of_memory.h"
#include "node/follow/upstream.h"
#include "wire/entry.h"

#define ASK_MS 500u
#define FRESH_US 5000000u
#define STALLED_BUFFER_BYTES 4096

struct follower {
    struct follower_upstream upstream;
    uv_timer_t tick; /* It runs while connected. */
    uint64_t txid, confirmed_us;
    bool will_stall;
};

static struct follower *crowd;
static unsigned count;
static uint64_t commits;

static void ask(uv_timer_t *tick)
{
    struct follower *f = tick->data;
    const struct follower_message m = {.type = FOLLOWER_ASK,
                                       .number = clock_boot_us()};

    follower_upstream_send(&f->upstream, &m);
}

static void on_connected(void *follower)
{
    const struct follower_message hello = {.type = FOLLOWER_HELLO,
                                           .flag = true};
    const int bytes = STALLED_BUFFER_BYTES;
    struct follower *f = follower;
    uv_os_fd_t fd;

    if (f->will_stall &&
        uv_fileno((uv_handle_t *)&f->upstream.conn->tcp, &fd) == 0) {
        setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &bytes, sizeof bytes);
    }
    follower_upstream_send(&f->upstream, &hello);
    uv_timer_start(&f->tick, ask, (uint64_t)(f - crowd) % ASK_MS, ASK_MS);
}

static void take_entry(struct follower *f, const struct follower_message *m)
{
    struct entry e;

    if (entry_decode(m->body, m->len, &e) != 0 || e.txn.base.txid != f->txid) {
        fprintf(stderr, "crowd: the commit after %" PRIu64 " is missing\n",
                f->txid);
        exit(1);
    }
    if (e.kind == ENTRY_TXN) {
        f->txid++;
        commits++;
    }
}

static void on_message(void *follower, const struct follower_message *m)
{
    struct follower *f = follower;

    if (m->type == FOLLOWER_RECORD) {
        f->txid = m->record.version.position.txid;
    } else if (m->type == FOLLOWER_ENTRY) {
        take_entry(f, m);
    } else if (m->type == FOLLOWER_CONFIRMED) {
        f->confirmed_us = m->number;
        follower_upstream_succeeded(&f->upstream);
    }
}

static void on_failed(void *follower, const char * /*why*/)
{
    uv_timer_stop(&((struct follower *)follower)->tick);
}

static void on_revoked(void * /*follower*/)
{
}

static void add_sources(void * /*follower*/, uint64_t /*token_id*/,
                        struct follower_sources * /*out*/)
{
}

static void on_stall(uv_signal_t * /*signal*/, int /*number*/)
{
    for (struct follower *f = crowd; f < crowd + count; f++) {
        struct conn *conn = f->upstream.conn;

        if (f->will_stall && conn != NULL && conn->state == CONN_UP) {
            uv_read_stop((uv_stream_t *)&conn->tcp);
            uv_timer_stop(&conn->timer);
        }
    }
}

static void on_second(uv_timer_t * /*timer*/)
{
    unsigned fresh = 0;

    for (unsigned i = 0; i < count; i++) {
        fresh += crowd[i].confirmed_us + FRESH_US > clock_boot_us();
    }
    printf("%u %" PRIu64 "\n", fresh, commits);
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
    for (struct follower *f = crowd; f < crowd + count; f++) {
        const struct follower_upstream_events events = {
            f, on_connected, on_message, on_failed, on_revoked, add_sources};

        if (follower_upstream_open(&f->upstream, argv[1], NULL, false, why,
                                   sizeof why) != 0) {
            fprintf(stderr, "crowd: %s\n", why);
            return 1;
        }
        f->will_stall = f - crowd < strtol(argv[3], NULL, 10);
        uv_timer_init(loop, &f->tick);
        f->tick.data = f;
        follower_upstream_start(&f->upstream, loop, &events);
    }
    uv_signal_init(loop, &stall);
    uv_signal_start(&stall, on_stall, SIGUSR1);
    uv_timer_init(loop, &second);
    uv_timer_start(&second, on_second, 1000, 1000);
    return uv_run(loop, UV_RUN_DEFAULT);
}
