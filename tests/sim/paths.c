/* What a node finds at a path, in place of the few calls of libc by which the
 * product keeps small files beside its store and looks after those of its
 * databases (linked with --wrap). The member files, the list of what was
 * attached and the names of databases are the product's own work above it.
 *
 *   K/NAME    a small file of node K, durable as soon as it is in place
 *   /K/PLACE  a database, of sim_places (file.c)
 *
 * Nothing else is there. */
#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/new_file.h"
#include "base/out_of_memory.h"
#include "tests/sim/sim.h"
#include "vfs/shared/path.h"

const char *const sim_places[SIM_DBS] = {"shops", "users", "carts"};

/* One is written at a time. */
static char *text;
static size_t text_len;

static struct {
    struct sim_node *node;
    unsigned at;
    struct dirent entry;
} listing;

static struct sim_node *node_at(const char *path, const char **name)
{
    const char *end = path + (path[0] == '/') + 1;
    unsigned k = (unsigned)(end[-1] - '0');

    assert(k < sim_now->n_nodes && (*end == '/' || *end == '\0'));
    *name = end + (*end == '/');
    return &sim_now->nodes[k];
}

/* ---- databases ----------------------------------------------------------- */

void path_of(const struct sim_node *n, unsigned place, char *out, size_t size)
{
    snprintf(out, size, "/%u/%s", n->number, sim_places[place]);
}

struct file *file_at(const char *path, unsigned *place)
{
    const char *name;
    struct sim_node *n;

    if (path[0] != '/' || path[1] < '0' || path[1] > '9') {
        return NULL;
    }
    n = node_at(path, &name);
    for (*place = 0; *place < SIM_DBS; (*place)++) {
        if (name[0] == sim_places[*place][0] &&
            strcmp(sim_places[*place], name) == 0) {
            return &n->files[*place];
        }
    }
    return NULL;
}

/* ---- small files --------------------------------------------------------- */

static struct small_file *find(const char *path)
{
    const char *name;
    struct disk *d = &node_at(path, &name)->disk;

    for (unsigned i = 0; i < SIM_SMALL_FILES; i++) {
        if (d->small[i].text != NULL && strcmp(d->small[i].name, name) == 0) {
            return &d->small[i];
        }
    }
    return NULL;
}

static struct small_file *make(const char *path)
{
    struct small_file *f = find(path);
    const char *name;
    struct disk *d = &node_at(path, &name)->disk;

    for (unsigned i = 0; f == NULL; i++) {
        assert(i < SIM_SMALL_FILES && strlen(name) < sizeof d->small[i].name);
        if (d->small[i].text == NULL) {
            f = &d->small[i];
            strcpy(f->name, name);
        }
    }
    return f;
}

bool path_is_member(const struct sim_node *n, unsigned place)
{
    char path[64], line[80];

    path_of(n, place, path, sizeof path);
    snprintf(line, sizeof line, "\npath %s\n", path);
    for (unsigned i = 0; i < SIM_SMALL_FILES; i++) {
        const char *t = n->disk.small[i].text;
        if (t != NULL && strstr(t, "\ndatabase ") != NULL &&
            strstr(t, line) != NULL) {
            return true;
        }
    }
    return false;
}

void path_list_attached(struct sim_node *n, unsigned from)
{
    char path[32], line[64];

    snprintf(path, sizeof path, "%u/databases", n->number);
    FILE *f = new_file_begin(path);
    for (unsigned i = from; i < SIM_DBS; i++) {
        path_of(n, i, line, sizeof line);
        fprintf(f, "%s %s\n", sim_places[i], line);
    }
    (void)new_file_end(f, path);
}

FILE *new_file_begin(const char *path)
{
    (void)path;
    assert(text == NULL);
    return open_memstream(&text, &text_len);
}

/* MUTANT_NO_NOTE: where a file stands is not in it. */
static void forget_state(char *t)
{
    char *from = strstr(t, "\nstate "), *to;

    if (from != NULL) {
        to = strchr(from + 1, '\n');
        memmove(from, to, strlen(to) + 1);
    }
}

int new_file_end(FILE *f, const char *path)
{
    const char *name;
    struct sim_node *n = node_at(path, &name);
    struct small_file *to;

    fclose(f);
    if (n->mute || n->dying) {
        free(text);
        text = NULL;
        return -EIO;
    }
    if (sim_now->plan.mutant == MUTANT_NO_NOTE) {
        forget_state(text);
    }
    to = make(path);
    free(to->text);
    to->text = text;
    text = NULL;
    trace(sim_now, n->number + 1, "file", text_len, 0, 0);
    faults_moment(n);
    return 0;
}

/* Names are durable at once. */
int folder_sync_of(const char *path)
{
    (void)path;
    return 0;
}

/* ---- libc ---------------------------------------------------------------- */

FILE *open_small(const char *path, const char *mode) __asm__("__wrap_fopen");
int remove_name(const char *path) __asm__("__wrap_unlink");
int rename_file(const char *from, const char *to) __asm__("__wrap_rename");
int look_at(const char *path, int mode) __asm__("__wrap_access");
int ask_file(const char *path, struct stat *st) __asm__("__wrap_stat");
char *real_path(const char *path, char *out) __asm__("__wrap_realpath");
DIR *begin_listing(const char *path) __asm__("__wrap_opendir");
struct dirent *next_name(DIR *dir) __asm__("__wrap_readdir");
int end_listing(DIR *dir) __asm__("__wrap_closedir");

FILE *open_small(const char *path, const char *mode)
{
    const struct small_file *f =
        path[0] >= '0' && path[0] <= '9' ? find(path) : NULL;

    if (f == NULL || f->text[0] == '\0') {
        errno = ENOENT;
        return NULL;
    }
    return fmemopen(f->text, strlen(f->text), mode[0] == 'r' ? "r" : "");
}

int remove_name(const char *path)
{
    const char *name;
    struct small_file *f = path[0] == '/' ? NULL : find(path);

    if (f != NULL && !node_at(path, &name)->mute) {
        free(f->text);
        f->text = NULL;
        faults_moment(node_at(path, &name));
    }
    return 0;
}

/* SQLite makes the file before it writes the first transaction. */
static bool exists(const struct file *f)
{
    return f->now.pages > 0 || f->writers > 0;
}

/* A database is put aside. */
int rename_file(const char *from, const char *to)
{
    const char *name;
    struct sim_node *n = node_at(from, &name);
    unsigned place;
    struct file *f = file_at(from, &place);

    (void)to;
    if (f == NULL || !exists(f)) {
        errno = ENOENT;
        return -1;
    }
    if (!n->mute) {
        check_put_aside(n, place);
        file_remove(f);
        faults_moment(n);
    }
    return 0;
}

int look_at(const char *path, int mode)
{
    const char *name;
    unsigned place;
    const struct file *f = file_at(path, &place);

    (void)mode;
    if (f != NULL ? exists(f) : *(node_at(path, &name), name) == '\0') {
        return 0; /* it is there, or is the folder */
    }
    errno = ENOENT;
    return -1;
}

int ask_file(const char *path, struct stat *st)
{
    memset(st, 0, sizeof *st);
    return look_at(path, 0);
}

/* The store is no database. */
char *real_path(const char *path, char *out)
{
    (void)path;
    (void)out;
    errno = ENOENT;
    return NULL;
}

char *path_resolve(const char *name)
{
    return strdup(name);
}

DIR *begin_listing(const char *path)
{
    const char *name;

    listing.node = node_at(path, &name);
    listing.at = 0;
    return (DIR *)(void *)&listing;
}

struct dirent *next_name(DIR *dir)
{
    const struct small_file *all = listing.node->disk.small;

    (void)dir;
    while (listing.at < SIM_SMALL_FILES) {
        const struct small_file *f = &all[listing.at++];
        if (f->text != NULL) {
            strcpy(listing.entry.d_name, f->name);
            return &listing.entry;
        }
    }
    return NULL;
}

int end_listing(DIR *dir)
{
    (void)dir;
    return 0;
}
