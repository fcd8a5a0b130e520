/* A detached thread resolves the names, so that a name server that does not
 * answer delays neither the node's thread pool nor its exit. The thread starts
 * with the first member that has a name. */
#include "node/cluster/address_cache.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/new_file.h"
#include "base/state_file.h"
#include "consensus/transport/address.h"
#include "node/core/members.h"
#include "node/options/network.h"

/* A record may change after its host has reconnected. */
#define REFRESH_S 60
#define NUMERIC_BYTES 64

struct table {
    unsigned n;
    struct cached {
        char name[ADDRESS_MAX];
        char numeric[NUMERIC_BYTES]; /* It is empty if it is not known. */
    } entries[NODES_MAX];
};

static struct {
    char path[PATH_MAX + 16]; /* It is empty until the cache is opened. */
    sa_family_t family;       /* The family of -bind is preferred. */
    bool started;
    struct table stored; /* The thread owns it once it has started. */
    struct table wanted; /* `lock` protects this field and the next. */
    bool due;
} cache;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t wake = PTHREAD_COND_INITIALIZER;

static const char *stored_address(const char *name)
{
    for (unsigned i = 0; i < cache.stored.n; i++) {
        if (strcmp(cache.stored.entries[i].name, name) == 0) {
            return cache.stored.entries[i].numeric;
        }
    }
    return "";
}

/* ---- the file ------------------------------------------------------------ */

static bool parse_line(void *arg, const char *line)
{
    struct table *t = arg;
    struct address parsed;
    struct cached c;

    if (t->n < NODES_MAX &&
        sscanf(line, "%255s %63s", c.name, c.numeric) == 2 &&
        address_parse(c.numeric, &parsed) == 0) {
        t->entries[t->n++] = c;
    }
    return true;
}

static bool save(const struct table *t)
{
    FILE *file = new_file_begin(cache.path);

    for (unsigned i = 0; file != NULL && i < t->n; i++) {
        if (t->entries[i].numeric[0] != '\0') {
            fprintf(file, "%s %s\n", t->entries[i].name, t->entries[i].numeric);
        }
    }
    return file != NULL && new_file_end(file, cache.path) == 0;
}

/* ---- the thread ---------------------------------------------------------- */

/* Returns true if the address differs from the stored one. */
static bool resolve(struct cached *c)
{
    struct sockaddr_storage found[ADDRESS_FOUND_MAX];
    const char *stored = stored_address(c->name);
    struct address parsed;
    unsigned n = 0, best = 0;

    if (address_parse(c->name, &parsed) != 0 ||
        address_resolve(&parsed, found, &n) != 0) {
        snprintf(c->numeric, sizeof c->numeric, "%s", stored);
        return false;
    }
    for (unsigned i = n; i > 0; i--) {
        address_text(&found[i - 1], c->numeric, sizeof c->numeric);
        if (found[i - 1].ss_family != cache.family) {
            continue;
        }
        if (strcmp(c->numeric, stored) == 0) {
            return false;
        }
        best = i - 1;
    }
    address_text(&found[best], c->numeric, sizeof c->numeric);
    return strcmp(c->numeric, stored) != 0;
}

static void wait_until_due(struct table *out)
{
    struct timespec until = {.tv_sec = time(NULL) + REFRESH_S};

    pthread_mutex_lock(&lock);
    while (!cache.due && pthread_cond_timedwait(&wake, &lock, &until) == 0) {
    }
    cache.due = false;
    *out = cache.wanted;
    pthread_mutex_unlock(&lock);
}

static void *run(void *arg)
{
    static struct table fresh;

    for (;;) {
        bool changed = false;
        wait_until_due(&fresh);
        for (unsigned i = 0; i < fresh.n; i++) {
            changed = resolve(&fresh.entries[i]) || changed;
        }
        if (changed && save(&fresh)) {
            cache.stored = fresh;
        }
    }
    return arg;
}

/* ---- the node ------------------------------------------------------------ */

static bool needs_dns(const char *address)
{
    struct sockaddr_storage ignored;
    struct address parsed;

    return !options_is_loopback(address) &&
           address_parse(address, &parsed) == 0 &&
           address_literal(&parsed, &ignored) != 0;
}

void address_cache_refresh(const struct node *n)
{
    struct table *t = &cache.wanted;
    pthread_t thread;

    if (cache.path[0] == '\0') {
        return;
    }
    pthread_mutex_lock(&lock);
    t->n = 0;
    for (unsigned i = 0; i < n->n_members; i++) {
        const struct groups_member *m = &n->members[i];
        if (m->id != n->options->node_id && needs_dns(m->address)) {
            memcpy(t->entries[t->n++].name, m->address, ADDRESS_MAX);
        }
    }
    cache.due = true;
    if (!cache.started && t->n > 0 &&
        pthread_create(&thread, NULL, run, NULL) == 0) {
        cache.started = true;
        pthread_detach(thread);
    }
    pthread_cond_signal(&wake);
    pthread_mutex_unlock(&lock);
}

/* Without DNS the host may know only its short name, which the other hosts
 * cannot necessarily resolve. The node then keeps the full name that it had. */
static void keep_own_domain(struct node *n)
{
    struct options *o = &n->own_options;
    const struct groups_member *self = member_find(n, o->node_id);

    if (o->advertises_host_name && strchr(o->advertise, '.') == NULL &&
        self != NULL && address_matches(self->address, o->advertise)) {
        memcpy(o->advertise, self->address, ADDRESS_MAX);
    }
}

void address_cache_open(struct node *n)
{
    snprintf(cache.path, sizeof cache.path, "%s/addresses",
             n->options->raft_path);
    cache.family = n->options->bind[0] == '[' ? AF_INET6 : AF_INET;
    /* The file is only a cache, and DNS supplies what cannot be read. */
    (void)state_file_read(cache.path, parse_line, &cache.stored);
    for (unsigned i = 0; i < n->n_members; i++) {
        struct groups_member *m = &n->members[i];
        if (m->other[0] == '\0') {
            snprintf(m->other, sizeof m->other, "%s",
                     stored_address(m->address));
        }
    }
    keep_own_domain(n);
}
