#include "tests/sim/archiver/bucket.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "archive/s3.h"
#include "base/err.h"
#include "base/out_of_memory.h"
#include "tests/sim/archiver/tasks.h"

#define OBJECTS_MAX 4096u
#define LATENCY_US_MAX (30 * MS)
/* archive/s3_request.c gives up after these times. */
#define RETRIES_US (600 * MS)
#define SILENCE_US (30 * SECOND)
#define STRAGGLER_US_MAX SECOND

struct object {
    char key[STORAGE_KEY_BYTES];
    bool create_only;
    size_t len;
    uint8_t bytes[];
};

static struct {
    struct object *objects[OBJECTS_MAX]; /* They ascend by key. */
    size_t count;
    bool is_conditional;
    struct {
        enum outage kind;
        uint64_t until_us;
    } outages[SIM_NODES_MAX];
} bucket;

void bucket_open(bool is_conditional)
{
    memset(&bucket, 0, sizeof bucket);
    bucket.is_conditional = is_conditional;
}

void bucket_close(void)
{
    while (bucket.count > 0) {
        free(bucket.objects[--bucket.count]);
    }
}

void bucket_fail(const struct sim_node *n, enum outage kind, uint64_t us)
{
    bucket.outages[n->number].kind = kind;
    bucket.outages[n->number].until_us = sim_now->now_us + us;
}

/* ---- objects ------------------------------------------------------------- */

/* Returns the index of the first object whose key is not below `key`. */
static size_t seek(const char *key)
{
    size_t low = 0, high = bucket.count;

    while (low < high) {
        size_t middle = (low + high) / 2;

        if (strcmp(bucket.objects[middle]->key, key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static struct object *find(const char *key)
{
    size_t i = seek(key);

    return i < bucket.count && strcmp(bucket.objects[i]->key, key) == 0
               ? bucket.objects[i]
               : NULL;
}

static void erase(const char *key)
{
    size_t i = seek(key);

    if (find(key) != NULL) {
        free(bucket.objects[i]);
        for (bucket.count--; i < bucket.count; i++) {
            bucket.objects[i] = bucket.objects[i + 1];
        }
    }
}

/* Stores a copy. */
static int store(const struct object *o)
{
    struct object *copy;
    size_t at;

    if (o->create_only && bucket.is_conditional && find(o->key) != NULL) {
        return ERR_CONFLICT;
    }
    if (sim_now->plan.print) {
        printf("stored %s\n%.*s", o->key, o->key[0] == '@' ? (int)o->len : 0,
               (const char *)o->bytes);
    }
    erase(o->key);
    assert(bucket.count < OBJECTS_MAX);
    at = seek(o->key);
    for (size_t i = bucket.count++; i > at; i--) {
        bucket.objects[i] = bucket.objects[i - 1];
    }
    copy = must_alloc(sizeof *o + o->len);
    bucket.objects[at] = memcpy(copy, o, sizeof *o + o->len);
    return 0;
}

/* ---- the way to the bucket and back -------------------------------------- */

static bool has_outage(const struct sim_node *n, enum outage kind)
{
    return bucket.outages[n->number].kind == kind &&
           sim_now->now_us < bucket.outages[n->number].until_us;
}

static bool is_cancelled(const struct storage *s)
{
    return atomic_load(s->cancelled) || fs_is_dead(tasks_caller());
}

static int fail(struct storage *s)
{
    return storage_fail(s, is_cancelled(s) ? ERR_CLOSED : ERR_IO,
                        "the simulated bucket is unavailable");
}

/* Carries a request or its answer. Returns 0 if that arrives. */
static int travel(struct storage *s, bool writes)
{
    const struct sim_node *n = tasks_caller();
    uint64_t since_us = sim_now->now_us;

    if (n == NULL) {
        return 0;
    }
    tasks_sleep(draw(sim_now, LATENCY_US_MAX));
    while (has_outage(n, OUTAGE_HANGS) && !is_cancelled(s) &&
           sim_now->now_us - since_us < SILENCE_US) {
        tasks_sleep(SECOND);
    }
    if (has_outage(n, OUTAGE_FLAKY) && chance(sim_now, 1, 6)) {
        tasks_sleep(draw(sim_now, 2 * SECOND));
    }
    if (has_outage(n, OUTAGE_REFUSES) || has_outage(n, OUTAGE_HANGS) ||
        (has_outage(n, OUTAGE_READ_ONLY) && writes) ||
        (has_outage(n, OUTAGE_FLAKY) && chance(sim_now, 1, 6))) {
        tasks_sleep(RETRIES_US);
        return fail(s);
    }
    return is_cancelled(s) ? fail(s) : 0;
}

/* Returns `rv` if the answer arrives. */
static int answer(struct storage *s, int rv)
{
    int lost = travel(s, false);

    return lost != 0 ? lost
           : rv != 0 ? storage_fail(s, rv, "the bucket: %s", err_str(rv))
                     : 0;
}

/* ---- requests ------------------------------------------------------------ */

static void on_straggler(struct sim *s, void *data)
{
    (void)s;
    (void)store(data);
}

static int send_object(struct storage *s, const struct object *o)
{
    const struct sim_node *n = tasks_caller();
    size_t size = sizeof *o + o->len;
    int rv = travel(s, true);

    if (rv == ERR_CLOSED && chance(sim_now, 1, 2)) {
        memcpy(sim_after(sim_now, draw(sim_now, STRAGGLER_US_MAX), on_straggler,
                         size),
               o, size);
    }
    if (rv != 0) {
        return rv;
    }
    rv = store(o);
    /* The answer was lost, and the request has been repeated. */
    if (has_outage(n, OUTAGE_FLAKY) && chance(sim_now, 1, 4)) {
        rv = store(o);
    }
    trace(sim_now, n->number + 1, "put", o->len, rv == 0, 0);
    return answer(s, rv);
}

static int put(struct storage *s, const char *key,
               const struct storage_source *source, bool create_only)
{
    struct object *o = must_alloc(sizeof *o + source->bytes);
    int rv = storage_pace(s);

    snprintf(o->key, sizeof o->key, "%s", key);
    o->create_only = create_only;
    o->len = source->bytes;
    if (pread(source->fd, o->bytes, o->len, 0) != (ssize_t)o->len) {
        violation(sim_now, "the upload of %s is incomplete", key);
    }
    if (rv == 0) {
        rv = is_cancelled(s) ? fail(s) : send_object(s, o);
    }
    free(o);
    return rv;
}

static int get(struct storage *s, const char *key, uint64_t limit,
               storage_bytes_cb cb, void *arg)
{
    const struct object *o;
    int rv = travel(s, false);

    if (rv != 0) {
        return rv;
    }
    o = find(key);
    if (o == NULL) {
        return answer(s, ERR_NOT_FOUND);
    }
    rv = cb(arg, o->bytes, limit != 0 ? MIN(limit, o->len) : o->len);
    return rv != 0 ? rv : answer(s, 0);
}

static int list_objects(struct storage *s, const char *directory, bool is_tree,
                        storage_entry_cb cb, void *arg)
{
    char name[STORAGE_KEY_BYTES] = "";
    size_t skip = strlen(directory);
    int rv = travel(s, false);

    for (size_t i = seek(directory);
         rv == 0 && i < bucket.count &&
         strncmp(bucket.objects[i]->key, directory, skip) == 0;
         i++) {
        const char *rest = bucket.objects[i]->key + skip;
        size_t len = strcspn(rest, is_tree ? "" : "/");

        if (strncmp(name, rest, len) != 0 || name[len] != '\0') {
            memcpy(name, rest, len);
            name[len] = '\0';
            rv = cb(arg, &(struct storage_entry){name, rest[len] == '/',
                                                 bucket.objects[i]->len});
        }
    }
    return rv != 0 ? rv : answer(s, 0);
}

static int list(struct storage *s, const char *directory, storage_entry_cb cb,
                void *arg)
{
    return list_objects(s, directory, false, cb, arg);
}

static int list_tree(struct storage *s, const char *directory,
                     storage_entry_cb cb, void *arg)
{
    return list_objects(s, directory, true, cb, arg);
}

static int remove_object(struct storage *s, const char *key)
{
    int rv = travel(s, true);

    if (rv != 0) {
        return rv;
    }
    erase(key);
    return answer(s, 0);
}

static void close_storage(struct storage *s)
{
    free(s);
}

int s3_open(const char *url, const char *keys_file, struct storage **out,
            char *why, size_t size)
{
    static const struct storage_ops ops = {.is_bucket = true,
                                           .put = put,
                                           .get = get,
                                           .list = list,
                                           .list_tree = list_tree,
                                           .remove = remove_object,
                                           .close = close_storage};

    (void)keys_file;
    if (strcmp(url, BUCKET_URL) != 0) {
        snprintf(why, size, "%s is not simulated", url);
        return ERR_NOT_FOUND;
    }
    *out = must_alloc(sizeof **out);
    (*out)->ops = &ops;
    return 0;
}
