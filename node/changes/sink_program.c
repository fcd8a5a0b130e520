#include "node/changes/sink_program.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/path.h"
#include "changes/sinks/streams.h"
#include "changes/sinks/url.h"

#define ARGS_MAX 6
#define VARIABLES_MAX 5u
#define FOR_EVER_S 86400u

struct command {
    char path[PATH_MAX];
    const char *args[ARGS_MAX];
    char timeout[24], shown[300];
    char **env;       /* our variables, then those of the node */
    unsigned n_added; /* how many at the front of `env` are allocated */
    bool no_memory;
};

/* Looks for a sender's executable next to the node's own, and then in PATH. */
static void find_beside(const char *name, char path[PATH_MAX])
{
    char self[PATH_MAX];

    if (!path_read_link("/proc/self/exe", self) ||
        snprintf(path, PATH_MAX, "%.*s%s", path_prefix_length(self), self,
                 name) >= PATH_MAX ||
        access(path, X_OK) != 0) {
        snprintf(path, PATH_MAX, "%s", name);
    }
}

/* The arguments are public, so they have the URL without its secrets. */
static void choose(const struct sink_program *p, struct command *c)
{
    const char *target = url_target(p->url);
    unsigned n = 0;

    url_show(p->url, c->shown, sizeof c->shown);
    if (url_is_exec(p->url)) {
        snprintf(c->path, PATH_MAX, "/bin/sh");
        c->args[n++] = "sh";
        c->args[n++] = "-c";
        c->args[n] = target + strlen("exec:");
    } else if (strncmp(target, "http", 4) == 0) {
        snprintf(c->path, PATH_MAX, "/proc/self/exe");
        snprintf(c->timeout, sizeof c->timeout, "%" PRIu64,
                 p->timeout_s == 0 ? FOR_EVER_S : p->timeout_s);
        c->args[n++] = "marmot";
        c->args[n++] = "post";
        c->args[n++] = "-timeout";
        c->args[n++] = c->timeout;
        c->args[n] = c->shown;
    } else {
        find_beside("marmot-nats", c->path);
        c->args[n++] = "marmot-nats";
        c->args[n] = c->shown;
    }
}

__attribute__((format(printf, 2, 3))) static void add_variable(
    struct command *c, const char *format, ...)
{
    va_list args;
    char *text;

    va_start(args, format);
    if (vasprintf(&text, format, args) < 0) {
        c->no_memory = true;
    } else {
        c->env[c->n_added++] = text;
    }
    va_end(args);
}

/* Builds a new array, because other threads read the node's environment. */
static void set_environment(const struct sink_program *p, struct command *c)
{
    size_t n = 0;

    while (environ[n] != NULL) {
        n++;
    }
    c->env = calloc(VARIABLES_MAX + n + 1, sizeof *c->env);
    if (c->env == NULL) {
        c->no_memory = true;
        return;
    }
    if (url_is_exec(p->url)) {
        add_variable(c, "MARMOT_DB=%s", p->db);
        add_variable(c, "MARMOT_AFTER=%" PRIu64, p->after);
    } else {
        add_variable(c, URL_VARIABLE "=%s", p->url);
        add_variable(c, STREAMS_VARIABLE "=1");
        add_variable(c, RECEIPTS_VARIABLE "=%s", p->receipts);
    }
    if (p->gap_upto != 0) {
        add_variable(c, "MARMOT_GAP=%" PRIu64 "-%" PRIu64, p->after,
                     p->gap_upto);
    }
    memcpy(c->env + c->n_added, environ, n * sizeof *c->env);
}

static void free_environment(struct command *c)
{
    for (unsigned i = 0; i < c->n_added; i++) {
        free(c->env[i]);
    }
    free(c->env);
}

/* Connects `ours` to a standard stream of the program with a real pipe:
 * the sockets that libuv would create cannot be opened as /dev/stdin. The
 * caller closes the descriptor in `theirs`. */
static int use_pipe(uv_pipe_t *ours, int fd, uv_stdio_container_t *theirs)
{
    int ends[2], their = fd == STDIN_FILENO ? 0 : 1, rv;

    if (pipe2(ends, O_CLOEXEC) != 0) {
        return -errno;
    }
    *theirs =
        (uv_stdio_container_t){.flags = UV_INHERIT_FD, .data.fd = ends[their]};
    rv = uv_pipe_open(ours, ends[1 - their]);
    if (rv != 0) {
        close(ends[1 - their]);
    }
    return rv;
}

static void say_why(int rv, const char *path, char *why, size_t size)
{
    if (rv == UV_ENOENT && strcmp(path, "marmot-nats") == 0) {
        snprintf(why, size,
                 "the program marmot-nats is missing: install the package of "
                 "that name, or libnats-dev before `make`");
    } else {
        snprintf(why, size, "it cannot be started: %s", uv_strerror(rv));
    }
}

int sink_program_start(uv_loop_t *loop, uv_process_t *process,
                       const struct sink_program *p, char *why, size_t size)
{
    struct command c = {0};
    uv_stdio_container_t stdio[3] = {
        {.flags = UV_IGNORE}, {.flags = UV_IGNORE}, {.flags = UV_IGNORE}};
    int rv;

    choose(p, &c);
    set_environment(p, &c);
    rv = c.no_memory ? UV_ENOMEM : 0;
    if (rv == 0 && url_is_exec(p->url)) {
        rv = use_pipe(p->in, STDIN_FILENO, &stdio[0]);
        rv = rv != 0 ? rv : use_pipe(p->out, STDOUT_FILENO, &stdio[1]);
        rv = rv != 0 ? rv : use_pipe(p->err, STDERR_FILENO, &stdio[2]);
    } else if (rv == 0) {
        stdio[0] = (uv_stdio_container_t){.flags = UV_INHERIT_FD,
                                          .data.fd = p->control};
        stdio[2] = (uv_stdio_container_t){.flags = UV_INHERIT_FD,
                                          .data.fd = STDERR_FILENO};
    }
    if (rv == 0) {
        uv_process_options_t options = {.exit_cb = p->ended,
                                        .file = c.path,
                                        .args = (char **)c.args,
                                        .env = c.env,
                                        .flags = UV_PROCESS_DETACHED,
                                        .stdio_count = 3,
                                        .stdio = stdio};

        rv = uv_spawn(loop, process, &options);
    }
    for (unsigned i = 0; i < 3 && url_is_exec(p->url); i++) {
        if (stdio[i].flags == UV_INHERIT_FD) {
            close(stdio[i].data.fd);
        }
    }
    free_environment(&c);
    if (rv != 0) {
        say_why(rv, c.path, why, size);
    }
    return rv;
}
