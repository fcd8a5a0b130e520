#include "hosting/mirror/heat.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/out_of_memory.h"
#include "base/path.h"

#define HOT_CLOSES 4u
#define PAUSE_MS 60000
#define EXEMPT_COST_MS 1000
/* The number of new bytes that justify a wait of one millisecond. */
#define BYTES_PER_MS 500

struct heat_file {
    struct hash_link by_path;
    struct list link;
    unsigned closes; /* This stops at HOT_CLOSES. */
    int64_t closed_ms;
    int64_t size;         /* This is the largest size at any charge. */
    int64_t justified_ms; /* This much is left for the last version. */
    int64_t cost_ms;
    bool is_exempt, is_unstored;
    char path[];
};

void heat_init(struct heat *t)
{
    *t = (struct heat){0};
    list_init(&t->cold.files);
    list_init(&t->hot.files);
}

static struct heat_file *file_of(const struct list *link)
{
    return LIST_ENTRY(link, struct heat_file, link);
}

static struct heat_file *find(const struct heat *t, const char *path)
{
    for_each_hashed (l, &t->by_path, hash_text(path)) {
        struct heat_file *f = LIST_ENTRY(l, struct heat_file, by_path);

        if (strcmp(f->path, path) == 0) {
            return f;
        }
    }
    return NULL;
}

static struct heat_queue *queue_of(struct heat *t, const struct heat_file *f)
{
    return f->closes == HOT_CLOSES ? &t->hot : &t->cold;
}

static void dequeue(struct heat *t, struct heat_file *f)
{
    list_remove(&f->link);
    queue_of(t, f)->count--;
}

static void drop(struct heat *t, struct heat_file *f)
{
    dequeue(t, f);
    hash_table_remove(&t->by_path, &f->by_path);
    free(f);
}

static void enqueue(struct heat *t, struct heat_file *f)
{
    struct heat_queue *q = queue_of(t, f);

    list_push(&q->files, &f->link);
    if (++q->count > HEAT_FILES_MAX) {
        drop(t, file_of(q->files.next));
    }
}

void heat_close(struct heat *t)
{
    for (struct list *l; (l = list_pop(&t->cold.files)) != NULL ||
                         (l = list_pop(&t->hot.files)) != NULL;) {
        free(file_of(l));
    }
    hash_table_close(&t->by_path);
    heat_init(t);
}

void heat_note_close(struct heat *t, const char *path, int64_t now_ms)
{
    struct heat_file *f = find(t, path);

    if (f != NULL && now_ms > f->closed_ms + PAUSE_MS) {
        drop(t, f);
        f = NULL;
    }
    if (f != NULL) {
        dequeue(t, f);
    } else {
        f = must_alloc(sizeof *f + strlen(path) + 1);
        memcpy(f->path, path, strlen(path) + 1);
        hash_table_put(&t->by_path, &f->by_path, hash_text(path));
    }
    f->closes += f->closes < HOT_CLOSES;
    f->closed_ms = now_ms;
    f->justified_ms = 0;
    f->is_exempt = f->closes == HOT_CLOSES && f->cost_ms >= EXEMPT_COST_MS;
    f->is_unstored = f->is_exempt;
    enqueue(t, f);
}

void heat_forget(struct heat *t, const char *path, bool is_directory)
{
    struct heat_file *f = find(t, path);

    if (f != NULL) {
        drop(t, f);
    }
    for (struct list *l = t->hot.files.next;
         is_directory && l != &t->hot.files;) {
        f = file_of(l);
        l = l->next;
        if (path_below(f->path, path) != NULL) {
            drop(t, f);
        }
    }
}

void heat_charge(struct heat *t, const char *path, int64_t size,
                 int64_t wait_ms)
{
    struct heat_file *f = find(t, path);

    if (f == NULL) {
        return;
    }
    if (size > f->size) {
        f->justified_ms = (size - f->size) / BYTES_PER_MS;
        f->size = size;
    }
    f->cost_ms += MAX(wait_ms - f->justified_ms, 0);
    f->justified_ms = MAX(f->justified_ms - wait_ms, 0);
}

bool heat_is_hot(const struct heat *t, const char *path)
{
    const struct heat_file *f = find(t, path);

    return f != NULL && f->closes == HOT_CLOSES;
}

bool heat_is_exempt(const struct heat *t, const char *path)
{
    const struct heat_file *f = find(t, path);

    return f != NULL && f->is_exempt;
}

bool heat_has_unstored(const struct heat *t)
{
    for (struct list *l = t->hot.files.prev; l != &t->hot.files; l = l->prev) {
        if (file_of(l)->is_unstored) {
            return true;
        }
    }
    return false;
}

void heat_note_stored(struct heat *t, heat_is_stored_cb *is_stored, void *arg)
{
    for (struct list *l = t->hot.files.next; l != &t->hot.files; l = l->next) {
        struct heat_file *f = file_of(l);

        f->is_unstored = f->is_unstored && !is_stored(arg, f->path);
    }
}
