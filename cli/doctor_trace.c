/* marmot doctor -run: runs the program, and reports what its library recorded
 * (wire/trace.h). */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/json_fields.h"
#include "base/output.h"
#include "base/signal_relay.h"
#include "base/subprocess.h"
#include "cli/doctor.h"
#include "wire/trace.h"

static const struct {
    const char *key, *text;
} methods[TRACE_METHODS] = {
    [TRACE_LIBC] = {"libc", "the program's calls to libc"},
    [TRACE_SUPERVISOR] = {"run", "the supervisor of marmot run"},
    [TRACE_VFS] = {"vfs", "Marmot's VFS"},
    [TRACE_VFS_GROUP] = {"vfs", "Marmot's VFS"},
};

#define ONLY_SINGLE ", so only statements outside a transaction take part"

static const char *const obstacles[GROUP_OBSTACLES] = {
    [GROUP_TOO_OLD] = "its SQLite is older than 3.39",
    [GROUP_DRIVER] = "sqlx cannot recover from a transaction that fails early",
    [GROUP_SHARED_CACHE] = "it shares its cache with another connection",
    [GROUP_ATTACHED] = "it has an attached or temporary database",
    [GROUP_OTHER_VFS] = "another VFS is in front of Marmot's",
    [GROUP_NO_VIEW] = "the system cannot map the -shm file a second time",
    [GROUP_NO_HOOKS] =
        "its SQLite has no trace callback that can replace a "
        "result",
    [GROUP_OPEN_CURSOR] =
        "it writes while a query is open, as sqlite-jdbc can unless "
        "jdbc.get_generated_keys is false",
    [GROUP_JDBC] =
        "sqlite-jdbc cannot recover from a failed ROLLBACK" ONLY_SINGLE,
    [GROUP_NO_PROGRESS] = "its SQLite has no progress handler" ONLY_SINGLE,
    [GROUP_OWN_PROGRESS] = "it sets its own progress handler" ONLY_SINGLE,
};

static json_t *database_at(struct doctor *d, const char *path)
{
    if (json_object_get(d->databases, path) == NULL) {
        json_object_set_new(
            d->databases, path,
            json_pack("{s:b, s:n, s:n, s:b, s:n, s:i, s:n, s:n}", "managed",
                      true, "method", "no_vfs_reason", "group_commit", false,
                      "no_group_commit_reason", "commits", 0, "refused",
                      "last_failure"));
    }
    return json_object_get(d->databases, path);
}

static void set_method(json_t *db, enum trace_method method,
                       enum no_vfs_reason of_libc)
{
    const char *reason = method == TRACE_LIBC ? no_vfs_text(of_libc)
                         : method == TRACE_SUPERVISOR
                             ? no_vfs_text(NO_VFS_SUPERVISED)
                             : "";

    json_object_set_new(db, "method", json_string(methods[method].key));
    json_object_set_new(db, "no_vfs_reason",
                        reason[0] != '\0' ? json_string(reason) : json_null());
}

static void add_event(struct doctor *d, json_t *db, enum trace_event event,
                      enum trace_method method, char *why, size_t why_size)
{
    json_t *commits = json_object_get(db, "commits");

    if (method != TRACE_NO_METHOD &&
        (event == TRACE_COMMITTED || field_string(db, "method") == NULL)) {
        set_method(db, method,
                   event == TRACE_FAILED ? NO_VFS_NONE : (uint8_t)why[0]);
    }
    if (method == TRACE_VFS_GROUP) {
        json_object_set_new(db, "group_commit", json_true());
    }
    if (event == TRACE_COMMITTED && method == TRACE_VFS &&
        (uint8_t)why[0] < GROUP_OBSTACLES &&
        obstacles[(uint8_t)why[0]] != NULL) {
        json_object_set_new(db, "no_group_commit_reason",
                            json_string(obstacles[(uint8_t)why[0]]));
    }
    if (event == TRACE_COMMITTED) {
        json_integer_set(commits, json_integer_value(commits) + 1);
        d->needs_run = d->needs_run || method == TRACE_SUPERVISOR;
    } else if (event == TRACE_FAILED || event == TRACE_REFUSED) {
        json_object_set_new(db,
                            event == TRACE_FAILED ? "last_failure" : "refused",
                            json_string(escape_text(why, why_size)));
    } else {
        json_object_set_new(db, "managed", json_boolean(event == TRACE_OPENED));
    }
}

/* Returns true if any commit was replicated. */
static bool read_trace(struct doctor *d, FILE *trace, json_t *written)
{
    char *head = NULL, *why = NULL, *path;
    size_t head_size = 0, why_size = 0;
    bool committed = false;

    while (getdelim(&head, &head_size, '\0', trace) > 2 &&
           getdelim(&why, &why_size, '\0', trace) > 0 &&
           (uint8_t)head[0] < TRACE_EVENTS &&
           (uint8_t)head[1] < TRACE_METHODS) {
        if (head[0] == TRACE_WRITTEN) {
            json_object_set_new_nocheck(written, head + 2, json_null());
            continue;
        }
        path = output_line(head + 2);
        add_event(d, database_at(d, path), (uint8_t)head[0], (uint8_t)head[1],
                  why, why_size);
        free(path);
        committed = committed || head[0] == TRACE_COMMITTED;
    }
    if (!feof(trace)) {
        doctor_say(d, FINDING_UNKNOWN, d->program, "run it again",
                   "its trace is corrupt, so this report is incomplete");
    }
    free(head);
    free(why);
    return committed;
}

static const char *method_text(const json_t *db)
{
    const char *key = field_string(db, "method");

    for (int i = TRACE_LIBC; key != NULL && i < TRACE_METHODS; i++) {
        if (strcmp(methods[i].key, key) == 0) {
            return methods[i].text;
        }
    }
    return "an unknown method";
}

/* A program may keep a local cache beside its replicated databases. */
static void judge(struct doctor *d, const char *path, const json_t *db,
                  bool any_commit)
{
    json_int_t commits = field_integer(db, "commits");
    const char *failure = field_string(db, "last_failure");

    if (commits > 0) {
        doctor_say(
            d, FINDING_WORKS, path, NULL, "%lld %s replicated through %s%s",
            commits, commits == 1 ? "commit was" : "commits were",
            method_text(db),
            field_is_true(db, "group_commit") ? ", with group commit" : "");
    }
    if (field_string(db, "no_group_commit_reason") != NULL) {
        doctor_say(d, FINDING_NOTE, path, NULL,
                   "a connection commits without group commit, because %s",
                   field_string(db, "no_group_commit_reason"));
    }
    if (field_string(db, "no_vfs_reason") != NULL &&
        field_is_true(db, "managed")) {
        doctor_say(d, FINDING_NOTE, path, DOCTOR_NO_VFS_ADVICE,
                   "the program lacks Marmot's VFS, because %s",
                   field_string(db, "no_vfs_reason"));
    }
    if (field_string(db, "refused") != NULL) {
        doctor_say(d, FINDING_NOT, path, NULL, "refused: %s",
                   field_string(db, "refused"));
    } else if (json_is_false(json_object_get(db, "managed"))) {
        doctor_say(d, any_commit ? FINDING_NOTE : FINDING_NOT, path,
                   "to replicate it, move it into -db-dir or run marmot attach",
                   "was opened through %s, but no node manages it",
                   method_text(db));
    } else if (failure != NULL) {
        doctor_say(d, commits > 0 ? FINDING_NOTE : FINDING_UNKNOWN, path, NULL,
                   "a request to the node failed: %s", failure);
    } else if (commits == 0) {
        doctor_say(d, FINDING_NOTE, path, NULL,
                   "was opened through %s, and nothing was committed",
                   method_text(db));
    }
}

/* Returns the wait status, or -1. A signal that asks us to stop goes to the
 * program, so that a server can be examined too. */
static int run_traced(const struct doctor *d, const char *trace)
{
    char setting[sizeof TRACE_PREFIX + PATH_MAX];
    const sigset_t awaited = SIGNAL_SET(SIGCHLD, SIGINT, SIGTERM);
    sigset_t before;
    siginfo_t received;
    int status = -1;
    pid_t child;

    signal(SIGCHLD, SIG_DFL);
    sigprocmask(SIG_BLOCK, &awaited, &before);
    child = subprocess_fork(0, &before);
    if (child == 0) {
        snprintf(setting, sizeof setting, TRACE_PREFIX "%s", trace);
        setenv("MARMOT_LOG", setting, 1);
        dup2(d->call->json ? STDERR_FILENO : STDOUT_FILENO, STDOUT_FILENO);
        _exit(doctor_execute(d));
    }
    while (child > 0 && waitpid(child, &status, WNOHANG) == 0) {
        /* A signal from the terminal has reached the program already. */
        if (sigwaitinfo(&awaited, &received) > 0 && received.si_code <= 0) {
            signal_relay_send(child, received.si_signo, received.si_pid);
        }
    }
    return status;
}

static void observe(struct doctor *d, const char *file, FILE *trace)
{
    time_t began = time(NULL);
    json_t *written = json_object();
    int status = run_traced(d, file);
    bool committed = read_trace(d, trace, written);
    const char *path;
    json_t *db;

    json_object_foreach(d->databases, path, db)
    {
        judge(d, path, db, committed);
    }
    doctor_files(d, written, began);
    json_decref(written);
    if (status > 0) {
        doctor_say(
            d, FINDING_NOTE, d->program, NULL, "%s %d",
            WIFEXITED(status) ? "exited with status" : "was stopped by signal",
            WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status));
    }
    if (json_object_size(d->databases) == 0) {
        doctor_say(d, FINDING_UNKNOWN, d->program, NULL,
                   status < 0 ? "could not be started"
                              : "was not seen to open an SQLite database");
    }
}

/* The program may change its user, so the trace is writable for all who know
 * its name. Only the program's environment has that name. */
void doctor_trace(struct doctor *d)
{
    char directory[] = P_tmpdir "/marmot-doctor-XXXXXX",
         file[sizeof directory + 8];
    FILE *trace = NULL;
    int fd = -1;

    snprintf(d->program, sizeof d->program, "%s", d->call->argv[0]);
    d->databases = json_object();
    if (mkdtemp(directory) != NULL && chmod(directory, 0711) == 0) {
        snprintf(file, sizeof file, "%s/XXXXXX", directory);
        fd = mkostemp(file, O_CLOEXEC);
    }
    if (fd >= 0 && fchmod(fd, 0622) == 0) {
        trace = fdopen(fd, "r");
    }
    if (trace == NULL) {
        doctor_say(d, FINDING_UNKNOWN, P_tmpdir, "make this directory writable",
                   "cannot create the trace: %s", strerror(errno));
    } else {
        doctor_share(d, directory);
        doctor_share(d, file);
        observe(d, file, trace);
    }
    if (fd >= 0) {
        (void)(trace != NULL ? fclose(trace) : close(fd));
        unlink(file);
    }
    rmdir(directory);
}
