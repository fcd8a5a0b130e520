/* The parts of the pane, for its own files.
 *
 *   server.c     start and stop, requests
 *   daemons.c    the HTTP library on the loop, and certificates
 *   listen.c     sockets
 *   clients.c    who is connected, and who makes room
 *   waiter.c     requests that wait for the node
 *   route.c      paths (pure)
 *   access.c     who is served (pure)
 *   key_file.c   the key of a node without AUTH_KEY
 *   document.c   JSON documents
 *   selection.c  which databases a document lists
 *   summary.c    totals and the verdict (pure)
 *   metrics.c    the text for Prometheus
 *   stream.c     server-sent events
 *   download.c   backups
 *   follow.c     the rows that change
 *   verify.c     verifications
 *   answer.c     responses */
#ifndef PANE_SERVER_INTERNAL_H
#define PANE_SERVER_INTERNAL_H

#include <microhttpd.h>

#include "base/list.h"
#include "pane/access.h"
#include "pane/key_file.h"
#include "pane/listen.h"
#include "pane/pane.h"
#include "pane/route.h"
#include "pane/selection.h"

#define CLIENTS_MAX 128u
#define IDLE_SECONDS 15u
#define HEADER_BYTES_MAX 16384u /* and all else that a connection holds */

/* A request that is suspended until the node has more to say. */
struct waiter {
    struct list link; /* in pane->waiters */
    struct pane *pane;
    struct MHD_Connection *connection;
    bool suspended;
    /* Releases what the request holds once its client has gone; may be NULL. */
    void (*abandon)(struct waiter *w);
};

struct pane {
    struct pane_options options;
    struct access access;
    struct key_file key_file;             /* It is unused with AUTH_KEY. */
    MHD_AccessHandlerCallback on_request; /* server.c */
    MHD_RequestCompletedCallback on_completed;
    char bind_host[ADDRESS_MAX];
    struct list servings; /* daemons.c */
    uv_timer_t timer;     /* of their time-outs */
    struct {
        uv_poll_t poll;
        int fd;
    } listeners[LISTEN_MAX];
    unsigned n_listeners;
    unsigned handles; /* open ones of libuv */
    bool stopping;
    struct list waiters;
    /* clients.c */
    struct list clients;
    unsigned n_clients;
    /* stream.c */
    struct list streams;
    unsigned n_streams;
    uv_timer_t tick; /* runs while there are streams */
};

/* ---- daemons.c ---- */

/* One more, which takes new connections from now on; without a key it is plain.
 * Returns 0, or -1: it does not start. */
int daemons_add(struct pane *p, const char *certificate, const char *key);
/* A connection, to be closed by it. */
void daemons_take(struct pane *p, int client, const struct sockaddr *from,
                  socklen_t len);
/* All of them; nobody may be suspended. */
void daemons_stop(struct pane *p);
/* One of the handles of libuv is closed; the last one frees `p`. */
void server_handle_closed(struct pane *p);

/* Let the daemons do what is due, now or on the next turn of the loop. */
void server_run(struct pane *p);
void server_run_soon(struct pane *p);

/* ---- waiter.c ---- */

void waiter_init(struct waiter *w, struct pane *p, struct MHD_Connection *c);
void waiter_sleep(struct waiter *w);
/* From the loop; takes a struct waiter. */
void waiter_wake(void *arg);
void waiter_wake_all(struct pane *p);
/* The HTTP library does not watch a suspended connection, so it cannot notice
 * that the client has closed it. */
bool waiter_client_left(struct MHD_Connection *c);
/* Calls `abandon` of each waiter whose client has gone, and wakes it. */
void waiter_reap(struct pane *p);

/* ---- clients.c ---- */

/* A connection begins or ends; the parameters are the library's. */
void clients_notify(void *cls, struct MHD_Connection *c, void **context,
                    enum MHD_ConnectionNotificationCode code);
/* Its request is whole; or the answer to it is sent. */
void clients_answered(struct pane *p, struct MHD_Connection *c, bool answered);
/* For one more. */
void clients_make_room(struct pane *p);

/* ---- stream.c ---- */

void stream_init(struct pane *p);
/* A stream of the status document, again whenever it changes. */
enum MHD_Result stream_open(struct pane *p, struct MHD_Connection *c,
                            const struct selection *selection);
/* Ends all streams; their connections may then be closed. */
void stream_stop(struct pane *p);

/* ---- changes.c ---- */

/* What a pane_source refused. */
enum MHD_Result changes_refused(struct MHD_Connection *c, int rv,
                                const char *why);
/* Promote, demote. */
enum MHD_Result changes_role(struct pane *p, struct MHD_Connection *c,
                             const struct route *r);
/* Attach, detach. */
enum MHD_Result changes_database(struct pane *p, struct MHD_Connection *c,
                                 const struct route *r);
/* Drop, rename, shards. The request is suspended until the cluster's verdict,
 * and then served again with the same *state, which starts as NULL. */
struct changing;
enum MHD_Result changes_catalog(struct pane *p, struct MHD_Connection *c,
                                const struct route *r, struct changing **state);
void changes_free(struct changing *state);

#endif
