/* Joins a member to the thread that serves its followers. */
#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/catalog/descriptors.h"
#include "node/follow/followers.h"
#include "node/follow/member.h"
#include "node/follow/server.h"

struct service {
    struct follower_member member;
    struct follower_server *server;
};

static struct service *service_of(const struct node *n)
{
    return LIST_ENTRY(n->followers, struct service, member);
}

static void on_wake(void *data)
{
    follower_member_wake(&((struct service *)data)->member);
}

int followers_start(struct node *n, char *why, size_t size)
{
    struct follower_server_options o = {.loop = n->loop,
                                        .bind = n->options->follow,
                                        .descriptors = descriptors_spare(n),
                                        .wake = on_wake};
    struct service *s;
    int rv;

    if (o.bind[0] == '\0') {
        return 0;
    }
    o.data = s = must_alloc(sizeof *s);
    rv = follower_server_start(&o, &s->server, why, size);
    if (rv != 0) {
        free(s);
        return rv;
    }
    follower_member_init(&s->member, n, follower_server_queue(s->server));
    log_info("serving_followers", "bind=%s", o.bind);
    return 0;
}

void followers_stop(struct node *n)
{
    if (n->followers != NULL) {
        follower_server_stop(service_of(n)->server);
    }
}

void followers_free(struct node *n)
{
    if (n->followers != NULL) {
        struct service *s = service_of(n);

        follower_member_close(&s->member);
        follower_server_free(s->server);
        free(s);
    }
}

unsigned followers_count(const struct node *n)
{
    return n->followers == NULL ? 0
                                : follower_server_count(service_of(n)->server);
}
