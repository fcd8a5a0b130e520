#include "cli/singleton_pause.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/clock.h"
#include "base/limits.h"
#include "cli/scratch.h"
#include "vfs/client/guest_singleton.h"

#define POLL_MS 100
#define RENEW_MS 1000u
#define RESUME_MS 3000u

struct singleton_pause {
    struct call call;
    json_t *names; /* These roles are paused, in this order. */
    uint64_t token;
    pthread_t renewer;
    atomic_size_t held; /* The thread renews this many of `names`. */
    atomic_bool ending;
};

/* A process has one pause, which can span several databases. */
static struct singleton_pause current;

static const char *name_at(const struct singleton_pause *p, size_t i)
{
    return json_string_value(json_array_get(p->names, i));
}

/* Repeats the request for up to `wait_ms`. Returns true once it is done. */
static bool request(const struct singleton_pause *p, const char *route,
                    size_t i, uint64_t wait_ms)
{
    char path[DB_NAME_MAX + 64];

    snprintf(path, sizeof path, "/%s/%s?token=%" PRIu64, route, name_at(p, i),
             p->token);
    return singleton_post_until_done(&p->call, path, wait_ms);
}

static void *renew(void *arg)
{
    struct singleton_pause *p = arg;
    uint64_t renewed_ms = clock_ms();

    while (!p->ending) {
        (void)poll(NULL, 0, POLL_MS);
        if (clock_ms() - renewed_ms < RENEW_MS) {
            continue;
        }
        renewed_ms = clock_ms();
        for (size_t i = 0; i < p->held; i++) {
            (void)request(p, "pause", i, 0);
        }
    }
    return NULL;
}

/* All nodes list the roles in one order, so two commands cannot deadlock. */
static json_t *names_to_pause(const json_t *status, const char *db)
{
    json_t *names = json_array(), *role;
    char room[32];
    size_t i;

    json_array_foreach(json_object_get(status, "singletons"), i, role)
    {
        const char *name = show_text(role, "name", room);

        if (strcmp(name, db) == 0) {
            json_decref(names);
            return json_pack("[s]", db);
        }
        json_array_append_new(names, json_string(name));
    }
    return names;
}

/* Stopping the singleton that runs this command would cancel the restore. */
static int check_not_inside(const json_t *status, const json_t *names)
{
    const char *own = getenv(SINGLETON_VARIABLE);
    const json_t *role;
    char room[32];
    size_t i;

    json_array_foreach(json_object_get(status, "singletons"), i, role)
    {
        bool pauses =
            json_array_size(names) > 1 ||
            json_equal(json_array_get(names, 0), json_object_get(role, "name"));

        if (own != NULL && pauses &&
            show_number(role, "generation") == strtoull(own, NULL, 10) &&
            strcmp(show_text(role, "here", room), "active") == 0) {
            return cli_fail(
                "the restore would stop singleton %s, which runs this command. "
                "Add -online, or run it outside marmot run -singleton",
                show_text(role, "name", room));
        }
    }
    return 0;
}

static int start_renewer(struct singleton_pause *p)
{
    if (getrandom(&p->token, sizeof p->token, 0) != sizeof p->token) {
        return errno;
    }
    p->token = p->token >> 1 | 1;
    return pthread_create(&p->renewer, NULL, renew, p);
}

static int pause_all(struct singleton_pause *p)
{
    uint64_t wait_ms = singleton_handover_ms(&p->call);

    for (; p->held < json_array_size(p->names); p->held++) {
        const char *name = name_at(p, p->held);

        if (!p->call.json) {
            fprintf(stderr, "singleton %s: stopping it for the restore\n",
                    name);
        }
        if (!request(p, "pause", p->held, wait_ms)) {
            return interrupt_is_pending()
                       ? 1
                       : cli_fail("singleton %s was not stopped within %" PRIu64
                                  " s. Check marmot status for a majority "
                                  "and for another restore, or raise -timeout",
                                  name, wait_ms / 1000);
        }
    }
    return 0;
}

int singleton_pause(const struct call *c, const char *db)
{
    json_t *status, *names;
    int rv = 0;

    if (call_has(c, "online") || current.names != NULL) {
        return 0;
    }
    status = http_get(c, "/status?limit=0", false);
    if (status == NULL) {
        return 1;
    }
    names = names_to_pause(status, c->all ? "" : db);
    rv = check_not_inside(status, names);
    json_decref(status);
    if (rv != 0) {
        json_decref(names);
        return rv;
    }
    current = (struct singleton_pause){.call = *c};
    current.call.quiet = true;
    if (json_array_size(names) == 0 || (rv = start_renewer(&current)) != 0) {
        json_decref(names);
        return rv == 0 ? 0
                       : cli_fail("cannot start a thread: %s", strerror(rv));
    }
    current.names = names;
    rv = pause_all(&current);
    if (rv != 0) {
        singleton_resume();
    }
    return rv;
}

void singleton_resume(void)
{
    if (current.names == NULL) {
        return;
    }
    current.ending = true;
    pthread_join(current.renewer, NULL);
    /* If a request fails, the lease ends the pause instead. */
    for (size_t i = 0; i < current.held; i++) {
        (void)request(&current, "resume", i, RESUME_MS);
    }
    json_decref(current.names);
    current.names = NULL;
}
