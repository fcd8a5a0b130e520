/* What the three files of the source share. */
#ifndef FOLLOW_SOURCE_INTERNAL_H
#define FOLLOW_SOURCE_INTERNAL_H

#include "follow/source.h"

/* ---- source.c ---- */

static inline uint64_t source_now(const struct follower_source *s)
{
    return s->env.now_us(s->env.data);
}

/* Returns true if a message with a body of this size may be sent now. */
bool source_may_send(const struct follower_source *s,
                     const struct follower_link *link, size_t bytes);
void source_send(struct follower_source *s, struct follower_link *link,
                 const struct follower_message *m);

/* ---- source_feed.c ---- */

/* Sends the list if one is due, and then as many items as the link takes. */
void source_feed_step(struct follower_source *s, struct follower_link *link);
/* Returns true if the link has had all items before that number. */
bool source_feed_has_reached(const struct follower_link *link, uint64_t number);

/* ---- source_pages.c ---- */

void source_pages_ask(struct follower_source *s, struct follower_link *link,
                      const struct image_message *ask);
/* Drops the link's requests that have this id, or all if `id` is NULL. */
void source_pages_cancel(struct follower_source *s, struct follower_link *link,
                         const uint64_t *id);
/* Handles ITEM_RANGE. */
void source_pages_returned(struct follower_source *s);
/* Sends the range that has been read, and asks the owner for the next one. */
void source_pages_step(struct follower_source *s, struct follower_link *link);

#endif
