/* The storage has no compare-and-swap. A container therefore writes its own
 * claim and then lists the claims. Of two containers, at least one sees the
 * other's claim and waits. No step depends on a clock. */
#include "node/archive/container_lease.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "archive/document.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/log.h"
#include "base/new_file.h"
#include "base/probe.h"
#include "base/state_file.h"
#include "wire/ids.h"

#define CLAIM "@container."
#define LAST_HOLDER "@container.json"
#define POLL_US 400000u
#define LOG_EVERY_POLLS 20u
#define RELEASE_S 10

static struct {
    struct storage *storage;      /* It is NULL if the node needs no lease. */
    char volume[UUID_TEXT_BYTES]; /* This identifies the Raft directory. */
    char claim[sizeof CLAIM + UUID_TEXT_BYTES];
    bool has_data;  /* The node has a Raft log, so it will restore nothing. */
    bool tentative; /* A claim may exist that has not won the lease. */
} lease;

static bool parse_volume(void *id, const char *line)
{
    return uuid_parse(line, id);
}

static int identify_volume(const char *raft_path)
{
    char path[PATH_MAX + 16];
    struct uuid id;
    FILE *f;
    int rv = uuid_random(&id) == 0 ? folder_make(raft_path) : ERR_IO;

    snprintf(path, sizeof path, "%s/store.db", raft_path);
    lease.has_data = probe_path(path) != ERR_NOT_FOUND;
    snprintf(path, sizeof path, "%s/container", raft_path);
    rv = rv != 0 ? rv : state_file_read(path, parse_volume, &id);
    if (rv != 0 && rv != ERR_NOT_FOUND) {
        return rv;
    }
    uuid_text(&id, lease.volume);
    snprintf(lease.claim, sizeof lease.claim, CLAIM "%s", lease.volume);
    if (rv == 0) {
        return 0;
    }
    f = new_file_begin(path);
    if (f == NULL) {
        return -errno;
    }
    fprintf(f, "%s\n", lease.volume);
    return new_file_end(f, path);
}

struct claims {
    bool own;
    char other[sizeof lease.claim];
};

static int note_claim(void *arg, const struct storage_entry *entry)
{
    struct claims *claims = arg;
    struct uuid id;

    if (strcmp(entry->name, lease.claim) == 0) {
        claims->own = true;
    } else if (strncmp(entry->name, CLAIM, strlen(CLAIM)) == 0 &&
               uuid_parse(entry->name + strlen(CLAIM), &id)) {
        snprintf(claims->other, sizeof claims->other, "%s", entry->name);
    }
    return 0;
}

/* A volume lacks the commits of any container that held the lease after it. */
static int check_last_holder(struct storage *s)
{
    json_t *last;
    int rv = document_read(s, LAST_HOLDER, &last);
    const char *volume = document_text(last, "volume");
    const json_t *duration = json_object_get(last, "duration_ms");
    bool released =
        json_is_integer(duration) && json_integer_value(duration) == 0;

    if (rv == ERR_CORRUPT || (rv == 0 && volume[0] == '\0' && !released)) {
        rv = storage_fail(
            s, ERR_CORRUPT,
            "cannot tell which container used the archive last. If no other "
            "container is running, delete %s/" LAST_HOLDER,
            s->url);
    } else if (lease.has_data && volume[0] != '\0' &&
               strcmp(volume, lease.volume) != 0) {
        rv = storage_fail(
            s, ERR_MISMATCH,
            "the container on %s has used the archive after this volume. To "
            "continue with its data, start on an empty volume. To continue "
            "without its commits, delete %s/" LAST_HOLDER,
            document_text(last, "host"), s->url);
    }
    json_decref(last);
    return rv == ERR_NOT_FOUND ? 0 : rv;
}

static int check_free(struct storage *s, struct claims *claims)
{
    int rv = storage_list(s, "", note_claim, claims);

    if (rv == 0 && claims->other[0] != '\0') {
        return storage_fail(s, ERR_BUSY,
                            "another container uses the archive. Stop that "
                            "container. If it has crashed, restart it on its "
                            "volume, or delete %s/%s, which names its host",
                            s->url, claims->other);
    }
    return rv != 0 ? rv : check_last_holder(s);
}

static int write_holder(struct storage *s, const char *key)
{
    char host[HOST_NAME_MAX + 1] = "";

    (void)gethostname(host, sizeof host - 1);
    return document_write(
        s, key, json_pack("{s:s, s:s}", "volume", lease.volume, "host", host));
}

/* Returns 0, or an error that s->why explains. */
static int try_acquire(struct storage *s)
{
    struct claims claims = {0};
    int rv = check_free(s, &claims);

    if (rv == 0 && !claims.own) {
        lease.tentative = true;
        rv = write_holder(s, lease.claim);
        rv = rv != 0 ? rv : check_free(s, &claims);
    }
    if (rv == 0 && !claims.own) {
        rv = storage_fail(s, ERR_IO,
                          "%s does not list the new object %s. Use a storage "
                          "with consistent listings",
                          s->url, lease.claim);
    }
    return rv != 0 ? rv : write_holder(s, LAST_HOLDER);
}

static bool is_single_container(const struct options *o)
{
    return o->exec[0] != '\0' && o->archive.restore &&
           o->archive.url[0] != '\0' && o->n_members <= 1 &&
           o->join[0] == '\0' && o->peers[0] == '\0' &&
           o->archive.restore_from[0] == '\0';
}

int container_lease_acquire(const struct options *o)
{
    const struct archive_options *a = &o->archive;
    char why[STORAGE_WHY_BYTES];
    int rv;

    if (!is_single_container(o)) {
        return 0;
    }
    rv = identify_volume(o->raft_path);
    if (rv != 0) {
        log_error(
            "fatal",
            "cannot use %s/container: %s. Check -raft-path and its permissions",
            o->raft_path, err_str(rv));
        return rv;
    }
    rv = storage_open(a->url, a->keys[0] != '\0' ? a->keys : NULL,
                      &lease.storage, why, sizeof why);
    if (rv != 0) {
        log_error("fatal", "-archive: %s", why);
        return rv;
    }
    for (unsigned polls = 0; try_acquire(lease.storage) != 0; polls++) {
        if (polls % LOG_EVERY_POLLS == 0) {
            log_info("exec_waiting", "why=\"cannot take the lease: %s\"",
                     lease.storage->why);
        }
        if (lease.tentative &&
            storage_delete(lease.storage, lease.claim) == 0) {
            lease.tentative = false;
        }
        /* The jitter separates containers that start together. */
        usleep(POLL_US + (unsigned)(clock_us() % 1000) * (POLL_US / 1000));
    }
    return 0;
}

static void *delete_claim(void *unused)
{
    while (storage_delete(lease.storage, lease.claim) != 0) {
        usleep(POLL_US);
    }
    return unused;
}

/* The thread limits the wait for a storage that hangs. */
void container_lease_release(void)
{
    const struct timespec deadline = {.tv_sec = time(NULL) + RELEASE_S};
    pthread_t thread;

    if (lease.storage == NULL) {
        return;
    }
    if (pthread_create(&thread, NULL, delete_claim, NULL) == 0 &&
        pthread_timedjoin_np(thread, NULL, &deadline) == 0) {
        storage_close(lease.storage);
    } else {
        log_warn("archive",
                 "why=\"cannot release the lease. Before you start a container "
                 "on another volume, delete %s/%s\"",
                 lease.storage->url, lease.claim);
    }
}
