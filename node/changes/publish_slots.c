/* A receiver serves a limited number of databases at a time. While others wait,
 * a database gives up its slot when it has nothing to send, when its turn is
 * over, or when its delivery is failing. */
#include "changes/sinks/url.h"
#include "node/changes/publish.h"

#define TURN_US 2000000u
/* A program of exec: needs two descriptors of the node. */
#define PROGRAMS_MAX 256u
#define DESCRIPTORS_EACH 64u
/* Beyond this many programs, those that have long been idle are terminated. */
#define PROGRAMS_KEPT 16u
#define IDLE_US 60000000u

static unsigned slots_of(const struct receiver *r)
{
    uint64_t programs = r->sender.node->limits.files / DESCRIPTORS_EACH;

    if (!url_is_exec(r->sender.url) || programs < STREAMS_MAX) {
        return STREAMS_MAX;
    }
    return programs < PROGRAMS_MAX ? (unsigned)programs : PROGRAMS_MAX;
}

static void make_way(struct publisher *p, bool others_wait)
{
    uint64_t now = p->node->env.now_us(p->node);

    if (!others_wait) {
        if (p->receiver->n_open > PROGRAMS_KEPT && sink_is_idle(p->sink) &&
            now - p->used_us > IDLE_US) {
            publish_close_sink(p);
        }
    } else if (p->why[0] != '\0' && sink_silent_us(p->sink) > TURN_US &&
               !url_is_exec(p->url)) {
        publish_close_sink(p);
        publish_back_off(p);
    } else if (now - p->opened_us > TURN_US) {
        sink_drain(p->sink);
    }
    if (p->sink != NULL && (others_wait || sink_drains(p->sink)) &&
        sink_is_idle(p->sink)) {
        publish_close_sink(p);
        publish_request(p);
    }
}

void publish_share_slots(struct receiver *r)
{
    struct list *next, *l;

    for (l = r->open.next; l != &r->open; l = next) {
        next = l->next;
        make_way(LIST_ENTRY(l, struct publisher, slot),
                 !list_empty(&r->waiting) && r->n_open >= slots_of(r));
    }
    while (r->n_open < slots_of(r) && (l = list_pop(&r->waiting)) != NULL) {
        publish_start(LIST_ENTRY(l, struct publisher, slot));
    }
}

static void on_soon(uv_timer_t *timer)
{
    struct publishing *all = timer->data;

    for (unsigned i = 0; i < all->n_receivers; i++) {
        publish_share_slots(&all->receivers[i]);
    }
}

void publish_share_soon(struct publisher *p)
{
    uv_timer_t *timer = &publishing(p->node)->timer;

    if (!uv_is_active((uv_handle_t *)timer)) {
        uv_timer_start(timer, on_soon, 0, 0);
    }
}

void publish_request(struct publisher *p)
{
    if (p->leads && list_empty(&p->slot) && publish_has_events(p) &&
        p->node->env.now_us(p->node) >= p->not_before_us) {
        list_push(&p->receiver->waiting, &p->slot);
        publish_share_soon(p);
    }
}
