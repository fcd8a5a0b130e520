#include "node/catalog/folder_skipped.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/log.h"

#define FILES_MAX 4096u
#define LISTED_MAX 20u

struct skipped_file {
    struct list link;
    bool seen; /* since the last sweep */
    char why[512];
    char file[];
};

void folder_skipped_init(struct folder_skipped *s)
{
    list_init(&s->files);
    s->count = 0;
}

void folder_skipped_close(struct folder_skipped *s)
{
    struct list *l;

    while ((l = list_pop(&s->files)) != NULL) {
        free(LIST_ENTRY(l, struct skipped_file, link));
    }
}

static struct skipped_file *find(struct folder_skipped *s, const char *file)
{
    for (struct list *l = s->files.next; l != &s->files; l = l->next) {
        struct skipped_file *f = LIST_ENTRY(l, struct skipped_file, link);
        if (strcmp(f->file, file) == 0) {
            return f;
        }
    }
    return NULL;
}

/* A file name must not break a log line. */
static void print_path(char out[TEXT_MAX], const char *dir, const char *file)
{
    snprintf(out, TEXT_MAX, "%s/%s", dir, file);
    for (char *at = out; *at != '\0'; at++) {
        if ((unsigned char)*at < ' ' || *at == 127) {
            *at = '?';
        }
    }
}

void folder_skipped_add(struct folder_skipped *s, const char *dir,
                        const char *file, const char *why)
{
    struct skipped_file *f = find(s, file);
    char path[TEXT_MAX];

    if (f == NULL) {
        f = s->count < FILES_MAX ? calloc(1, sizeof *f + strlen(file) + 1)
                                 : NULL;
        if (f == NULL) {
            return;
        }
        memcpy(f->file, file, strlen(file) + 1);
        list_push(&s->files, &f->link);
        s->count++;
        print_path(path, dir, file);
        log_warn("not_attached", "path=%s why=\"%s\"", path, why);
    }
    f->seen = true;
    snprintf(f->why, sizeof f->why, "%s", why);
}

void folder_skipped_sweep(struct folder_skipped *s, bool below)
{
    struct list *next;

    for (struct list *l = s->files.next; l != &s->files; l = next) {
        struct skipped_file *f = LIST_ENTRY(l, struct skipped_file, link);
        next = l->next;
        if ((strchr(f->file, '/') != NULL) != below) {
            continue;
        }
        if (f->seen) {
            f->seen = false;
        } else {
            list_remove(l);
            free(f);
            s->count--;
        }
    }
}

void folder_skipped_list(const struct folder_skipped *s, const char *dir,
                         void (*each)(void *arg, const char *text), void *arg)
{
    char path[TEXT_MAX], text[TEXT_MAX + 1024];
    unsigned listed = 0;

    for (const struct list *l = s->files.next;
         l != &s->files && listed < LISTED_MAX; l = l->next, listed++) {
        const struct skipped_file *f =
            LIST_ENTRY(l, const struct skipped_file, link);
        print_path(path, dir, f->file);
        snprintf(text, sizeof text, "%s is not replicated: %s", path, f->why);
        each(arg, text);
    }
    if (listed < s->count) {
        snprintf(
            text, sizeof text,
            "%u more files are not replicated: see not_attached in the log",
            s->count - listed);
        each(arg, text);
    }
}
