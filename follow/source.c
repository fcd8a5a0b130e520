/* A step visits every link, and applies these rules in order:
 *
 * 1. A link ends if its token is gone, if its follower has stalled, or if its
 *    stream has not been confirmed for FOLLOWER_CONFIRM_US_MAX. The last rule
 *    bounds the time until a revocation reaches a source that is cut off.
 * 2. The source asks the owner for a confirmation four times a second, and
 *    sooner if a link waits for one.
 * 3. A request is answered only after a confirmation of the link's *floor*. The
 *    floor is first the time of the connection, so the source has all that the
 *    follower can have received elsewhere. Otherwise a source that has only the
 *    states A, B of A, B, A would move a follower from the second A back to B.
 *    The floor rises when an answer starts a sweep, because the owner's file
 *    can lag behind the commits that the link has already carried.
 * 4. While unsent answers fill their memory, only small answers are sent. So
 *    stalled followers do not delay the ordinary commits of the others.
 * 5. A state leaves only if the token has its tenure. The owner can change the
 *    stream at any time, so the source checks the answer itself. A stream that
 *    lags can have an earlier tenure, so the refusal also waits for the floor.
 * 6. A follower gets ALIVE while its request waits, or is still arriving.
 *
 * On a slow link, one message can take minutes, and its sender cannot see the
 * progress behind a proxy. So the receiver reports it: the source with ALIVE,
 * and the follower with HURRY. */
#include "follow/source.h"

#include <string.h>
#include <sys/param.h>

#include "base/out_of_memory.h"

#define CONFIRM_EVERY_US 250000u
/* However many followers hurry, rounds begin at least this far apart. */
#define CONFIRM_PAUSE_US 5000u
/* A step comes at least every CONFIRM_EVERY_US, so no silence exceeds 1 s. */
#define SILENCE_US 750000u
#define SMALL_BODY_BYTES (16u << 10)

void follower_source_init(struct follower_source *s,
                          const struct follower_source_env *env,
                          struct follower_queue *queue, unsigned count_max)
{
    *s = (struct follower_source){
        .env = *env, .queue = queue, .count_max = count_max};
    list_init(&s->links);
    buf_init(&s->body, FOLLOWER_BODY_BYTES_MAX);
}

static uint64_t now_of(const struct follower_source *s)
{
    return s->env.now_us(s->env.data);
}

static void end_request(struct follower_link *link)
{
    free((void *)link->request.body);
    link->request = (struct follower_message){0};
    link->is_waiting = false;
    link->hurry_us = 0;
}

void follower_source_remove(struct follower_source *s,
                            struct follower_link *link)
{
    end_request(link);
    list_remove(&link->link);
    s->count--;
    if (s->reader == link) {
        s->reader = NULL;
    }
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
        close_link(s, LIST_ENTRY(l, struct follower_link, link));
    }
    buf_close(&s->body);
}

static void send_message(struct follower_source *s, struct follower_link *link,
                         const struct follower_message *m)
{
    s->env.send(link, m);
    s->unsent_bytes += m->len;
    link->spoke_us = now_of(s);
}

static void refuse(struct follower_source *s, struct follower_link *link,
                   enum follower_refusal refusal)
{
    const struct follower_message m = {.type = FOLLOWER_REFUSED,
                                       .refusal = refusal};

    send_message(s, link, &m);
    close_link(s, link);
}

bool follower_source_admit(struct follower_source *s,
                           struct follower_link *link, uint64_t token_id)
{
    uint64_t now = now_of(s);
    struct follower_token token;

    *link = (struct follower_link){.token_id = token_id,
                                   .admitted_us = now,
                                   .floor_us = now,
                                   .spoke_us = now};
    list_push(&s->links, &link->link);
    if (++s->count > s->count_max) {
        refuse(s, link, FOLLOWER_SOURCE_FULL);
        return false;
    }
    if (!follower_queue_token(s->queue, token_id, &token)) {
        refuse(s, link, FOLLOWER_REVOKED);
        return false;
    }
    memcpy(link->database, token.database, sizeof link->database);
    link->tenure = token.tenure;
    return true;
}

void follower_source_receive(struct follower_source *s,
                             struct follower_link *link, const void *bytes,
                             size_t len)
{
    struct follower_message m;

    if (follower_message_decode(bytes, len, &m) != 0 ||
        m.type > FOLLOWER_HURRY ||
        (m.type != FOLLOWER_HURRY && link->is_waiting)) {
        refuse(s, link, FOLLOWER_BAD_REQUEST);
    } else if (m.type != FOLLOWER_HURRY) {
        m.body = m.len == 0 ? NULL : memcpy(must_alloc(m.len), m.body, m.len);
        link->request = m;
        link->is_waiting = true;
        link->asked_us = now_of(s);
        list_remove(&link->link);
        list_push(&s->links, &link->link);
    } else if (link->is_waiting && link->hurry_us == 0) {
        link->hurry_us = now_of(s);
    }
}

/* ---- answers ------------------------------------------------------------- */

/* Release 1.3.0 does not know FOLLOWER_ENDED, and a revocation has the same
 * remedy. */
static void refuse_ended(struct follower_source *s, struct follower_link *link)
{
    refuse(s, link,
           link->request.release == 0 ? FOLLOWER_REVOKED : FOLLOWER_ENDED);
}

static bool has_memory(const struct follower_source *s)
{
    return s->unsent_bytes + FOLLOWER_ANSWER_BYTES_MAX <=
           FOLLOWER_UNSENT_BYTES_MAX;
}

static bool waits_for_commit(const struct follower_link *link,
                             const struct follower_view *view, uint64_t now)
{
    return link->request.state.checksum == 0 &&
           link->request.after == view->state.checksum &&
           now < link->asked_us + SILENCE_US &&
           (link->hurry_us == 0 || view->confirmed_us < link->hurry_us);
}

/* Returns true if it has sent an answer, or has closed the link. */
static bool answer_commits(struct follower_source *s,
                           struct follower_link *link)
{
    struct follower_message answer;
    uint64_t confirmed_us;

    buf_reset(&s->body);
    s->body.max = has_memory(s) ? FOLLOWER_BODY_BYTES_MAX : SMALL_BODY_BYTES;
    if (!follower_queue_read(s->queue, link->database, &link->request, &s->body,
                             &answer, &confirmed_us)) {
        return false;
    }
    if (answer.type != FOLLOWER_GAP &&
        !tenure_grants(link->tenure, answer.state.tenure)) {
        refuse_ended(s, link);
        return true;
    }
    if (answer.type != FOLLOWER_COMMITS) {
        link->floor_us = now_of(s);
    } else if (confirmed_us == 0) {
        answer.confirmed_us = FOLLOWER_UNCONFIRMED;
    } else {
        answer.confirmed_us = (int64_t)confirmed_us - (int64_t)link->asked_us;
    }
    send_message(s, link, &answer);
    end_request(link);
    return true;
}

static void ask_for_pages(struct follower_source *s, struct follower_link *link)
{
    if (!s->is_reading && has_memory(s)) {
        follower_queue_ask_range(s->queue, link->database, &link->request);
        s->is_reading = true;
        s->reader = link;
    }
}

static void answer_pages(struct follower_source *s)
{
    const struct follower_range *r = follower_queue_collect_range(s->queue);
    struct follower_link *link = s->reader;
    struct follower_token token;

    if (r == NULL) {
        return;
    }
    s->is_reading = false;
    s->reader = NULL;
    if (link == NULL) {
        return;
    }
    /* A relay may have read the pages after it changed to another token. */
    if (!follower_queue_token(s->queue, link->token_id, &token)) {
        refuse(s, link, FOLLOWER_REVOKED);
    } else if (r->rv != 0) {
        refuse(s, link, FOLLOWER_UNREADABLE);
    } else if (!tenure_grants(token.tenure, r->state.tenure)) {
        refuse_ended(s, link);
    } else {
        send_message(s, link,
                     &(struct follower_message){.type = FOLLOWER_PAGES,
                                                .state = r->state,
                                                .first = r->first,
                                                .count = r->count,
                                                .body = r->pages.data,
                                                .len = r->pages.len});
        end_request(link);
    }
}

static void serve(struct follower_source *s, struct follower_link *link,
                  const struct follower_view *view, uint64_t now)
{
    bool is_confirmed = view->confirmed_us >= link->floor_us;

    if (link->tenure == TENURE_NONE ||
        (is_confirmed && !tenure_grants(link->tenure, view->state.tenure))) {
        refuse_ended(s, link);
        return;
    }
    if (is_confirmed) {
        if (view->state.pages == 0) {
            refuse(s, link, FOLLOWER_NO_DATABASE);
            return;
        }
        if (link->request.type == FOLLOWER_ASK_PAGES) {
            ask_for_pages(s, link);
        } else if (!waits_for_commit(link, view, now) &&
                   answer_commits(s, link)) {
            return;
        }
    }
    if (now >= MAX(link->asked_us, link->spoke_us) + SILENCE_US) {
        send_message(s, link,
                     &(struct follower_message){.type = FOLLOWER_ALIVE});
    }
}

/* ---- a step -------------------------------------------------------------- */

/* Returns true if it has closed the link. */
static bool expire(struct follower_source *s, struct follower_link *link,
                   const struct follower_view *view, uint64_t now)
{
    struct follower_token token = {.tenure = link->tenure};

    if (link->tokens_version != view->tokens_version &&
        !follower_queue_token(s->queue, link->token_id, &token)) {
        refuse(s, link, FOLLOWER_REVOKED);
    } else if (now >= MAX(view->confirmed_us, link->admitted_us) +
                          FOLLOWER_CONFIRM_US_MAX) {
        refuse(s, link, FOLLOWER_NO_MAJORITY);
    } else if (now >= MAX(link->spoke_us, link->heard_us) + FOLLOWER_STALL_US) {
        close_link(s, link);
    } else {
        link->tokens_version = view->tokens_version;
        link->tenure = token.tenure;
        return false;
    }
    return true;
}

/* Returns the time until the link needs the next round. */
static uint64_t want_confirmation(struct follower_source *s,
                                  const struct follower_link *link,
                                  const struct follower_view *view,
                                  uint64_t now)
{
    bool is_urgent = view->wanted_us < MAX(link->floor_us, link->hurry_us);
    uint64_t due_us =
        view->wanted_us + (is_urgent ? CONFIRM_PAUSE_US : CONFIRM_EVERY_US);

    if (now < due_us) {
        return due_us - now;
    }
    follower_queue_want(s->queue, link->database, now);
    return CONFIRM_EVERY_US;
}

static uint64_t step_link(struct follower_source *s, struct follower_link *link)
{
    struct follower_view view = follower_queue_watch(s->queue, link->database);
    uint64_t now = now_of(s), delay_us;
    uint64_t received_bytes = s->env.received_bytes(link);

    if (received_bytes != link->received_bytes) {
        link->received_bytes = received_bytes;
        link->heard_us = now;
    }
    if (expire(s, link, &view, now)) {
        return CONFIRM_EVERY_US;
    }
    delay_us = want_confirmation(s, link, &view, now);
    if (s->env.unsent_bytes(link) != 0) {
        return delay_us;
    }
    if (link->is_waiting) {
        serve(s, link, &view, now);
    } else if (link->heard_us >= link->spoke_us + SILENCE_US) {
        send_message(s, link,
                     &(struct follower_message){.type = FOLLOWER_ALIVE});
    }
    return delay_us;
}

uint64_t follower_source_step(struct follower_source *s)
{
    uint64_t delay_us = CONFIRM_EVERY_US;

    s->unsent_bytes = 0;
    for (struct list *l = s->links.next; l != &s->links; l = l->next) {
        s->unsent_bytes +=
            s->env.unsent_bytes(LIST_ENTRY(l, struct follower_link, link));
    }
    answer_pages(s);
    for (struct list *l = s->links.next, *next; l != &s->links; l = next) {
        uint64_t link_us;

        next = l->next;
        link_us = step_link(s, LIST_ENTRY(l, struct follower_link, link));
        delay_us = MIN(delay_us, link_us);
    }
    return s->count == 0 ? 0 : delay_us;
}
