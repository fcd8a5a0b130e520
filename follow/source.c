/* A step takes the owner's items, and then applies these rules to every link:
 *
 * 1. A link ends if its token is gone, if its follower has stalled, or if the
 *    owner has confirmed nothing for FOLLOWER_CONFIRM_US_MAX. The last rule
 *    bounds the time until a revocation reaches a source that is cut off.
 * 2. A link gets nothing before the time of its admission is confirmed. The
 *    source then has all that the follower can have received elsewhere, and a
 *    database that it lacks is certainly gone.
 * 3. Items are sent only while the link's socket accepts them. While unsent
 *    messages fill their memory, only small ones are sent. So stalled followers
 *    do not delay the ordinary commits of the others.
 * 4. One confirmation answers the questions of all links. Each answer follows
 *    the items that precede the confirmation.
 * 5. An idle link gets ALIVE. On a slow link, one message can take minutes, so
 *    both ends count any byte as a sign of life. */
#include "follow/source_internal.h"

#include <sys/param.h>

#include "base/err.h"
#include "base/out_of_memory.h"

/* The least pause between two confirmations: if somebody waits, if a follower
 * has only asked, and otherwise. */
#define URGENT_PAUSE_US 2000u
#define ASKED_PAUSE_US 250000u
#define IDLE_PAUSE_US 1000000u
#define SILENCE_US 1000000u
#define SMALL_BODY_BYTES (16u << 10)
/* One step sends about this much to one link. */
#define STEP_BYTES (1u << 20)

void follower_source_init(struct follower_source *s,
                          const struct follower_source_env *env,
                          struct follower_queue *queue, unsigned count_max)
{
    *s = (struct follower_source){
        .env = *env, .queue = queue, .count_max = count_max};
    list_init(&s->links);
    follower_history_init(&s->history);
}

static struct follower_link *link_at(struct list *l)
{
    return LIST_ENTRY(l, struct follower_link, link);
}

void follower_source_remove(struct follower_source *s,
                            struct follower_link *link)
{
    source_pages_cancel(s, link, NULL);
    buf_close(&link->hello);
    buf_close(&link->replay);
    list_remove(&link->link);
    s->count--;
}

static void close_link(struct follower_source *s, struct follower_link *link)
{
    follower_source_remove(s, link);
    s->env.close(link);
}

void follower_source_close(struct follower_source *s)
{
    struct list *l;

    while ((l = list_pop(&s->links)) != NULL) {
        close_link(s, link_at(l));
    }
    if (s->reading != NULL) {
        source_pages_returned(s);
    }
    follower_history_close(&s->history);
    follower_tokens_close(&s->tokens);
}

/* ---- sending ------------------------------------------------------------- */

bool source_may_send(const struct follower_source *s,
                     const struct follower_link *link, size_t bytes)
{
    return s->env.unsent_bytes(link) == 0 && link->step_bytes < STEP_BYTES &&
           (link->step_bytes + bytes <= SMALL_BODY_BYTES ||
            s->unsent_bytes + bytes <= FOLLOWER_UNSENT_BYTES_MAX);
}

void source_send(struct follower_source *s, struct follower_link *link,
                 const struct follower_message *m)
{
    size_t bytes = m->len + m->image.part_len +
                   (m->type == FOLLOWER_RECORD ? sizeof m->record : 0);

    s->env.send(link, m);
    s->unsent_bytes += bytes;
    link->step_bytes += bytes;
    link->spoke_us = source_now(s);
}

static void refuse(struct follower_source *s, struct follower_link *link,
                   enum follower_refusal refusal)
{
    const struct follower_message m = {.type = FOLLOWER_REFUSED,
                                       .number = refusal};

    source_send(s, link, &m);
    close_link(s, link);
}

/* ---- the owner's items --------------------------------------------------- */

static void take_tokens(struct follower_source *s,
                        const struct follower_item *item)
{
    const struct follower_token *all = (const void *)item->body;

    follower_tokens_close(&s->tokens);
    for (size_t i = 0; i < item->len / sizeof *all; i++) {
        follower_tokens_add(&s->tokens, &all[i]);
    }
    for (struct list *l = s->links.next, *next; l != &s->links; l = next) {
        const struct follower_token *token =
            follower_tokens_find(&s->tokens, link_at(l)->token.id);

        next = l->next;
        if (token != NULL) {
            link_at(l)->token = *token;
        } else {
            refuse(s, link_at(l), FOLLOWER_REVOKED);
        }
    }
}

/* A relay's cluster can change. Only a new connection tells its followers. */
static void take_cluster(struct follower_source *s,
                         const struct follower_cluster *cluster)
{
    bool is_other = !uuid_equal(&s->cluster.id, &cluster->id);

    s->cluster = *cluster;
    for (struct list *l = s->links.next, *next; l != &s->links; l = next) {
        next = l->next;
        link_at(l)->has_sources = false;
        if (is_other && link_at(l)->state == LINK_LISTED) {
            close_link(s, link_at(l));
        }
    }
}

static void take_item(struct follower_source *s, struct follower_item *item)
{
    switch (item->kind) {
    case ITEM_ENTRY:
    case ITEM_RECORD:
    case ITEM_GONE:
        follower_history_add(&s->history, item);
        return;
    case ITEM_CONFIRMED:
        s->confirmed_us = item->moment_us;
        break;
    case ITEM_TOKENS:
        take_tokens(s, item);
        break;
    case ITEM_CLUSTER:
        take_cluster(s, (const void *)item->body);
        break;
    case ITEM_RANGE:
        source_pages_returned(s);
        break;
    }
    free(item);
}

static void take_items(struct follower_source *s)
{
    struct list items, *l;

    follower_queue_take(s->queue, s->count > 0, &items);
    while ((l = list_pop(&items)) != NULL) {
        take_item(s, LIST_ENTRY(l, struct follower_item, link));
    }
}

/* ---- the followers' messages --------------------------------------------- */

const struct follower_token *follower_source_token(struct follower_source *s,
                                                   uint64_t id)
{
    take_items(s);
    return follower_tokens_find(&s->tokens, id);
}

bool follower_source_admit(struct follower_source *s,
                           struct follower_link *link, uint64_t token_id)
{
    const struct follower_token *token = follower_source_token(s, token_id);
    uint64_t now = source_now(s);

    *link = (struct follower_link){
        .admitted_us = now, .spoke_us = now, .heard_us = now, .urgent_us = now};
    buf_init(&link->hello, DATABASES_MAX * sizeof(struct follower_state));
    buf_init(&link->replay, SIZE_MAX);
    list_init(&link->ranges);
    list_push(&s->links, &link->link);
    if (++s->count > s->count_max || token == NULL) {
        refuse(s, link,
               token == NULL ? FOLLOWER_REVOKED : FOLLOWER_SOURCE_FULL);
        return false;
    }
    link->token = *token;
    return true;
}

/* The oldest question stays, so that it is answered however many follow. */
static void take_question(const struct follower_source *s,
                          struct follower_link *link,
                          const struct follower_message *m)
{
    link->newest = (struct follower_question){m->number, source_now(s)};
    if (link->oldest.came_us == 0) {
        link->oldest = link->newest;
    }
    if (m->flag) {
        link->urgent_us = link->newest.came_us;
    }
}

static bool take_message(struct follower_source *s, struct follower_link *link,
                         const struct follower_message *m)
{
    if (m->type == FOLLOWER_ASK) {
        take_question(s, link, m);
    } else if (m->type == FOLLOWER_HELLO && link->state == LINK_GREETING) {
        link->state = m->flag ? LINK_UNLISTED : LINK_GREETING;
        return buf_append(&link->hello, m->body, m->len) == 0;
    } else if (m->type == FOLLOWER_ASK_PAGES && link->state == LINK_LISTED) {
        source_pages_ask(s, link, &m->image);
    } else if (m->type == FOLLOWER_END_PAGES) {
        source_pages_cancel(s, link, &m->image.id);
    } else {
        return false;
    }
    return true;
}

void follower_source_receive(struct follower_source *s,
                             struct follower_link *link, const void *bytes,
                             size_t len)
{
    struct follower_message m;
    int rv = follower_message_decode(bytes, len, &m);

    if (rv == ERR_VERSION && *(const uint8_t *)bytes == 1) {
        refuse(s, link, FOLLOWER_TOO_OLD);
    } else if (rv != 0 || !take_message(s, link, &m)) {
        refuse(s, link, FOLLOWER_BAD_REQUEST);
    }
}

/* ---- a step -------------------------------------------------------------- */

static void answer_question(struct follower_source *s,
                            struct follower_link *link)
{
    bool has_all = s->confirmed_us >= link->newest.came_us;

    if (!link->answer.is_due && link->oldest.came_us != 0 &&
        s->confirmed_us >= link->oldest.came_us) {
        link->answer.is_due = true;
        link->answer.number =
            has_all ? link->newest.number : link->oldest.number;
        link->answer.after = s->history.end;
        link->oldest = link->newest;
        if (has_all) {
            link->oldest = (struct follower_question){};
        }
    }
    if (link->answer.is_due &&
        source_feed_has_reached(link, link->answer.after) &&
        s->env.unsent_bytes(link) == 0) {
        link->answer.is_due = false;
        source_send(s, link,
                    &(struct follower_message){.type = FOLLOWER_CONFIRMED,
                                               .flag = link->token.has_ended,
                                               .number = link->answer.number});
    }
}

/* Returns true if it has closed the link. */
static bool expire(struct follower_source *s, struct follower_link *link,
                   uint64_t now)
{
    uint64_t received_bytes = s->env.received_bytes(link);

    if (received_bytes != link->received_bytes) {
        link->received_bytes = received_bytes;
        link->heard_us = now;
    }
    if (now >=
        MAX(s->confirmed_us, link->admitted_us) + FOLLOWER_CONFIRM_US_MAX) {
        refuse(s, link, FOLLOWER_NO_MAJORITY);
    } else if (now >= link->heard_us + FOLLOWER_STALL_US) {
        close_link(s, link);
    } else {
        return false;
    }
    return true;
}

static void serve(struct follower_source *s, struct follower_link *link,
                  uint64_t now)
{
    link->step_bytes = 0;
    if (link->state != LINK_GREETING && s->confirmed_us >= link->admitted_us) {
        source_feed_step(s, link);
        answer_question(s, link);
        source_pages_step(s, link);
    }
    if (now >= link->spoke_us + SILENCE_US && source_may_send(s, link, 0)) {
        source_send(s, link,
                    &(struct follower_message){.type = FOLLOWER_ALIVE});
    }
}

/* Returns when the link needs the owner's next confirmation to begin. */
static uint64_t confirmation_due_us(const struct follower_source *s,
                                    const struct follower_link *link)
{
    return s->wanted_us + (link->urgent_us > s->wanted_us ? URGENT_PAUSE_US
                           : link->newest.came_us > s->wanted_us
                               ? ASKED_PAUSE_US
                               : IDLE_PAUSE_US);
}

uint64_t follower_source_step(struct follower_source *s)
{
    uint64_t now, next_us, confirm_us = UINT64_MAX;

    take_items(s);
    now = source_now(s);
    next_us = now + ASKED_PAUSE_US;
    s->unsent_bytes = 0;
    for (struct list *l = s->links.next; l != &s->links; l = l->next) {
        s->unsent_bytes += s->env.unsent_bytes(link_at(l));
    }
    for (struct list *l = s->links.next, *next; l != &s->links; l = next) {
        struct follower_link *link = link_at(l);

        next = l->next;
        if (!expire(s, link, now)) {
            serve(s, link, now);
            confirm_us = MIN(confirm_us, confirmation_due_us(s, link));
            next_us = link->step_bytes >= SMALL_BODY_BYTES ? now : next_us;
            next_us =
                link->retry_us > now ? MIN(next_us, link->retry_us) : next_us;
        }
    }
    if (confirm_us <= now) {
        follower_queue_want(s->queue, s->wanted_us = now);
    } else {
        next_us = MIN(next_us, confirm_us);
    }
    return s->count == 0 ? 0 : next_us - now + 1;
}
