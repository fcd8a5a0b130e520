/* A file is *fresh as of* a time if it has every commit that was acknowledged
 * before then. A transaction needs a file that is fresh as of its first
 * attempt, less the age that MARMOT_READ allows. The check tries three sources
 * in order:
 *
 * 1. The latest such time that this connection has already learned.
 * 2. The time that the node publishes in the slot file (slot_word.h).
 * 3. A SESSION_WAIT request. A positive answer makes the file fresh as of the
 *    time at which the request was sent.
 *
 * Steps 2 and 3 repeat until the wait times out, also while no node is running,
 * and the read is then refused. A compiled-in SQLite waits only POLL_MS, and
 * its next attempt resumes the pending request. The time that each thread needs
 * is therefore remembered between attempts. */
#include "vfs/client/guest_fresh.h"

#include <errno.h>
#include <stdio.h>
#include <time.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/log_once.h"
#include "vfs/client/guest_clock.h"
#include "vfs/client/guest_db.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_socket.h"
#include "vfs/client/guest_talk.h"
#include "vfs/shared/db_header.h"

#define QUESTION_MS 1000u /* The node gives up a question after this time. */
#define RECONNECT_NS 5000000
#define POLL_MS 5u
#define LOG_EVERY_US 10000000u
#define READERS_MAX 8u

/* SQLite sleeps at least this long before each of its last retries. Any of them
 * may be the very last, so what follows may be another transaction. */
#define LAST_RETRIES_US 250000u
/* One retry asks for two read marks at most. */
#define RENEWALS 3u

/* A transaction that SQLite is trying to begin. Times are clock_boot_us(). */
struct reader {
    uint64_t thread;
    uint64_t needed_us;  /* The file must be fresh as of this time. */
    uint64_t refused_us; /* The last refusal; 0 if there is no such reader. */
    unsigned renewals; /* This many more attempts count as new transactions. */
};

struct guest_fresh {
    struct guest_client client;
    uint64_t known_us; /* The file is fresh as of this time. */
    /* When the unanswered request was sent, or 0. */
    uint64_t asked_us;
    struct log_once refusal_log;
    struct reader readers[READERS_MAX];
};

void guest_fresh_free(struct guest_fresh *f)
{
    if (f != NULL) {
        guest_client_close(&f->client);
        free(f);
    }
}

static struct guest_fresh *fresh_of(struct guest_db *db)
{
    if (db->fresh_reads == NULL) {
        db->fresh_reads = calloc(1, sizeof *db->fresh_reads);
        if (db->fresh_reads != NULL) {
            guest_client_init(&db->fresh_reads->client, db->marker);
        }
    }
    return db->fresh_reads;
}

static void learn(struct guest_fresh *f, uint64_t fresh_us)
{
    f->known_us = fresh_us > f->known_us ? fresh_us : f->known_us;
}

static uint64_t published_us(const struct guest_client *c)
{
    uint64_t node_us =
        c->slot == NULL ? 0 : slot_fresh_us(c->slot, c->token.start);

    return guest_clock_past_us(c->offsets, node_us, clock_boot_us());
}

/* A node ends its sessions when it replaces the file. So the time in the slot
 * file counts only if the session has outlasted it, or no node is running. */
static int read_slot_file(struct guest_db *db, struct guest_fresh *f)
{
    struct guest_client *c = &f->client;
    struct session_hello hello = guest_db_hello(db);
    uint64_t fresh_us = published_us(c);
    uint32_t session = c->session;
    int rc = guest_client_ready(c, &hello);

    if (rc == 0 && c->slot != NULL) {
        slot_want_age(c->slot, db->read_setting.age_ms * (uint64_t)1000);
        fresh_us = session == c->session ? fresh_us : published_us(c);
    }
    if (rc == 0 || rc == ERR_NOT_FOUND) {
        learn(f, fresh_us);
    }
    return rc;
}

static int send_question(struct guest_fresh *f)
{
    struct session_message m = {
        .kind = SESSION_WAIT,
        .wait = {.txid = SESSION_WAIT_NOW, .timeout_ms = QUESTION_MS}};
    uint64_t now = clock_boot_us();
    int rc = guest_talk_send(&f->client, &m);

    f->asked_us = rc == 0 ? now : 0;
    return rc == 0 ? 0 : guest_talk_broken(&f->client, rc);
}

static int receive_answer(struct guest_fresh *f, uint64_t deadline_us)
{
    struct session_message m;
    uint64_t asked_us = f->asked_us;
    int rc = guest_talk_receive(&f->client, deadline_us, &m);

    if (rc == -ETIMEDOUT) {
        return 0;
    }
    f->asked_us = 0;
    if (rc != 0 || m.kind != SESSION_TEXT) {
        return guest_talk_broken(&f->client, rc != 0 ? rc : ERR_CORRUPT);
    }
    if (m.text.ok) {
        learn(f, asked_us);
    }
    return 0;
}

/* Returns 0 once the file is fresh as of `needed_us`, or -ETIMEDOUT or ERR_*.
 * Sets *waited if the file may have changed meanwhile. */
static int refresh(struct guest_db *db, uint64_t needed_us,
                   uint64_t deadline_us, bool *waited)
{
    const struct timespec pause = {.tv_nsec = RECONNECT_NS};
    struct guest_fresh *f = db->fresh_reads;
    int rc;

    do {
        bool asking = f->asked_us != 0 && f->client.fd >= 0 &&
                      guest_socket_is(f->client.fd, f->client.inode);

        f->asked_us = asking ? f->asked_us : 0;
        rc = asking ? 0 : read_slot_file(db, f);
        if (f->known_us >= needed_us) {
            return 0;
        }
        *waited = true;
        rc = rc != 0 || asking ? rc : send_question(f);
        rc = rc != 0 ? rc : receive_answer(f, deadline_us);
        if (f->known_us >= needed_us) {
            return 0;
        }
        if (rc == ERR_NOT_FOUND) {
            nanosleep(&pause, NULL);
        }
    } while ((rc == 0 || rc == ERR_NOT_FOUND) && clock_us() < deadline_us);
    return rc == 0 ? -ETIMEDOUT : rc;
}

/* Returns the entry of `thread`, or the one that was refused longest ago. */
static struct reader *reader_of(struct guest_fresh *f, uint64_t thread)
{
    struct reader *oldest = &f->readers[0];

    for (unsigned i = 0; i < READERS_MAX; i++) {
        struct reader *r = &f->readers[i];

        if (r->thread == thread) {
            return r;
        }
        oldest = r->refused_us < oldest->refused_us ? r : oldest;
    }
    *oldest = (struct reader){.thread = thread};
    return oldest;
}

static void begin_attempt(const struct guest_db *db, struct reader *r)
{
    uint64_t age_us = db->read_setting.age_ms * (uint64_t)1000;
    uint64_t now = clock_boot_us();

    if (r->refused_us == 0) {
        r->renewals = 1;
    } else if (now - r->refused_us >= LAST_RETRIES_US) {
        r->renewals = RENEWALS;
    }
    if (r->renewals > 0) {
        r->renewals--;
        r->needed_us = now > age_us ? now - age_us : 1;
    }
}

static int check(struct guest_db *db, struct reader *r, uint32_t wait_ms)
{
    bool waited = false;
    int rc = 0;

    if (db->read_setting.level == READ_INVALID) {
        return -EINVAL;
    }
    begin_attempt(db, r);
    if (db->fresh_reads->known_us < r->needed_us) {
        rc = refresh(db, r->needed_us, guest_talk_in_ms(wait_ms), &waited);
    }
    r->refused_us = waited ? clock_boot_us() : 0;
    return rc == 0 && waited ? FRESH_RETRY : rc;
}

static const char *explain(const struct guest_fresh *f, int err)
{
    if (err == -EINVAL) {
        return GUEST_READ_USAGE;
    }
    return err != -ETIMEDOUT
               ? f->client.text
               : "the node cannot confirm that the file is as recent as "
                 "MARMOT_READ requires. Check marmot status";
}

static void log_refusal(const struct guest_db *db, int err)
{
    struct guest_fresh *f = db->fresh_reads;
    uint64_t now = clock_boot_us();

    if (log_once_per(&f->refusal_log, now, LOG_EVERY_US)) {
        guest_log(SQLITE_LOCKED, "%s: a read was refused: %s", db->path,
                  explain(f, err));
    }
}

int guest_fresh_await(struct guest_db *db)
{
    struct guest_fresh *f = fresh_of(db);
    int rc;

    if (f == NULL) {
        return -ENOMEM;
    }
    rc = check(db, &f->readers[0], db->read_setting.wait_ms);
    if (rc < 0) {
        f->readers[0].refused_us = 0; /* SQLite does not retry. */
        snprintf(db->refusal, sizeof db->refusal, "%s", explain(f, rc));
        log_refusal(db, rc);
    }
    return rc;
}

int guest_fresh_await_file(struct guest_db *db)
{
    uint8_t header[DB_HEADER_BYTES];
    int rc;

    if (db->main->pMethods->xRead(db->main, header, sizeof header, 0) ==
            SQLITE_OK &&
        db_header_is_wal(header)) {
        return 0;
    }
    rc = guest_fresh_await(db);
    if (rc == FRESH_RETRY) { /* SQLite has read nothing yet. */
        db->fresh_reads->readers[0].refused_us = 0;
        return 0;
    }
    return rc;
}

bool guest_fresh_poll(struct guest_db *db, uint64_t thread)
{
    struct guest_fresh *f = fresh_of(db);
    struct reader *r = f == NULL ? NULL : reader_of(f, thread);
    int rc = r == NULL ? FRESH_RETRY : check(db, r, POLL_MS);

    if (rc < 0 && (rc == -EINVAL || r->renewals > 0)) {
        log_refusal(db, rc);
    }
    return rc == 0;
}
