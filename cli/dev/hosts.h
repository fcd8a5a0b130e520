/* The three hosts of marmot dev. Each is a directory, a node and optionally an
 * instance of the user's program. Functions that fail print the reason. */
#ifndef CLI_DEV_HOSTS_H
#define CLI_DEV_HOSTS_H

#include <limits.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/types.h>

#include "hosting/mirror/options.h"
#include "vfs/file/folder_names.h"

#define HOSTS 3u
#define HOSTS_DIRECTORY_BYTES 1024
#define HOST_PATH_BYTES (HOSTS_DIRECTORY_BYTES + FOLDER_FILE_BYTES + 32)

/* The relays (relay.h) read this through shared memory. */
struct host_shared {
    _Atomic pid_t node_pid; /* The node itself, not its keeper. */
    _Atomic bool cut, paused;
};

struct host {
    char name;
    unsigned peer_port, bind_port; /* The relay's port, and the node's. */
    unsigned pane_port, program_port;
    pid_t node, program, relay; /* Each is a keeper (keeper.h), or 0. */
    struct host_shared *shared;
    int exit_status; /* The program has exited by itself with this status. */
    int output;      /* This pipe has the program's output; or -1. */
    char line[4096]; /* Only whole lines are shown, so that they never mix. */
    size_t line_len;
};

struct hosts {
    char directory[HOSTS_DIRECTORY_BYTES];
    const char *source; /* The user's database or directory, or NULL. */
    bool source_is_directory;
    char **databases; /* Its files, relative to {dir} (sources.h). */
    size_t n_databases;
    const char *database; /* The file for {db}, relative to {dir}. */
    char **program;       /* It has placeholders, and may be NULL. */
    /* The path of `source`, if it is redirected (redirect.h). */
    char redirected[PATH_MAX];
    bool singleton;
    /* With -test, the program runs once, and no fault of a host affects it. */
    bool is_test;
    pid_t suite;   /* Its keeper, or 0. */
    bool finished; /* The last running program has exited by itself. */
    int control;   /* The listening socket of control.h. */
    FILE *screen;  /* The standard output, even while a sender has stdout. */
    struct mirror_flags files;
    char mirrored[MIRROR_DIRECTORIES_MAX]
                 [HOST_PATH_BYTES]; /* See directories.h. */
    struct host list[HOSTS];
};

/* Writes the path of `file` in the host's directory. */
void host_path(const struct hosts *all, const struct host *h, const char *file,
               char out[HOST_PATH_BYTES]);
/* The same for a file in {dir}. */
void host_database(const struct hosts *all, const struct host *h,
                   const char *file, char out[HOST_PATH_BYTES]);
void host_pane(const struct host *h, char out[32]);

/* These two do nothing for a process that is running. */
bool host_start_node(struct hosts *all, struct host *h);
bool host_start_program(struct hosts *all, struct host *h);

/* Starts the program of -test, with the files and ports of the first host. */
bool hosts_start_suite(struct hosts *all);

/* Waits until the node has a majority and every acknowledged commit, and if
 * `with_database` is set, until the databases have arrived. */
bool host_wait_healthy(struct hosts *all, struct host *h, bool with_database);

/* Ends the program and then the node, at once or in an orderly way. */
void host_kill(struct host *h);
void host_stop(struct hosts *all, struct host *h);

/* Freezes the node and all processes of the program. */
bool host_pause(struct host *h);
/* Makes the node crash when a majority has its next commit, but before the
 * program learns that. */
bool host_kill_in_commit(const struct hosts *all, const struct host *h);
/* Ends a pause and a cut, and cancels host_kill_in_commit(). */
void host_clear_faults(const struct hosts *all, struct host *h);

/* Returns true if the node is running, and neither paused nor cut off. */
bool host_is_available(const struct host *h);
unsigned hosts_available(const struct hosts *all);

/* Shows the programs' output, and reports processes that have exited. */
void hosts_attend(struct hosts *all, int ms);
/* The same, but a sender (control.h) or input at `fd`, which may be -1, ends
 * the wait too. Returns true if `fd` has input. */
bool hosts_await_input(struct hosts *all, int fd, int ms);

#endif
