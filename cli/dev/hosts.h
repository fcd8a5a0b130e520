/* The three hosts of marmot dev. Each is a directory, a node and optionally an
 * instance of the user's program. Functions that fail print the reason. */
#ifndef CLI_DEV_HOSTS_H
#define CLI_DEV_HOSTS_H

#include <limits.h>
#include <stddef.h>
#include <sys/types.h>

#include "hosting/mirror/options.h"

#define HOSTS 3u
#define HOSTS_DIRECTORY_BYTES 1024
#define HOST_PATH_BYTES (HOSTS_DIRECTORY_BYTES + NAME_MAX + 32)

struct host {
    char name;
    unsigned peer_port, pane_port, program_port;
    pid_t node, program; /* Each is a keeper (keeper.h), or 0. */
    int output;          /* This pipe has the program's output; or -1. */
    char line[4096]; /* Only whole lines are shown, so that they never mix. */
    size_t line_len;
};

struct hosts {
    char directory[HOSTS_DIRECTORY_BYTES];
    const char *database; /* This is the file name on every host. */
    char **program;       /* It has placeholders, and may be NULL. */
    /* The path of the user's database, if it is redirected (redirect.h). */
    char redirected[PATH_MAX];
    bool singleton;
    struct mirror_flags files;
    char mirrored[MIRROR_DIRECTORIES_MAX]
                 [HOST_PATH_BYTES]; /* See directories.h. */
    struct host list[HOSTS];
};

/* Writes the path of `file` in the host's directory. */
void host_path(const struct hosts *all, const struct host *h, const char *file,
               char out[HOST_PATH_BYTES]);
void host_database(const struct hosts *all, const struct host *h,
                   char out[HOST_PATH_BYTES]);
void host_pane(const struct host *h, char out[32]);

/* These two do nothing for a process that is running. */
bool host_start_node(struct hosts *all, struct host *h);
bool host_start_program(struct hosts *all, struct host *h);

/* Waits until the node has a majority and every acknowledged commit, and if
 * `with_database` is set, until the database has arrived. */
bool host_wait_healthy(struct hosts *all, struct host *h, bool with_database);

/* Ends the program and then the node, at once or in an orderly way. */
void host_kill(struct host *h);
void host_stop(struct hosts *all, struct host *h);

unsigned hosts_running(const struct hosts *all);

/* Shows the programs' output, and reports processes that have exited. Returns
 * after `ms` at the latest, and with true if `fd`, which may be -1, has input.
 */
bool hosts_attend(struct hosts *all, int fd, int ms);

#endif
