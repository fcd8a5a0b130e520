#include "hosting/companion/systemctl.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/out_of_memory.h"
#include "hosting/companion/unit_watch.h"

#define OUTPUT_BYTES_MAX (16u << 20)
#define OPTION_WORDS 4

/* No step waits for a unit, because a kill must never wait for a step. */
static const struct {
    const char *verb, *option;
    bool singleton;
    bool starts; /* It leaves out the units that are on demand. */
    bool quiet;  /* It fails for a unit that has no process or is not loaded. */
} steps[STEPS] = {
    [STEP_KILL] = {"kill", "--signal=KILL", .singleton = true, .quiet = true},
    [STEP_STOP] = {"stop", "--no-block", .singleton = true},
    [STEP_RESET] = {"reset-failed", "--quiet", .singleton = true,
                    .quiet = true},
    [STEP_START] = {"start", "--no-block", .singleton = true, .starts = true},
    [STEP_STOP_OTHERS] = {"stop", "--no-block", .singleton = false},
    [STEP_RESET_OTHERS] = {"reset-failed", "--quiet", .quiet = true},
    [STEP_START_OTHERS] = {"start", "--no-block", .starts = true},
    [STEP_SHOW] = {"show", "--property=" UNIT_WATCH_PROPERTIES,
                   .quiet = false}};

void systemctl_init(struct systemctl *s, const struct application *a)
{
    *s = (struct systemctl){.application = a, .output = -1};
    buf_init(&s->text, OUTPUT_BYTES_MAX);
}

void systemctl_close(struct systemctl *s)
{
    systemctl_interrupt(s);
    buf_close(&s->text);
}

void systemctl_add(struct systemctl *s, enum systemctl_step step)
{
    s->pending |= 1u << step | 1u << STEP_SHOW;
}

void systemctl_cancel(struct systemctl *s, enum systemctl_step step)
{
    s->pending &= ~(1u << step);
}

bool systemctl_is_idle(const struct systemctl *s)
{
    return s->pid == 0 && s->pending == 0;
}

/* Returns true if the process has succeeded. */
static bool reap(struct systemctl *s)
{
    int status = -1;

    (void)waitpid(s->pid, &status, 0);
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
        systemctl_add(s, s->step);
    }
}

/* Returns the name or, for a template, its pattern. The caller frees it. */
static char *argument_for(const char *name)
{
    const char *suffix = strrchr(name, '.');
    size_t size = strlen(name) + 2;
    char *word = must_alloc(size);

    snprintf(word, size, "%.*s%s%s", (int)(suffix - name), name,
             unit_is_template(name) ? "*" : "", suffix);
    return word;
}

static unsigned list_units(const struct systemctl *s, char **words)
{
    const struct application *a = s->application;
    unsigned count = 0;

    for (int templates = 0; templates <= 1; templates++) {
        for (const struct application_unit *u = a->units;
             u < a->units + a->n_units; u++) {
            bool is_meant = s->step == STEP_SHOW ||
                            (u->singleton == steps[s->step].singleton &&
                             !(u->on_demand && steps[s->step].starts));

            if (is_meant && unit_is_template(u->name) == (templates != 0)) {
                words[count++] = argument_for(u->name);
            }
        }
    }
    return count;
}

/* Returns 0 or an errno. */
static int spawn(struct systemctl *s, char *const argv[])
{
    posix_spawn_file_actions_t actions;
    int ends[2], error;
    pid_t pid;

    if (pipe2(ends, O_CLOEXEC) != 0) {
        return errno;
    }
    (void)fcntl(ends[0], F_SETFL, O_NONBLOCK);
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, ends[1], STDOUT_FILENO);
    if (steps[s->step].quiet) {
        posix_spawn_file_actions_adddup2(&actions, ends[1], STDERR_FILENO);
    }
    error = posix_spawnp(&pid, argv[0], &actions, NULL, argv, environ);
    posix_spawn_file_actions_destroy(&actions);
    close(ends[1]);
    if (error != 0) {
        close(ends[0]);
        return error;
    }
    s->pid = pid;
    s->output = ends[0];
    return 0;
}

/* Without units, some commands would concern every unit of the host. */
static void begin_step(struct systemctl *s)
{
    char *argv[OPTION_WORDS + APPLICATION_UNITS_MAX + 1] = {
        "systemctl", (char *)steps[s->step].verb, (char *)steps[s->step].option,
        "--"};
    unsigned count = list_units(s, argv + OPTION_WORDS);
    int error = count > 0 ? spawn(s, argv) : 0;

    if (error != 0) {
        fprintf(stderr, "marmot: cannot run systemctl: %s\n", strerror(error));
    }
    for (unsigned i = 0; i < count; i++) {
        free(argv[OPTION_WORDS + i]);
    }
    buf_reset(&s->text);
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

    if (s->pid != 0) {
        bool succeeded;

        if (!read_output(s)) {
            return NULL;
        }
        succeeded = reap(s) && buf_append(&s->text, "", 1) == 0;
        if (s->step == STEP_SHOW && s->pending == 0) {
            return succeeded ? (char *)s->text.data : failed;
        }
    }
    while (s->pid == 0 && s->pending != 0) {
        s->step = (enum systemctl_step)__builtin_ctz(s->pending);
        systemctl_cancel(s, s->step);
        begin_step(s);
        if (s->pid == 0 && s->step == STEP_SHOW) {
            return failed;
        }
    }
    return NULL;
}
