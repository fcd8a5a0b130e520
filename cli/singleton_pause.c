#include "cli/singleton_pause.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>

#include "base/clock.h"
#include "base/limits.h"
#include "cli/scratch.h"

#define POLL_MS 100
#define RENEW_MS 1000u
#define RESUME_MS 3000u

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

int singleton_pause(const struct call *c, const char *db,
                    struct singleton_pause *p)
{
    json_t *status = http_get(c, "/status?limit=0", false);
    int rv;

    if (status == NULL) {
        return 1;
    }
    *p = (struct singleton_pause){
        .call = *c, .names = c->online ? NULL : names_to_pause(status, db)};
    p->call.quiet = true;
    json_decref(status);
    if (json_array_size(p->names) > 0 && (rv = start_renewer(p)) != 0) {
        json_decref(p->names);
        return cli_fail("cannot stop the singletons: %s", strerror(rv));
    }
    rv = pause_all(p);
    if (rv != 0) {
        singleton_resume(p);
    }
    return rv;
}

void singleton_resume(struct singleton_pause *p)
{
    if (json_array_size(p->names) > 0) {
        p->ending = true;
        pthread_join(p->renewer, NULL);
    }
    /* If a request fails, the lease ends the pause instead. */
    for (size_t i = 0; i < p->held; i++) {
        (void)request(p, "resume", i, RESUME_MS);
    }
    json_decref(p->names);
}
