/* A *step* is one kind of command, such as "systemctl stop", with the set of
 * arguments that are pending for it. All those arguments go to one process, and
 * only one process runs at a time. When it has ended, the first pending step of
 * enum systemctl_step begins, so kills and stops precede starts and queries.
 *
 * The output is read from a pipe without blocking. A step that is interrupted
 * is killed, and its arguments become pending again. A step that fails is not
 * repeated here: the controller sees from its next query what is left to do. */
#include "hosting/companion/systemctl.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/invariant.h"
#include "base/out_of_memory.h"
#include "base/subprocess.h"
#include "hosting/companion/unit_watch.h"
#include "hosting/systemd/properties.h"

#define OUTPUT_BYTES_MAX (16u << 20)
#define COMMAND_WORDS_MAX 8
#define SHOW(properties)                        \
    {                                           \
        "systemctl", "show", "-p", (properties) \
    }
#define RELATED_PROPERTIES                                          \
    "Id,ActiveState,UnitFileState,WantedBy,TriggeredBy,RequiredBy," \
    "RequisiteOf,BoundBy,ConsistsOf,PropagatesStopTo"
/* systemd logs "Failed with result" with this ID. */
#define FAILURE_MATCH "MESSAGE_ID=d9b373ed55a64feb8242e02dbe79a49c"

/* No step waits for a unit, because a kill must never wait for a step. */
static const struct {
    const char *words[COMMAND_WORDS_MAX];
    bool quiet; /* It fails in ordinary cases, as for a unit without a process.
                 */
} steps[STEPS] = {
    [STEP_KILL] = {{"systemctl", "kill", "--signal=KILL"}, .quiet = true},
    [STEP_STOP] = {.words = {"systemctl", "stop", "--no-block"}},
    [STEP_RESET] = {{"systemctl", "reset-failed"}, .quiet = true},
    [STEP_RESTART] = {.words = {"systemctl", "restart", "--no-block"}},
    [STEP_START] = {.words = {"systemctl", "start", "--no-block"}},
    [STEP_SHOW_STARTED] = {.words = SHOW(RELATED_PROPERTIES)},
    [STEP_SHOW_RELATED] = {.words = SHOW(RELATED_PROPERTIES)},
    [STEP_SHOW] = {.words = SHOW(UNIT_WATCH_PROPERTIES)},
    [STEP_FAILURES] = {
        {"journalctl", "--system", "--output=export", "_PID=1", FAILURE_MATCH},
        .quiet = true}};

bool word_set_add(struct word_set *set, const char *word)
{
    size_t size = strlen(word) + 1;

    for (unsigned i = 0; i < set->count; i++) {
        if (strcmp(set->items[i], word) == 0) {
            return false;
        }
    }
    if (set->count == SYSTEMCTL_WORDS_MAX) {
        fprintf(stderr,
                "marmot: %s is left out, because an application can have at "
                "most %d own and related units\n",
                word, SYSTEMCTL_WORDS_MAX);
        return false;
    }
    set->items[set->count++] = memcpy(must_alloc(size), word, size);
    return true;
}

void word_set_clear(struct word_set *set)
{
    while (set->count > 0) {
        free(set->items[--set->count]);
    }
}

void systemctl_init(struct systemctl *s)
{
    s->output = -1;
    buf_init(&s->text, OUTPUT_BYTES_MAX);
}

void systemctl_close(struct systemctl *s)
{
    for (enum systemctl_step step = 0; step < STEPS; step++) {
        systemctl_cancel(s, step);
    }
    word_set_clear(&s->arguments);
    buf_close(&s->text);
}

void systemctl_add(struct systemctl *s, enum systemctl_step step,
                   const char *word)
{
    const char *suffix = strrchr(word, '.');
    char pattern[UNIT_NAME_BYTES + 1];

    if (suffix != NULL && unit_is_template(word)) {
        snprintf(pattern, sizeof pattern, "%.*s*%s", (int)(suffix - word), word,
                 suffix);
        word = pattern;
    }
    (void)word_set_add(&s->pending[step], word);
}

void systemctl_cancel(struct systemctl *s, enum systemctl_step step)
{
    if (s->step == step) {
        systemctl_interrupt(s);
    }
    word_set_clear(&s->pending[step]);
}

/* Returns STEPS if no step is pending. */
static enum systemctl_step next_step(const struct systemctl *s)
{
    enum systemctl_step step = 0;

    while (step < STEPS && s->pending[step].count == 0) {
        step++;
    }
    return step;
}

bool systemctl_is_idle(const struct systemctl *s)
{
    return s->pid == 0 && next_step(s) == STEPS;
}

/* Returns true if the process has succeeded. */
static bool reap(struct systemctl *s)
{
    int status = subprocess_wait(s->pid);

    close(s->output);
    s->pid = 0;
    s->output = -1;
    return status == 0;
}

void systemctl_interrupt(struct systemctl *s)
{
    if (s->pid != 0) {
        kill(s->pid, SIGKILL);
        (void)reap(s);
        for (unsigned i = 0; i < s->arguments.count; i++) {
            systemctl_add(s, s->step, s->arguments.items[i]);
        }
    }
}

/* Returns 0 or an errno. */
static int spawn(struct systemctl *s, char *const argv[])
{
    int streams[] = {SUBPROCESS_INHERIT, -1, SUBPROCESS_INHERIT}, ends[2];
    pid_t pid;

    if (pipe2(ends, O_CLOEXEC) != 0) {
        return errno;
    }
    (void)fcntl(ends[0], F_SETFL, O_NONBLOCK);
    streams[STDOUT_FILENO] = ends[1];
    if (steps[s->step].quiet) {
        streams[STDERR_FILENO] = ends[1];
    }
    pid = subprocess_spawn(argv[0], argv, environ, streams, NULL);
    close(ends[1]);
    if (pid < 0) {
        close(ends[0]);
        return -pid;
    }
    s->pid = pid;
    s->output = ends[0];
    return 0;
}

static bool begin_step(struct systemctl *s, enum systemctl_step step)
{
    char *argv[COMMAND_WORDS_MAX + SYSTEMCTL_WORDS_MAX + 1] = {0};
    unsigned count = 0;
    int error;

    /* Without arguments, some commands would concern every unit of the host. */
    ASSERT(s->pid == 0 && s->pending[step].count > 0);
    word_set_clear(&s->arguments);
    s->arguments = s->pending[step];
    s->pending[step].count = 0;
    s->step = step;
    for (; steps[step].words[count] != NULL; count++) {
        argv[count] = (char *)steps[step].words[count];
    }
    argv[count++] = "--";
    for (unsigned i = 0; i < s->arguments.count; i++) {
        argv[count++] = s->arguments.items[i];
    }
    buf_reset(&s->text);
    error = spawn(s, argv);
    if (error != 0) {
        fprintf(stderr, "marmot: cannot run %s: %s\n", argv[0],
                strerror(error));
    }
    return error == 0;
}

/* Returns true at the end of the output. */
static bool read_output(struct systemctl *s)
{
    char bytes[4096];
    ssize_t len;

    while ((len = read(s->output, bytes, sizeof bytes)) > 0) {
        (void)buf_append(&s->text, bytes, (size_t)len);
    }
    return len == 0 || errno != EAGAIN;
}

char *systemctl_continue(struct systemctl *s)
{
    static char failed[] = "";
    enum systemctl_step next = next_step(s);

    if (s->pid == 0) {
        s->succeeded = false;
        return next == STEPS || begin_step(s, next) ? NULL : failed;
    }
    if (!read_output(s)) {
        return NULL;
    }
    s->succeeded = reap(s) && buf_append(&s->text, "", 1) == 0;
    return s->succeeded ? (char *)s->text.data : failed;
}
