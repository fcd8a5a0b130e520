/* The main loop of the mirror process. Its standard input is a socket on which
 * the supervisor sends *requests* with the state of the program. Each round:
 *
 * 1. reads the newest request, and ties new database connections to the
 *    program's instance, so that both lose the right to write together;
 * 2. gives each directory one step (mirror.h), and reports to the supervisor;
 * 3. returns the tickets whose files are stored in every directory; and
 * 4. waits up to 100 ms for a request, a ticket or a file event, unless work is
 *    left.
 *
 * The node sends a *ticket* when a commit of the program waits for the files
 * that were closed before it (node/hosting/files_barrier.h). The process blocks
 * all signals, because it must outlive the program. When the socket closes, it
 * queues the program's last changes in the index, and exits. */
#include "hosting/mirror/process.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/linux_calls.h"
#include "base/output.h"
#include "hosting/mirror/mirror.h"
#include "hosting/mirror/node_link.h"
#include "vfs/client/guest_singleton.h"

#define STEP_MS 100u
/* Events are read at most this often, because a database in the directory would
 * otherwise wake the process for each of its writes. */
#define EVENTS_MS 10u
#define REPORT_MS 1000u
#define LONG_STEP_MS 3000u
/* This bounds the page caches of all directories together. */
#define SQLITE_HEAP_BYTES (16 << 20)

struct process {
    struct mirror_options options;
    struct mirror *mirrors[MIRROR_DIRECTORIES_MAX];
    struct mirror_request request;
    struct node_link node;
    uint64_t events_ms; /* Events are next read then. */
    struct mirror_report sent;
    uint64_t sent_ms;
    uint64_t joined_run; /* New connections belong to this run's instance. */
};

/* Reads the newest request. Returns false if the supervisor has gone. */
static bool receive(struct process *p, int wait_ms)
{
    struct pollfd socket = {.fd = STDIN_FILENO, .events = POLLIN};
    ssize_t len;

    if (poll(&socket, 1, wait_ms) == 0) {
        return true;
    }
    do {
        len = recv(socket.fd, &p->request, sizeof p->request,
                   MSG_DONTWAIT | MSG_TRUNC);
    } while (len == sizeof p->request);
    return len < 0 && errno == EAGAIN;
}

static void send_report(struct process *p, const struct mirror_report *r)
{
    if ((r->ready != p->sent.ready || r->phase != p->sent.phase ||
         r->run != p->sent.run || clock_ms() - p->sent_ms >= REPORT_MS) &&
        send(STDIN_FILENO, r, sizeof *r, MSG_DONTWAIT) > 0) {
        p->sent = *r;
        p->sent_ms = clock_ms();
    }
}

/* A long scan must not look like a process that hangs. */
static void on_progress(void *arg)
{
    struct process *p = arg;

    if (clock_ms() - p->sent_ms >= LONG_STEP_MS) {
        p->sent.ready = false;
        send_report(p, &p->sent);
    }
}

/* Each directory gets the newest request, because the one before it may have
 * taken long. The report counts only if all have answered the same. */
static bool step_all(struct process *p)
{
    struct mirror_report report = {
        .phase = p->request.phase, .run = p->request.run, .ready = true};
    bool more = false;

    for (unsigned i = 0; i < p->options.count; i++) {
        if (i > 0 && (!receive(p, 0) || p->request.phase != report.phase ||
                      p->request.run != report.run)) {
            return true;
        }
        more |= mirror_step(p->mirrors[i], &p->request, (int64_t)clock_ms(),
                            &report);
    }
    send_report(p, &report);
    return more;
}

/* Makes later connections belong to the program's instance, so that the nodes
 * refuse the mirror's writes together with those of the program. */
static bool join_instance(struct process *p, mirror_load_cb *load)
{
    const struct singleton_instance *i = &p->request.instance;
    char db[UUID_TEXT_BYTES], value[UUID_TEXT_BYTES + 24];
    char why[MIRROR_TEXT_BYTES] = "out of memory";
    sqlite3 *loader = NULL;

    if (p->joined_run == p->request.run) {
        return true;
    }
    uuid_text(&i->db, db);
    snprintf(value, sizeof value, "%" PRIu64 ":%s", i->generation, db);
    if (setenv(SINGLETON_HELPER_VARIABLE, value, 1) == 0 &&
        load(&loader, why, sizeof why)) {
        p->joined_run = p->request.run;
    } else {
        fprintf(stderr, "marmot: files: %s\n", why);
    }
    sqlite3_close(loader);
    return p->joined_run == p->request.run;
}

/* ---- tickets ------------------------------------------------------------- */

/* Returns false if a directory needs a step. */
static bool give_ticket(struct process *p, uint64_t ticket)
{
    bool stored = true;

    for (unsigned i = 0; i < p->options.count; i++) {
        stored &=
            mirror_take_ticket(p->mirrors[i], ticket, (int64_t)clock_ms());
    }
    return stored;
}

static void show_exempt_files(struct process *p)
{
    bool lacks_file = false;

    for (unsigned i = 0; i < p->options.count; i++) {
        lacks_file |= mirror_lacks_exempt_file(p->mirrors[i]);
    }
    node_link_show_exempt(&p->node, lacks_file);
}

static void return_tickets(struct process *p)
{
    uint64_t stored[FILES_LANES] = {UINT64_MAX, UINT64_MAX};

    for (unsigned i = 0; i < p->options.count; i++) {
        for (enum files_lane lane = 0; lane < FILES_LANES; lane++) {
            uint64_t ticket = mirror_stored_ticket(p->mirrors[i], lane);

            stored[lane] = ticket < stored[lane] ? ticket : stored[lane];
        }
    }
    show_exempt_files(p);
    node_link_answer(&p->node, stored);
}

static void connect_to_node(struct process *p)
{
    if (p->request.phase == MIRROR_STANDBY) {
        node_link_close(&p->node);
    } else if (p->node.fd < 0) {
        (void)give_ticket(p, 0);
        node_link_open(&p->node, p->options.database,
                       (uint32_t)p->options.wait_ms);
    }
}

/* ---- the loop ------------------------------------------------------------ */

/* Handles tickets and events for up to `wait_ms`. Returns true if one of them,
 * or a request, calls for a step. */
static bool await_work(struct process *p, uint64_t wait_ms)
{
    struct pollfd fds[2 + MIRROR_DIRECTORIES_MAX] = {
        {.fd = STDIN_FILENO, .events = POLLIN},
        {.fd = p->node.fd, .events = POLLIN}};
    unsigned count = clock_ms() >= p->events_ms ? p->options.count : 0;
    uint64_t ticket;
    bool due, idle = true;

    for (unsigned i = 0; i < p->options.count; i++) {
        idle &= mirror_is_idle(p->mirrors[i], (int64_t)clock_ms());
        fds[2 + i] = (struct pollfd){
            .fd = mirror_events_descriptor(p->mirrors[i]), .events = POLLIN};
    }
    show_exempt_files(p);
    idle = idle && node_link_begin_idle(&p->node, fds + 2, p->options.count);
    (void)poll(fds, 2 + count,
               (int)(count == 0 && wait_ms > EVENTS_MS ? EVENTS_MS : wait_ms));
    if (idle) {
        node_link_end_idle(&p->node);
    }
    due = fds[0].revents != 0;
    if (fds[1].revents != 0 && (ticket = node_link_receive(&p->node)) != 0) {
        due |= !give_ticket(p, ticket);
        return_tickets(p);
    }
    for (unsigned i = 0; i < count; i++) {
        if (fds[2 + i].revents != 0) {
            due |= mirror_read_events(p->mirrors[i], (int64_t)clock_ms());
            p->events_ms = clock_ms() + EVENTS_MS;
        }
    }
    return due;
}

static void serve(struct process *p, mirror_load_cb *load)
{
    /* Only the first request shows whether the program is running. */
    for (int wait_ms = -1; receive(p, wait_ms) && join_instance(p, load);
         wait_ms = 0) {
        uint64_t due_ms, now_ms;

        connect_to_node(p);
        due_ms = step_all(p) ? 0 : clock_ms() + STEP_MS;
        return_tickets(p);
        do {
            now_ms = clock_ms();
        } while (!await_work(p, due_ms > now_ms ? due_ms - now_ms : 0) &&
                 clock_ms() < due_ms);
    }
    /* The program's last files must at least be queued for its next start. */
    for (unsigned i = 0; i < p->options.count; i++) {
        mirror_record_exit(p->mirrors[i], &p->request, (int64_t)clock_ms());
    }
}

bool mirror_is_process(int argc, char **argv)
{
    return argc > 1 && strcmp(argv[0], MIRROR_PROCESS_NAME) == 0;
}

int mirror_process_run(int argc, char **argv, mirror_load_cb *load)
{
    struct mirror_flags flags = {0};
    struct failure failure = {0};
    struct process p = {.node = NODE_LINK_CLOSED};
    sqlite3 *loader = NULL;
    sigset_t all;

    /* A terminal or systemd signals all processes, but the last files are
     * stored after the program has exited. */
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, NULL);
    linux_close_range(STDERR_FILENO + 1, ~0u);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    prctl(PR_SET_NAME, MIRROR_PROCESS_NAME);
    output_escape_streams();
    /* Its polls, also on standbys, must not reserve the write lock. */
    setenv("MARMOT_BEGIN", "off", 1);
    for (int i = 2; i + 1 < argc; i += 2) {
        mirror_flags_add(&flags, argv[i], argv[i + 1]);
    }
    if (!mirror_options_parse(&p.options, argv[1], &flags, &failure) ||
        !load(&loader, failure.why, sizeof failure.why)) {
        fprintf(stderr, "marmot: files: %s\n", failure.why);
        sqlite3_close(loader);
        return 1;
    }
    p.options.on_progress = on_progress;
    p.options.arg = &p;
    sqlite3_soft_heap_limit64(SQLITE_HEAP_BYTES);
    for (unsigned i = 0; i < p.options.count; i++) {
        p.mirrors[i] = mirror_new(&p.options, &p.options.roots[i]);
        if (i > 0) {
            mirror_join(p.mirrors[i], p.mirrors[0]);
        }
    }
    serve(&p, load);
    node_link_close(&p.node);
    for (unsigned i = 0; i < p.options.count; i++) {
        mirror_free(p.mirrors[i]);
    }
    sqlite3_close(loader);
    return 0;
}
