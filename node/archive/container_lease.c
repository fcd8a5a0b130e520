/* Each renewal writes a new token. The lease has expired when a reader has seen
 * one token for the whole duration, so the hosts' clocks need not agree. */
#include "node/archive/container_lease.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "archive/document.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/log.h"
#include "base/probe.h"
#include "wire/ids.h"

#define KEY "@container.json"
#define RENEW_MS_MIN 1000u
#define RENEW_MS_MAX 10000u
#define RENEWALS_PER_LEASE 3u
#define POLL_US 500000u
#define LOG_EVERY_POLLS 20u
#define RELEASE_S 3

struct lease_record {
    char token[UUID_TEXT_BYTES];
    uint64_t duration_ms; /* It is 0 if the lease is free. */
};

/* The thread owns `storage` and `written` while it runs. */
static struct {
    struct storage *storage;
    char written[UUID_TEXT_BYTES];
    uint64_t renew_ms;
    pthread_t thread;
    bool running;
    atomic_bool ending;
} lease;

static int read_record(struct lease_record *out)
{
    json_t *document;
    int rv = document_read(lease.storage, KEY, &document);

    snprintf(out->token, sizeof out->token, "%s",
             document_text(document, "token"));
    out->duration_ms =
        (uint64_t)json_integer_value(json_object_get(document, "duration_ms"));
    json_decref(document);
    return rv == ERR_NOT_FOUND || rv == ERR_CORRUPT ? 0 : rv;
}

static int write_record(uint64_t duration_ms)
{
    struct uuid token;

    if (uuid_random(&token) != 0) {
        return ERR_IO;
    }
    uuid_text(&token, lease.written);
    return document_write(lease.storage, KEY,
                          json_pack("{s:s, s:I}", "token", lease.written,
                                    "duration_ms", (json_int_t)duration_ms));
}

static int renew(void)
{
    return write_record(RENEWALS_PER_LEASE * lease.renew_ms);
}

static void log_wait(int rv)
{
    if (rv != 0) {
        log_info("exec_waiting", "why=\"-archive-restore has failed: %s\"",
                 lease.storage->why);
    } else {
        log_info("exec_waiting",
                 "why=\"another container uses the archive %s. Stop that "
                 "container. If it has crashed, the wait ends within 30 s\"",
                 lease.storage->url);
    }
}

/* The storage has no compare-and-swap. If several containers find the lease
 * free, the next poll shows which of them wrote last. */
static void wait_for_lease(void)
{
    struct lease_record seen = {0}, now = {0};
    uint64_t since_ms = 0;
    unsigned waits = 0;

    for (;; usleep(POLL_US)) {
        uint64_t asked_ms = clock_ms();
        int rv = read_record(&now);

        if (now.duration_ms != 0 && strcmp(now.token, lease.written) == 0) {
            return;
        }
        /* A failed read has no token, so an outage restarts the wait. */
        if (strcmp(now.token, seen.token) != 0) {
            seen = now;
            since_ms = asked_ms = clock_ms();
        }
        if (rv != 0 || asked_ms - since_ms < now.duration_ms) {
            if (waits++ % LOG_EVERY_POLLS == 0) {
                log_wait(rv);
            }
        } else if (renew() != 0) {
            return; /* A full or read-only archive must allow a recovery. */
        }
    }
}

/* The archiver reports the failures of the storage. */
static void *hold(void *unused)
{
    lease.storage->cancelled = &lease.ending;
    do {
        (void)renew();
    } while (storage_sleep(lease.storage, 1000 * lease.renew_ms) == 0);
    lease.storage->cancelled = NULL;
    (void)write_record(0);
    storage_close(lease.storage);
    return unused;
}

static bool is_single_container(const struct options *o)
{
    return o->exec[0] != '\0' && o->archive.restore &&
           o->archive.url[0] != '\0' && o->n_members <= 1 &&
           o->join[0] == '\0' && o->peers[0] == '\0' &&
           o->archive.restore_from[0] == '\0';
}

void container_lease_acquire(const struct options *o)
{
    const struct archive_options *a = &o->archive;
    char why[STORAGE_WHY_BYTES], store[PATH_MAX + 16];
    int error;

    /* archiver_start() reports an invalid URL. */
    if (!is_single_container(o) ||
        storage_open(a->url, a->keys[0] != '\0' ? a->keys : NULL,
                     &lease.storage, why, sizeof why) != 0) {
        return;
    }
    lease.renew_ms = MIN(MAX(a->every_ms, RENEW_MS_MIN), RENEW_MS_MAX);
    snprintf(store, sizeof store, "%s/store.db", o->raft_path);
    if (probe_path(store) != 0) {
        wait_for_lease();
    }
    error = pthread_create(&lease.thread, NULL, hold, NULL);
    lease.running = error == 0;
    if (error != 0) {
        log_warn("archive",
                 "why=\"cannot start a thread: %s. Stop this container before "
                 "you start its replacement\"",
                 strerror(error));
        storage_close(lease.storage);
    }
}

void container_lease_release(void)
{
    const struct timespec deadline = {.tv_sec = time(NULL) + RELEASE_S};

    if (lease.running) {
        atomic_store(&lease.ending, true);
        (void)pthread_timedjoin_np(lease.thread, NULL, &deadline);
    }
}
