/* Chooses and starts the program that serves a value of -publish. */
#ifndef NODE_SINK_PROGRAM_H
#define NODE_SINK_PROGRAM_H

#include <stddef.h>
#include <stdint.h>
#include <uv.h>

struct sink_program {
    const char *url;
    uv_exit_cb ended;
    /* These fields are for a program of exec:. */
    const char *db;
    uint64_t after;    /* its input begins after this txid */
    uint64_t gap_upto; /* events up to this txid are missing; 0: none are */
    uv_pipe_t *in, *out, *err;
    /* These fields are for a sender (sender.h). */
    int control;          /* its standard input */
    const char *receipts; /* This is the value of RECEIPTS_VARIABLE. */
    uint64_t timeout_s;   /* for each response of a web server; 0: no limit */
};

/* The program gets its own process group, and a sender the node's stderr.
 * `process` must be zeroed. After a failure, `why` has a message, and `process`
 * has to be closed if its `loop` is set. */
int sink_program_start(uv_loop_t *loop, uv_process_t *process,
                       const struct sink_program *p, char *why, size_t size);

#endif
