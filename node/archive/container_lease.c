/* Makes an empty single-node container wait for the one that it replaces.
 *
 * The two share only the archive. A single node with -exec and -archive
 * therefore renews @container.json there, and releases it after its last
 * upload. Commits never wait for the archive, so an outage can still produce
 * two timelines (archive/timeline.h), unless the lease is required. A node
 * stops when it reads that another container has taken the lease.
 *
 * Each renewal writes a new token. The lease has expired when a reader has seen
 * one token for the whole duration, so the hosts' clocks need not agree.
 *
 * A new holder first creates the object @lease-GENERATION, which only one can
 * do, and then checks that the token is unchanged. A required lease is renewed
 * in the opposite order: the token, and then a look for the next generation's
 * object. One of the two containers therefore notices the other. */
#include "node/archive/container_lease.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "archive/document.h"
#include "archive/root.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/json_fields.h"
#include "base/log.h"
#include "base/new_file.h"
#include "base/probe.h"
#include "base/state_file.h"
#include "node/archive/state.h"
#include "wire/ids.h"

#define KEY "@container.json"
#define RENEW_MS_MIN 1000u
#define RENEW_MS_MAX 10000u
#define RENEWALS_PER_LEASE 3u
#define POLL_US 500000u
#define LOG_EVERY_POLLS 20u
#define RELEASE_S 3
#define CHECK_MS 5000u
#define CHECK_POLL_US 10000u

struct lease_record {
    char token[UUID_TEXT_BYTES];
    char volume[UUID_TEXT_BYTES]; /* This is the current or last holder. */
    uint64_t duration_ms;         /* It is 0 if the lease is free. */
    uint64_t generation;          /* Each new holder increments it. */
    bool is_clean; /* The last holder has exited with status 0. */
};

enum start { START_UNDECIDED, START_ALLOWED, START_REFUSED };

/* The thread owns `storage`, `written` and `generation` while it runs. */
static struct {
    struct storage *storage;
    char written[UUID_TEXT_BYTES];
    char volume[UUID_TEXT_BYTES]; /* This identifies the Raft directory. */
    _Atomic enum start start;
    uint64_t generation;
    uint64_t renew_ms;
    pthread_t thread;
    bool running, is_required, follows_clean_stop;
    enum storage_condition condition;
    /* No other container can hold the lease before this clock_boot_us(). */
    _Atomic uint64_t safe_until_us;
    atomic_bool ending, lost, is_clean;
} lease;

static bool parse_volume(void *id, const char *line)
{
    return uuid_parse(line, id);
}

static int identify_volume(const char *raft_path)
{
    char path[PATH_MAX + 16];
    struct uuid id = {{0}};
    FILE *f;
    int rv = uuid_random(&id) == 0 ? folder_make(raft_path) : ERR_IO;

    snprintf(path, sizeof path, "%s/container", raft_path);
    rv = rv != 0 ? rv : state_file_read(path, parse_volume, &id);
    uuid_text(&id, lease.volume);
    if (rv != ERR_NOT_FOUND) {
        return rv;
    }
    f = new_file_begin(path);
    if (f == NULL) {
        return -errno;
    }
    fprintf(f, "%s\n", lease.volume);
    return new_file_end(f, path);
}

/* A corrupt record counts as held for the longest duration, within which a
 * running holder replaces it. */
static int read_record(struct storage *s, struct lease_record *out)
{
    json_t *document;
    int rv = document_read(s, KEY, &document);

    snprintf(out->token, sizeof out->token, "%s",
             field_text(document, "token"));
    out->duration_ms = (uint64_t)field_integer(document, "duration_ms");
    snprintf(out->volume, sizeof out->volume, "%s",
             field_text(document, "volume"));
    out->generation = (uint64_t)field_integer(document, "generation");
    out->is_clean = field_is_true(document, "clean");
    json_decref(document);
    if (rv == ERR_CORRUPT) {
        *out = (struct lease_record){
            .token = "corrupt",
            .duration_ms = (uint64_t)RENEWALS_PER_LEASE * RENEW_MS_MAX};
    }
    return rv == ERR_NOT_FOUND || rv == ERR_CORRUPT ? 0 : rv;
}

int container_lease_is_own(struct storage *s, bool *out)
{
    struct lease_record last = {0};
    int rv = read_record(s, &last);

    if (rv == 0) {
        *out = last.volume[0] == '\0' || strcmp(last.volume, lease.volume) == 0;
    }
    return rv;
}

bool container_lease_follows_clean_stop(void)
{
    return lease.follows_clean_stop;
}

static int write_record(uint64_t duration_ms)
{
    struct uuid token;

    if (uuid_random(&token) != 0) {
        return ERR_IO;
    }
    uuid_text(&token, lease.written);
    return document_write(
        lease.storage, KEY,
        json_pack("{s:s, s:s, s:I, s:I, s:b}", "token", lease.written, "volume",
                  lease.volume, "duration_ms", (json_int_t)duration_ms,
                  "generation", (json_int_t)lease.generation, "clean",
                  atomic_load(&lease.is_clean)));
}

static const char *claim_key(uint64_t generation, char key[STORAGE_KEY_BYTES])
{
    snprintf(key, STORAGE_KEY_BYTES, "@lease-%" PRIu64, generation);
    return key;
}

/* Returns ERR_CONFLICT if another container has this generation, ERR_BUSY if
 * the lease has changed, and -ENOTSUP if it is required but cannot be
 * exclusive. */
static int take_over(const struct lease_record *last, uint64_t generation)
{
    char key[STORAGE_KEY_BYTES];
    struct lease_record again = {0};
    int rv = 0;

    if (lease.condition == STORAGE_CONDITION_UNKNOWN) {
        lease.condition = storage_probe_condition(lease.storage, "@probe");
    }
    lease.generation = generation;
    lease.follows_clean_stop = last->is_clean;
    if (lease.condition == STORAGE_CONDITION_ENFORCED) {
        rv = storage_create_text(lease.storage, claim_key(generation, key),
                                 lease.volume);
    } else if (lease.condition == STORAGE_CONDITION_UNKNOWN) {
        rv = ERR_IO;
    } else if (lease.is_required) {
        rv = -ENOTSUP;
    }
    rv = rv == 0 ? read_record(lease.storage, &again) : rv;
    rv = rv == 0 && strcmp(again.token, last->token) != 0 ? ERR_BUSY : rv;
    rv = rv == 0 ? write_record(RENEWALS_PER_LEASE * lease.renew_ms) : rv;
    if (rv == 0 && last->generation != 0) {
        (void)storage_delete(lease.storage, claim_key(last->generation, key));
    }
    return rv;
}

static void log_wait(int rv)
{
    if (rv != 0) {
        log_warn("exec_waiting", "why=\"-archive-restore has failed: %s\"",
                 lease.storage->why);
    } else {
        log_info("exec_waiting",
                 "why=\"another container uses the archive %s. Stop that "
                 "container. If it has crashed, the wait ends within 30 s\"",
                 lease.storage->url);
    }
}

static int refuse_old_volume(const char *url)
{
    log_error("fatal",
              "another container has used the archive after this volume. To "
              "continue with its data, start on an empty volume. To continue "
              "without its commits, stop it and delete %s/" KEY
              " and %s/@lease-*",
              url, url);
    return ERR_MISMATCH;
}

/* Returns true if the wait is over, and then leaves its result in *rv. A full
 * or read-only archive must allow a recovery, unless the lease is required. */
static bool ends_wait(int *rv)
{
    if (*rv == -ENOTSUP) {
        log_error("fatal",
                  "the container's lease needs conditional writes, which %s "
                  "lacks. Use another store, or add -archive-lease optional if "
                  "two containers never run at once",
                  lease.storage->url);
        return true;
    }
    if (*rv == 0 || *rv == ERR_CONFLICT || *rv == ERR_BUSY ||
        lease.is_required) {
        return *rv == 0 && lease.condition == STORAGE_CONDITION_ENFORCED;
    }
    log_warn("archive",
             "why=\"cannot write the lease: %s. Start no other "
             "container until the archive is writable\"",
             lease.storage->why);
    *rv = 0;
    return true;
}

/* An empty container writes nothing to a location that is not an archive: a
 * lease there would not count once the mount has appeared. The survey reports
 * other backups, or restores them if they are an archive without an index. */
static void wait_for_archive(void)
{
    for (unsigned waits = 0;; usleep(POLL_US)) {
        int rv = archive_root_check(lease.storage);

        if (rv == 0 || rv == ERR_MISMATCH) {
            return;
        }
        if (waits++ % LOG_EVERY_POLLS == 0) {
            log_wait(rv);
        }
    }
}

/* Without conditional writes, several containers can take a free lease, and the
 * next poll shows which of them wrote last. Returns 0 or a logged error. */
static int wait_for_lease(const struct archive_options *o, bool has_data)
{
    struct lease_record seen = {0}, now = {0};
    uint64_t free_ms = 0, reclaim_ms = 0, generation = 1;

    for (unsigned waits = 0;; usleep(POLL_US)) {
        uint64_t asked_ms = clock_ms();
        int rv = read_record(lease.storage, &now);
        bool is_own = strcmp(now.volume, lease.volume) == 0;
        bool needs_space = false;

        if (now.duration_ms != 0 && strcmp(now.token, lease.written) == 0) {
            return 0;
        }
        if (has_data && now.volume[0] != '\0' && !is_own) {
            return refuse_old_volume(lease.storage->url);
        }
        /* A failed read has no token, so an outage restarts the wait. */
        if (strcmp(now.token, seen.token) != 0) {
            seen = now;
            generation = now.generation + 1;
            free_ms = now.duration_ms == 0 || (has_data && is_own)
                          ? 0
                          : clock_ms() + now.duration_ms;
        }
        if (rv == 0 && asked_ms >= free_ms) {
            rv = take_over(&now, generation);
            if (ends_wait(&rv)) {
                return rv;
            }
            needs_space = rv != 0 && rv != ERR_CONFLICT && rv != ERR_BUSY;
        }
        /* The winner may crash before it has written the record. */
        if (rv == ERR_CONFLICT) {
            free_ms = clock_ms() + RENEWALS_PER_LEASE * lease.renew_ms;
            generation++;
        }
        if ((rv != 0 || asked_ms < free_ms) && waits++ % LOG_EVERY_POLLS == 0) {
            log_wait(rv == ERR_CONFLICT || rv == ERR_BUSY ? 0 : rv);
        }
        if (needs_space && asked_ms >= reclaim_ms) {
            reclaim_ms = asked_ms + upkeep_reclaim(lease.storage, o);
        }
    }
}

/* The thread and the start's time limit both decide, and the first one wins. */
static enum start decide_start(enum start proposal)
{
    enum start undecided = START_UNDECIDED;

    atomic_compare_exchange_strong(&lease.start, &undecided, proposal);
    return atomic_load(&lease.start);
}

/* Returns 0, ERR_MISMATCH if another container has held the lease after this
 * volume, or a storage error. A lower generation is a predecessor's record. */
static int check_holder(void)
{
    struct lease_record last = {0};
    int rv = read_record(lease.storage, &last);

    if (rv != 0 || last.volume[0] == '\0' ||
        last.generation < lease.generation) {
        return rv;
    }
    if (strcmp(last.volume, lease.volume) != 0) {
        return ERR_MISMATCH;
    }
    lease.generation = last.generation;
    return 0;
}

/* A node with data must start during an outage of the archive, too. */
static int await_volume_check(const char *url)
{
    uint64_t end_ms = clock_ms() + CHECK_MS;

    while ((atomic_load(&lease.start) == START_UNDECIDED ||
            archiver_write_refusal() != NULL) &&
           clock_ms() < end_ms) {
        usleep(CHECK_POLL_US);
    }
    if (decide_start(START_ALLOWED) == START_ALLOWED) {
        return 0;
    }
    (void)archiver_release_lease(false);
    return refuse_old_volume(url);
}

/* An orderly stop refuses new writes, and archives the last commits. */
static void stop_node(void)
{
    atomic_store(&lease.lost, true);
    log_error(
        "archive_lease_lost",
        "why=\"another container has taken over %s, and may lack commits of "
        "this one. This node archives them in its own timeline and stops. "
        "Run marmot history, and read them with marmot restore -o FILE "
        "-history ID\"",
        lease.storage->url);
    if (!atomic_load(&lease.ending)) {
        kill(getpid(), SIGTERM);
        kill(getpid(), SIGINT); /* A second signal ends -stop-delay. */
    }
}

static int ignore_bytes(void *arg, const uint8_t *bytes, size_t len)
{
    (void)arg;
    (void)bytes;
    (void)len;
    return 0;
}

/* Writes end half a renewal before another container can see the lease expire.
 * Returns ERR_MISMATCH if one has begun to take it. */
static int extend_writes(uint64_t renewed_us, uint64_t duration_ms)
{
    char key[STORAGE_KEY_BYTES];
    int rv = storage_get(lease.storage, claim_key(lease.generation + 1, key), 0,
                         ignore_bytes, NULL);

    if (rv == ERR_NOT_FOUND) {
        atomic_store(&lease.safe_until_us,
                     renewed_us + 1000 * (duration_ms - lease.renew_ms / 2));
    }
    return rv == 0 ? ERR_MISMATCH : 0;
}

const char *archiver_write_refusal(void)
{
    return lease.is_required &&
                   clock_boot_us() >= atomic_load(&lease.safe_until_us)
               ? "the container cannot renew its lease in the archive. Writes "
                 "resume when the archive is available. If two containers "
                 "never run at once, you can add -archive-lease optional"
               : NULL;
}

/* A write after a failed read could replace the record of a successor. The
 * archiver reports the failures of the storage. */
static void write_if_held(uint64_t duration_ms)
{
    int rv = check_holder();
    uint64_t began_us = clock_boot_us();

    rv = rv == 0 ? write_record(duration_ms) : rv;
    if (rv == 0 && lease.is_required && duration_ms != 0) {
        rv = extend_writes(began_us, duration_ms);
    }
    if (rv == ERR_MISMATCH) {
        stop_node();
    }
}

static void *hold(void *unused)
{
    enum start proposal;

    lease.storage->cancelled = &lease.ending;
    proposal = check_holder() == ERR_MISMATCH ? START_REFUSED : START_ALLOWED;
    if (decide_start(proposal) == START_ALLOWED) {
        do {
            write_if_held(RENEWALS_PER_LEASE * lease.renew_ms);
        } while (!atomic_load(&lease.lost) &&
                 storage_sleep(lease.storage, 1000 * lease.renew_ms) == 0);
        lease.storage->cancelled = NULL;
        if (!atomic_load(&lease.lost)) {
            write_if_held(0);
        }
    }
    storage_close(lease.storage);
    return unused;
}

int archiver_acquire_lease(const struct options *o)
{
    const struct archive_options *a = &o->archive;
    char why[STORAGE_WHY_BYTES], store[PATH_MAX + 16];
    bool has_data;
    int error;

    /* archiver_start() reports an invalid URL. */
    if (!options_is_single_container(o) ||
        storage_open(a->url, a->keys[0] != '\0' ? a->keys : NULL,
                     &lease.storage, why, sizeof why) != 0) {
        return 0;
    }
    error = identify_volume(o->raft_path);
    if (error != 0) {
        log_error(
            "fatal",
            "cannot use %s/container: %s. Check -raft-path and its permissions",
            o->raft_path, err_str(error));
        storage_close(lease.storage);
        return error;
    }
    lease.renew_ms = MIN(MAX(a->every_ms, RENEW_MS_MIN), RENEW_MS_MAX);
    snprintf(store, sizeof store, "%s/store.db", o->raft_path);
    lease.is_required = a->requires_lease;
    has_data = probe_path(store) == 0;
    if (!has_data) {
        wait_for_archive();
    }
    if (lease.is_required || !has_data) {
        error = wait_for_lease(a, has_data);
        if (error != 0) {
            storage_close(lease.storage);
            return error;
        }
        (void)decide_start(START_ALLOWED);
    }
    error = pthread_create(&lease.thread, NULL, hold, NULL);
    lease.running = error == 0;
    if (error != 0) {
        log_warn("archive",
                 "why=\"cannot start a thread: %s. Stop this container before "
                 "you start its replacement\"",
                 strerror(error));
        storage_close(lease.storage);
        return 0;
    }
    return await_volume_check(a->url);
}

int archiver_release_lease(bool is_clean)
{
    const struct timespec deadline = {.tv_sec = time(NULL) + RELEASE_S};

    if (lease.running) {
        atomic_store(&lease.is_clean, is_clean);
        atomic_store(&lease.ending, true);
        (void)pthread_timedjoin_np(lease.thread, NULL, &deadline);
    }
    return atomic_load(&lease.lost) ? ERR_MISMATCH : 0;
}
