/* marmot-nats URL: lines of -changes from standard input to NATS, and the txid
 * up to which they are there to standard output. Nodes run it for -publish. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/version.h"
#include "cdc/sinks/feed.h"
#include "cdc/sinks/nats.h"
#include "cdc/sinks/url.h"

#define DELAY_MAX_S 5u
#define SAY_AGAIN_S 60

struct sender {
    struct nats_target target;
    struct link link; /* link.nc is NULL while there is none */
    struct cursor cursor;
    char said[sizeof((struct link *)0)->why];
    time_t said_at;
};

/* The same is said once a minute. */
static void say(struct sender *s)
{
    time_t now = time(NULL);

    if (strcmp(s->said, s->link.why) != 0 || now - s->said_at >= SAY_AGAIN_S) {
        memcpy(s->said, s->link.why, sizeof s->said);
        s->said_at = now;
        fprintf(stderr, "marmot-nats: %s: %s\n", s->target.db, s->said);
    }
}

static int attempt(struct sender *s, struct batch *batch)
{
    int rv = 0;

    if (s->link.nc != NULL && natsConnection_IsClosed(s->link.nc)) {
        link_close(&s->link);
    }
    if (s->link.nc == NULL) {
        s->cursor.current = false;
        rv = link_open(&s->link, &s->target);
    }
    if (rv == 0) {
        rv = publish_lines(&s->link, &s->cursor, batch);
    }
    if (rv != 0) {
        feed_why(s->link.why);
        say(s);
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
        if (feed_pause(&delay_s, 0, DELAY_MAX_S)) {
            return 1;
        }
    }
    return 0;
}

int main(int argc, char **argv)
{
    const char *db = getenv("MARMOT_DB");
    struct sender s = {.said_at = 0};
    struct feed feed = {.data = &s, .send = send_lines};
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
    if (db == NULL || *db == '\0') {
        fprintf(stderr, "marmot-nats: MARMOT_DB must name the database\n");
        return 2;
    }
    signal(SIGPIPE, SIG_IGN);
    s.target.resumes = feed_setting("MARMOT_RESUMES") != NULL;
    feed.tables = s.target.tables;
    cursor_init(&s.cursor);
    rv = feed_run(&feed);
    cursor_close(&s.cursor);
    link_close(&s.link);
    target_free(&s.target);
    nats_Close();
    return rv;
}
