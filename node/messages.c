#include "node/messages.h"

#include <stdlib.h>

#include "node/admin/lock_trace.h"
#include "node/admin/recent.h"
#include "node/admin/verify.h"
#include "node/archive/archiver.h"
#include "node/changes/changes.h"
#include "node/cluster/in_step.h"
#include "node/cluster/leases.h"
#include "node/cluster/lock_delay.h"
#include "node/cluster/membership.h"
#include "node/copy/verify_scan.h"
#include "node/core/catalog.h"
#include "node/core/features.h"
#include "node/core/send.h"
#include "node/directory/aliases.h"
#include "node/directory/folder.h"
#include "node/files/file_request.h"
#include "node/follow/followers.h"
#include "node/hosting/roles.h"
#include "node/large/large.h"
#include "node/sessions/outcome_query.h"
#include "node/transfer/copies.h"
#include "node/transfer/images.h"
#include "wire/extension.h"

struct message {
    uint64_t peer;
    uint8_t kind;
    unsigned group;
    const void *payload; /* For an extension, this is its body. */
    size_t len;
};

/* A route has one of the two functions: `handle` if the kind or the shard
 * matters, and otherwise `receive`. */
struct route {
    void (*receive)(struct node *n, uint64_t peer, const void *payload,
                    size_t len);
    void (*handle)(struct node *n, const struct message *m);
    bool while_stopping; /* A stopping node still takes the message. */
};

static void deliver_image(struct node *n, uint64_t peer, uint8_t kind,
                          unsigned group, const struct image_message *m)
{
    struct database *db = catalog_find_uuid(n, &m->db);

    if (db == NULL) {
        if (kind == MESSAGE_IMAGE_ASK) {
            struct image_message no = {.db = m->db, .id = m->id};
            send_image_message(n, peer, MESSAGE_IMAGE_NO, group, &no);
        }
        return;
    }
    switch (kind) {
    case MESSAGE_IMAGE_ASK:
        image_send_ask(n, db, peer, m);
        break;
    case MESSAGE_IMAGE_MORE:
        image_send_more(n, db, peer, m);
        break;
    case MESSAGE_IMAGE_END:
        image_send_end(n, db, peer, m);
        break;
    case MESSAGE_IMAGE_BEGIN:
        image_fetch_begin(n, db, peer, m);
        break;
    case MESSAGE_IMAGE_NO:
        image_fetch_no(n, db, peer, m);
        break;
    case MESSAGE_IMAGE_PAGES:
        image_fetch_pages(n, db, peer, m);
        break;
    }
}

static void on_image(struct node *n, const struct message *m)
{
    struct image_message image;

    if (image_message_decode(m->payload, m->len, &image) == 0) {
        deliver_image(n, m->peer, m->kind, m->group, &image);
    }
}

static void on_lease(struct node *n, const struct message *m)
{
    leases_packet(&n->group[m->group], m->peer, m->kind, m->payload, m->len);
}

static void on_outcome(struct node *n, const struct message *m)
{
    outcome_query_receive(n, m->peer, m->group, m->payload, m->len);
}

static void on_verify_ask(struct node *n, const struct message *m)
{
    verify_scan_ask(n, m->peer, m->group, m->payload, m->len);
}

static void on_report(struct node *n, const struct message *m)
{
    copies_heard(n, m->peer, m->kind, m->group, m->payload, m->len);
}

static void on_members(struct node *n, const struct message *m)
{
    if (m->kind == MESSAGE_MEMBERS && m->len == 0) {
        aliases_send(n, m->peer);
        membership_tell(n, m->peer);
    } else {
        membership_told(n, m->payload, m->len, m->kind == MESSAGE_MEMBERS_ONCE);
    }
}

static void on_publishers(struct node *n, uint64_t peer, const void *payload,
                          size_t len)
{
    archiver_heard_publisher(n);
    changes_heard(n, peer, payload, len);
}

static void on_prefer(struct node *n, const struct message *m)
{
    struct prefer_message prefer;

    if (prefer_message_decode(m->payload, m->len, &prefer) == 0) {
        (void)groups_prefer(n->groups, m->group, prefer.node,
                            prefer.stand_in != 0);
    }
}

/* A stopping leader takes lease messages, because it hands its leases over. */
static const struct route kinds[] = {
    [MESSAGE_LEASE_ASK] = {.handle = on_lease, .while_stopping = true},
    [MESSAGE_LEASE_GRANT] = {.handle = on_lease, .while_stopping = true},
    [MESSAGE_LEASE_RECALL] = {.handle = on_lease, .while_stopping = true},
    [MESSAGE_LEASE_RELEASE] = {.handle = on_lease, .while_stopping = true},
    [MESSAGE_LEASE_PROBE] = {.handle = on_lease, .while_stopping = true},
    [MESSAGE_LEASE_ALIVE] = {.handle = on_lease, .while_stopping = true},
    [MESSAGE_LEASE_TAKE] = {.handle = on_lease, .while_stopping = true},
    [MESSAGE_LEASE_TABLE] = {.handle = on_lease, .while_stopping = true},
    [MESSAGE_READ_ASK] = {.handle = on_lease, .while_stopping = true},
    [MESSAGE_READ_INDEX] = {.handle = on_lease, .while_stopping = true},
    [MESSAGE_OUTCOME] = {.handle = on_outcome, .while_stopping = true},
    [MESSAGE_VISIBLE] = {.receive = in_step_receive, .while_stopping = true},
    [MESSAGE_IMAGE_ASK] = {.handle = on_image},
    [MESSAGE_IMAGE_BEGIN] = {.handle = on_image},
    [MESSAGE_IMAGE_NO] = {.handle = on_image},
    [MESSAGE_IMAGE_MORE] = {.handle = on_image},
    [MESSAGE_IMAGE_PAGES] = {.handle = on_image},
    [MESSAGE_IMAGE_END] = {.handle = on_image},
    [MESSAGE_COPIES] = {.handle = on_report},
    [MESSAGE_DURABLE] = {.handle = on_report},
    [MESSAGE_REPORT_CHANGES] = {.handle = on_report},
    [MESSAGE_REPORT_ASK] = {.handle = on_report},
    [MESSAGE_VERIFY_ASK] = {.handle = on_verify_ask},
    [MESSAGE_VERIFY_ANSWER] = {.receive = verify_heard},
    [MESSAGE_FILE_NAME] = {.receive = folder_heard},
    [MESSAGE_VERSION] = {.receive = recent_heard_version},
    [MESSAGE_PUBLISHERS] = {.receive = on_publishers},
    [MESSAGE_MEMBERS] = {.handle = on_members},
    [MESSAGE_MEMBERS_ONCE] = {.handle = on_members},
    [MESSAGE_PREFER] = {.handle = on_prefer},
};

static const struct route subtypes[] = {
    [EXTENSION_FEATURES] = {.receive = features_receive},
    [EXTENSION_FILES] = {.receive = file_requests_receive},
    [EXTENSION_SINGLETON] = {.receive = roles_heard},
    [EXTENSION_WRITING] = {.receive = lock_delay_receive},
    [EXTENSION_ARCHIVE] = {.receive = archiver_heard, .while_stopping = true},
    [EXTENSION_FOLLOWER_ADDRESS] = {.receive = followers_receive_address},
    [EXTENSION_PARTS] = {.receive = large_receive, .while_stopping = true},
    [EXTENSION_LOCK_HOLDER] = {.receive = lock_trace_receive},
};

/* A message without a route comes from a later release, and is ignored. */
static void dispatch(struct node *n, const struct route *routes, size_t count,
                     size_t number, const struct message *m)
{
    if (number >= count || m->group >= n->options->shards ||
        (n->stopping && !routes[number].while_stopping)) {
        return;
    }
    if (routes[number].handle != NULL) {
        routes[number].handle(n, m);
    } else if (routes[number].receive != NULL) {
        routes[number].receive(n, m->peer, m->payload, m->len);
    }
}

void messages_receive(struct node *n, uint64_t peer, uint8_t kind,
                      unsigned group, const void *payload, size_t len)
{
    struct message m = {peer, kind, group, payload, len};
    struct extension e;

    if (kind != MESSAGE_EXTENSION) {
        dispatch(n, kinds, sizeof kinds / sizeof *kinds, kind, &m);
    } else if (extension_decode(payload, len, &e) == 0) {
        m.payload = e.body;
        m.len = e.len;
        dispatch(n, subtypes, sizeof subtypes / sizeof *subtypes, e.subtype,
                 &m);
    }
}

void messages_deliver_own(struct node *n)
{
    struct list *l;

    while ((l = list_pop(&n->letters)) != NULL) {
        struct letter *letter = LIST_ENTRY(l, struct letter, link);
        messages_receive(n, n->env.node_id, letter->kind, letter->group,
                         letter->bytes, letter->len);
        free(letter);
    }
}
