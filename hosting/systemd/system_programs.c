/* The part of system.h that starts other processes. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/command_error.h"
#include "base/subprocess.h"
#include "hosting/systemd/child_output.h"
#include "hosting/systemd/system.h"

#define ANSWER_BYTES_MAX (1u << 20)

/* The child dies with its parent, so that it cannot race with a repetition of
 * the command. */
static pid_t fork_as(const struct account *user, struct child_output *child)
{
    pid_t parent = getpid(), pid = child_output_fork(child);

    if (pid != 0) {
        return pid;
    }
    if (user != NULL && (!system_become(user) || chdir("/") != 0)) {
        _exit(1);
    }
    subprocess_tie_to(parent, SIGKILL);
    return 0;
}

static bool succeeds(struct child_output *child, struct buf *answer)
{
    return child->pid < 0
               ? system_fail("cannot start a process: %s", strerror(errno))
               : child_output_wait(child, answer);
}

void system_execute(const char *const argv[])
{
    int null = open("/dev/null", O_RDONLY | O_CLOEXEC);

    (void)dup2(null, STDIN_FILENO);
    signal(SIGPIPE, SIG_DFL);
    execvp(argv[0], (char *const *)argv);
    _exit(cli_fail("cannot run %s: %s", argv[0], strerror(errno)));
}

static void print_words(FILE *out, const char *before, const char *const argv[],
                        const char *after)
{
    fputs(before, out);
    for (const char *const *word = argv; *word != NULL; word++) {
        fprintf(out, " %s", *word);
    }
    fputs(after, out);
}

bool system_run(const struct account *user, const char *const argv[])
{
    struct child_output child;

    if (system_is_dry_run()) {
        print_words(stdout, "Would run", argv, "\n");
        return true;
    }
    if (fork_as(user, &child) == 0) {
        system_execute(argv);
    }
    if (!succeeds(&child, NULL)) {
        print_words(stderr, "marmot: this command has failed:", argv, "\n");
        return false;
    }
    return true;
}

bool system_reload_units(const char *unit)
{
    if (system_is_dry_run()) {
        return true;
    }
    /* This fails for a unit that has never run. */
    free(system_ask(
        NULL, WORDS("sh", "-c", "systemctl reset-failed \"$0\" 2>&1", unit)));
    return system_run(NULL, WORDS("systemctl", "daemon-reload"));
}

/* Returns NULL if the output is too long. */
static char *read_output(struct child_output *child, bool *succeeded)
{
    struct buf answer;
    char *text = NULL;

    buf_init(&answer, ANSWER_BYTES_MAX);
    *succeeded = succeeds(child, &answer);
    if (buf_append(&answer, "", 1) == 0) {
        size_t len = strlen((const char *)answer.data);

        len -= len > 0 && answer.data[len - 1] == '\n';
        text = system_format("%.*s", (int)len, (const char *)answer.data);
    }
    buf_close(&answer);
    return text;
}

static char *read_answer(struct child_output *child)
{
    bool succeeded;
    char *text = read_output(child, &succeeded);

    if (!succeeded) {
        free(text);
        return NULL;
    }
    return text;
}

/* A program of another user gets neither root's variables nor its terminal. */
static struct child_output start_program(const struct account *user,
                                         const char *const argv[])
{
    struct child_output child;

    if (fork_as(user, &child) == 0) {
        if (user != NULL) {
            (void)setsid();
            (void)clearenv();
            (void)setenv("PATH", SYSTEM_PATH, 1);
        }
        system_execute(argv);
    }
    return child;
}

char *system_ask(const struct account *user, const char *const argv[])
{
    struct child_output child = start_program(user, argv);

    return read_answer(&child);
}

char *system_output_of(const struct account *user, const char *const argv[])
{
    struct child_output child = start_program(user, argv);
    bool succeeded;

    return read_output(&child, &succeeded);
}

static struct child_output start_function(const struct account *user,
                                          bool (*work)(void *arg), void *arg)
{
    struct child_output child;

    if (fork_as(user, &child) == 0) {
        bool done = work(arg);

        fflush(NULL);
        _exit(done ? 0 : 1);
    }
    return child;
}

char *system_ask_function(bool (*work)(void *arg), void *arg)
{
    struct child_output child = start_function(NULL, work, arg);

    return read_answer(&child);
}

bool system_call_as(const struct account *user, bool (*work)(void *arg),
                    void *arg)
{
    struct child_output child = start_function(user, work, arg);

    return succeeds(&child, NULL);
}
