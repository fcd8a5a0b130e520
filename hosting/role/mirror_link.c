/* A *keeper* thread starts the mirror process, and restarts it a second after
 * each exit. The supervisor sends it the current *phase* over a socket, at each
 * change and twice a second, and the process reports whether it is ready:
 *
 * 1. STANDBY: the program does not run here.
 * 2. STARTING: the host has the role. The program waits at a *gate*, an
 *    eventfd, until the mirror is ready.
 * 3. RUNNING: the gate is open, and the mirror stores the program's files.
 * 4. STOPPING: the program has exited. The run ends when the mirror is ready
 *    again, has been silent for 30 s, or the lease has ended.
 *
 * If the last files may not have been stored, the run is *incomplete*. An
 * exiting supervisor then prints a warning, and fails unless the program has
 * crashed. */
#include "hosting/role/mirror_link.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/file_io.h"
#include "base/sidecar.h"
#include "base/subprocess.h"
#include "hosting/role/messages.h"

#define RESTART_MS 1000
#define EXIT_MS 2000
/* Without a majority, a commit of the mirror can take 10 s to fail. */
#define INCOMPLETE_EXIT_MS 15000
#define EXIT_STEP_MS 10
#define RESEND_US 500000u
/* The mirror reports every second, or every 3 s during a long step. */
#define BUSY_US 5000000u
#define SILENT_US 30000000u

/* ---- the process --------------------------------------------------------- */

/* The mirror gets none of the application's settings for the library. */
static pid_t spawn(const struct mirror_link *l)
{
    static const char *const kept[] = {
        "TZ=", "LD_LIBRARY_PATH=", "MARMOT_LIBRARY=", "MARMOT_LOG="};
    char *variables[sizeof kept / sizeof *kept + 1] = {NULL};
    const int streams[] = {l->process_fd, SUBPROCESS_INHERIT,
                           SUBPROCESS_INHERIT};
    size_t count = 0;
    pid_t pid;

    for (size_t i = 0; i < sizeof kept / sizeof *kept; i++) {
        char **at = environ;

        while (*at != NULL && strncmp(*at, kept[i], strlen(kept[i])) != 0) {
            at++;
        }
        variables[count] = *at;
        count += *at != NULL;
    }
    pid = subprocess_spawn("/proc/self/exe", l->argv, variables, streams, NULL);
    return pid > 0 ? pid : 0;
}

/* As a child of this thread, the mirror is not among the children that
 * instance_reap() waits for. The thread ends when the socket is shut down. */
static void *keep_running(void *arg)
{
    struct mirror_link *l = arg;
    struct pollfd closed = {.fd = l->process_fd};

    do {
        l->pid = spawn(l);
        (void)subprocess_wait(l->pid);
        l->pid = 0;
    } while (poll(&closed, 1, RESTART_MS) <= 0);
    return NULL;
}

static void release(const struct mirror_link *l)
{
    close(l->fd);
    close(l->process_fd);
    if (l->program != MAP_FAILED) {
        munmap((void *)l->program, sizeof *l->program);
    }
    close_if_open(l->gate);
}

int mirror_link_open(struct mirror_link *l, const char *database,
                     char *const *argv)
{
    int ends[2], error;

    *l = (struct mirror_link){.argv = argv,
                              .database = database,
                              .fd = -1,
                              .process_fd = -1,
                              .gate = -1,
                              .heard_us = clock_boot_us()};
    if (argv == NULL) {
        return 0;
    }
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
        return -errno;
    }
    l->fd = ends[0];
    l->process_fd = ends[1];
    l->program = mmap(NULL, sizeof *l->program, PROT_READ | PROT_WRITE,
                      MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    l->gate = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    error = l->gate < 0 || l->program == MAP_FAILED
                ? errno
                : pthread_create(&l->keeper, NULL, keep_running, l);
    if (error != 0) {
        release(l);
    }
    return -error;
}

/* A mirror that is killed between a file and its index would save that file
 * needlessly at its next start, so it gets a moment to finish its step. It gets
 * longer if it may not have queued the program's last files yet. */
void mirror_link_close(struct mirror_link *l)
{
    int limit_ms =
        l->incomplete && !l->request.crashed ? INCOMPLETE_EXIT_MS : EXIT_MS;
    pid_t pid;

    if (l->argv == NULL) {
        return;
    }
    (void)send(l->fd, &l->request, sizeof l->request,
               MSG_DONTWAIT | MSG_NOSIGNAL);
    shutdown(l->fd, SHUT_RDWR);
    for (int ms = 0; l->pid != 0 && ms < limit_ms; ms += EXIT_STEP_MS) {
        (void)poll(NULL, 0, EXIT_STEP_MS);
    }
    pid = l->pid;
    if (pid != 0) {
        kill(pid, SIGKILL);
    }
    pthread_join(l->keeper, NULL);
    release(l);
}

/* ---- the phases ---------------------------------------------------------- */

static bool is_ready(const struct mirror_link *l)
{
    return l->report.ready && l->report.phase == l->request.phase &&
           l->report.run == l->request.run;
}

void mirror_link_begin_run(struct mirror_link *l, const struct candidate *c)
{
    eventfd_t stale;

    if (l->argv != NULL) {
        l->incomplete = l->gave_up = false;
        *l->program = 0;
        (void)eventfd_read(l->gate, &stale);
        l->request =
            (struct mirror_request){.phase = MIRROR_STARTING,
                                    .run = l->request.run + 1,
                                    .instance = {c->seen.db, c->generation}};
    }
}

/* A shell reports the signal of its child as an exit status above 128. */
void mirror_link_note_exit(struct mirror_link *l, int status)
{
    int number = subprocess_shell_status(status) - 128;

    l->request.crashed = number == SIGKILL || number == SIGSEGV ||
                         number == SIGABRT || number == SIGBUS ||
                         number == SIGILL || number == SIGFPE ||
                         number == SIGTRAP || number == SIGSYS;
}

bool mirror_link_end_run(struct mirror_link *l, const struct candidate *c,
                         uint64_t now_us)
{
    if (l->request.phase == MIRROR_RUNNING) {
        l->request.phase = MIRROR_STOPPING;
        l->request.hands_over =
            c->seen.role.phase == SINGLETON_LEAVING && !c->exiting;
    }
    if (l->request.phase == MIRROR_STOPPING) {
        bool silent = now_us >= l->heard_us + SILENT_US;

        if (!is_ready(l) && !silent && now_us < c->lease_end_us) {
            return false;
        }
        l->gave_up = silent || (is_ready(l) && l->report.failed[0] != '\0');
        l->incomplete = l->gave_up || !is_ready(l) || l->report.incomplete;
    }
    l->request.phase = MIRROR_STANDBY;
    return true;
}

bool mirror_link_warn_at_exit(const struct mirror_link *l, int messages)
{
    if (l->incomplete) {
        messages_print(messages,
                       "the mirror may lack some files of this host. Keep its "
                       "directories, fix the cause above, and start the "
                       "program here again");
    }
    return l->incomplete && !l->request.crashed;
}

bool mirror_link_lacks_files(const struct mirror_link *l, uint64_t now_us)
{
    if (l->argv == NULL || l->lacks_flag) {
        return l->lacks_flag;
    }
    return l->request.phase <= MIRROR_STARTING
               ? !is_ready(l) || now_us >= l->heard_us + BUSY_US
               : l->report.remounted;
}

/* A restarted mirror needs the request again. */
static void send_request(struct mirror_link *l, uint64_t now_us)
{
    const struct mirror_request *r = &l->request;

    if ((r->phase != l->sent.phase || r->run != l->sent.run ||
         r->program != l->sent.program || r->crashed != l->sent.crashed ||
         now_us >= l->sent_us + RESEND_US) &&
        send(l->fd, r, sizeof *r, MSG_DONTWAIT | MSG_NOSIGNAL) > 0) {
        l->sent = *r;
        l->sent_us = now_us;
    }
}

static void set_problem(struct singleton_details *details,
                        enum singleton_problem kind, const char *text)
{
    snprintf(details->problems[kind], SINGLETON_PROBLEM_BYTES, "%s", text);
}

static bool has_files_database(const char *database)
{
    char path[PATH_MAX];
    int fd = open(sidecar_path(path, sizeof path, database, MIRROR_DB_SUFFIX),
                  O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    uint8_t id[4] = {0};

    if (fd >= 0) {
        (void)!pread(fd, id, sizeof id, MIRROR_APPLICATION_ID_OFFSET);
        close(fd);
    }
    return get_be32(id) == MIRROR_APPLICATION_ID;
}

/* The arguments after the first two are pairs of a flag and its value. */
static uint8_t count_directories(char *const *argv)
{
    uint8_t count = 0;

    for (argv += 2; *argv != NULL; argv += 2) {
        if (strcmp(*argv, MIRROR_FLAG_FILES) == 0) {
            count++;
        }
    }
    return count;
}

static const char *failure(const struct mirror_link *l, uint64_t now_us)
{
    if (l->lacks_flag) {
        return "this host lacks -files for a directory that the application "
               "mirrors. Add that flag, or see \"Stop mirroring\" in FILES.md";
    }
    if (l->argv == NULL) {
        return "";
    }
    if (l->gave_up) {
        return "the program was stopped before all its files were mirrored. "
               "Copy them from this host's saved files to the active host, and "
               "then restart marmot run on this host";
    }
    return now_us < l->heard_us + SILENT_US
               ? l->report.failed
               : "the process " MIRROR_PROCESS_NAME
                 " has not answered for 30 s. Check the disk, and the output "
                 "of marmot run";
}

void mirror_link_update(struct mirror_link *l, const struct candidate *c,
                        uint64_t now_us, struct singleton_details *details)
{
    details->directories = l->argv != NULL ? count_directories(l->argv) : 0;
    l->lacks_flag = !candidate_holds(c) && details->directories < l->required;
    if (l->argv == NULL) {
        /* marmot connect leaves that database when it removes -files. */
        l->lacks_flag |= details->application.name[0] == '\0' &&
                         has_files_database(l->database);
        set_problem(details, SINGLETON_PROBLEM_FILES_FAILED,
                    failure(l, now_us));
        return;
    }
    /* Once another host has the role, this host saves what the mirror lacks. */
    l->incomplete &= c->exiting || c->seen.role.generation == c->generation;
    while (recv(l->fd, &l->report, sizeof l->report, MSG_DONTWAIT) > 0) {
        l->heard_us = now_us;
    }
    if (l->request.phase == MIRROR_STARTING && is_ready(l)) {
        l->request.phase = MIRROR_RUNNING;
        (void)eventfd_write(l->gate, 1);
    }
    l->request.program = *l->program;
    l->request.has_tickets = true;
    l->request.generation = c->generation;
    l->request.lease_end_us = c->lease_end_us;
    send_request(l, now_us);
    set_problem(details, SINGLETON_PROBLEM_FILES_SKIPPED, l->report.skipped);
    set_problem(details, SINGLETON_PROBLEM_FILES_LAGGING, l->report.lagging);
    set_problem(details, SINGLETON_PROBLEM_FILES_SAVED, l->report.saved);
    set_problem(details, SINGLETON_PROBLEM_FILES_FAILED, failure(l, now_us));
}
