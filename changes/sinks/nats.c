/* marmot-nats URL: sends change events from standard input to NATS, and prints
 * the txid up to which they are delivered. Nodes run it for -publish.
 *
 * A sender is one connection, which serves one database at a time. For each
 * batch of events (feed.h), it connects if necessary, checks that the JetStream
 * stream has not lost acknowledged messages (tail.c), and publishes the batch
 * (stream.c). After a failure it reports the cause, closes the connection and
 * tries again, with pauses of up to 5 s, until it succeeds or the node has
 * gone.
 *
 * With MARMOT_STREAMS, one process serves all databases of a receiver with a
 * pool of senders (streams.h), and another thread repeats the check for lost
 * messages every 5 s. Otherwise it serves only the database in MARMOT_DB. */
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/version.h"
#include "changes/sinks/feed.h"
#include "changes/sinks/nats.h"
#include "changes/sinks/streams.h"
#include "changes/sinks/url.h"

#define DELAY_MAX_S 5u
#define WATCH_S 5u
#define SAY_AGAIN_S 60

struct sender {
    struct feed feed;
    struct nats_target target;
    struct link link; /* link.nc is NULL while disconnected. */
    struct cursor cursor;
    char said[sizeof((struct link *)0)->why];
    time_t said_at;
};

/* Prints the same error at most once a minute. */
static void print_error(struct sender *s)
{
    time_t now = time(NULL);

    if (strcmp(s->said, s->link.why) != 0 || now - s->said_at >= SAY_AGAIN_S) {
        memcpy(s->said, s->link.why, sizeof s->said);
        s->said_at = now;
        fprintf(stderr, "marmot-nats: %s: %s\n", s->target.db, s->said);
    }
}

static int connect_and_check(struct sender *s)
{
    int rv = 0;

    if (s->link.nc != NULL && natsConnection_IsClosed(s->link.nc)) {
        link_close(&s->link);
    }
    if (s->link.nc == NULL) {
        s->cursor.current = false;
        rv = link_open(&s->link, &s->target);
    }
    return rv != 0 ? rv : tail_check(&s->link);
}

static int attempt(struct sender *s, struct batch *batch)
{
    int rv = connect_and_check(s);

    if (rv == 0) {
        rv = publish_lines(&s->link, &s->cursor, batch);
    }
    if (rv != 0) {
        feed_why(&s->feed, s->link.why);
        print_error(s);
        link_close(&s->link);
    }
    return rv;
}

static int send_lines(void *data, const char *lines, size_t len, uint64_t txid)
{
    struct sender *s = data;
    struct batch batch = {lines, len, txid};
    unsigned delay_s = 0;

    while (attempt(s, &batch) != 0) {
        if (feed_pause(&s->feed, &delay_s, 0, DELAY_MAX_S)) {
            return 1;
        }
    }
    tail_save(s->target.db);
    return 0;
}

/* The connection stays open for the next database. */
static int deliver(struct sender *s, const char *db, bool resumes, int socket)
{
    int rv;

    s->target.db = db;
    s->target.resumes = resumes;
    s->feed = (struct feed){.socket = socket,
                            .data = s,
                            .tables = s->target.tables,
                            .send = send_lines};
    cursor_init(&s->cursor);
    rv = feed_run(&s->feed);
    cursor_close(&s->cursor);
    return rv;
}

static void run_stream(void *data, unsigned worker,
                       const struct stream_header *header, int fd)
{
    struct sender *senders = data;

    (void)deliver(&senders[worker], header->db, header->resumes != 0, fd);
}

/* Finds a lost tail while no database has new events. */
static void *watch_tail(void *arg)
{
    struct sender *s = arg;

    do {
        if (tail_has_receipts() && connect_and_check(s) != 0) {
            print_error(s);
            link_close(&s->link);
        }
    } while (sleep(WATCH_S) == 0);
    return NULL;
}

static void serve_streams(const struct nats_target *target)
{
    static struct sender senders[STREAMS_MAX], watcher;
    pthread_t thread;

    (void)nats_Open(-1);
    for (unsigned i = 0; i < STREAMS_MAX; i++) {
        senders[i].target = *target;
    }
    watcher.target = *target;
    watcher.target.db = target->stream; /* print_error() shows this name. */
    if (pthread_create(&thread, NULL, watch_tail, &watcher) != 0) {
        fprintf(stderr, "marmot-nats: cannot start a thread\n");
        exit(1);
    }
    streams_serve(run_stream, senders);
}

int main(int argc, char **argv)
{
    const char *db = getenv("MARMOT_DB");
    struct sender s = {.said_at = 0};
    int rv;

    if (argc == 2 && strcmp(argv[1], "-version") == 0) {
        printf("marmot-nats %s, libnats %s\n", version_text, nats_GetVersion());
        return 0;
    }
    if (argc != 2 ||
        target_parse(&s.target, url_of_program(argv[1]), db) != 0) {
        fprintf(stderr,
                "usage: MARMOT_DB=NAME marmot-nats "
                "nats://HOST:PORT[,...][/STREAM][?tables=...] <LINES\n"
                "Nodes run it for -publish nats://...\n");
        return 2;
    }
    signal(SIGPIPE, SIG_IGN);
    tail_open(s.target.stream != NULL ? feed_setting(RECEIPTS_VARIABLE) : NULL);
    if (feed_setting(STREAMS_VARIABLE) != NULL) {
        serve_streams(&s.target);
    }
    if (db == NULL || *db == '\0') {
        fprintf(stderr, "marmot-nats: MARMOT_DB must name the database\n");
        return 2;
    }
    rv = deliver(&s, db, feed_setting("MARMOT_RESUMES") != NULL, 0);
    link_close(&s.link);
    target_free(&s.target);
    nats_Close();
    return rv;
}
