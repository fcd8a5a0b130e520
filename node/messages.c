#include "node/messages.h"

#include <stdlib.h>

#include "node/admin/verify.h"
#include "node/archive/archiver.h"
#include "node/catalog/folder.h"
#include "node/changes/publish.h"
#include "node/cluster/leases.h"
#include "node/cluster/membership.h"
#include "node/copy/verify_scan.h"
#include "node/core/catalog.h"
#include "node/core/send.h"
#include "node/sessions/outcome_query.h"
#include "node/transfer/copies.h"
#include "node/transfer/images.h"

static void on_image(struct node *n, uint64_t peer, uint8_t kind,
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

void messages_receive(struct node *n, uint64_t peer, uint8_t kind,
                      unsigned group, const void *payload, size_t len)
{
    struct image_message image;
    struct prefer_message prefer;

    if (group >= n->options->shards) {
        return;
    }
    /* A leader that stops hands its leases over, too. */
    if ((kind >= MESSAGE_LEASE_ASK && kind <= MESSAGE_LEASE_RELEASE) ||
        (kind >= MESSAGE_LEASE_PROBE && kind <= MESSAGE_READ_INDEX)) {
        leases_packet(&n->group[group], peer, kind, payload, len);
    } else if (kind == MESSAGE_OUTCOME) {
        outcome_query_receive(n, peer, group, payload, len);
    } else if (kind == MESSAGE_VISIBLE) {
        in_step_receive(n, peer, payload, len);
    } else if (n->stopping) {
        return;
    } else if (kind >= MESSAGE_IMAGE_ASK && kind <= MESSAGE_IMAGE_END) {
        if (image_message_decode(payload, len, &image) == 0) {
            on_image(n, peer, kind, group, &image);
        }
    } else if (kind == MESSAGE_VERIFY_ASK) {
        verify_scan_ask(n, peer, group, payload, len);
    } else if (kind == MESSAGE_VERIFY_ANSWER) {
        verify_heard(n, peer, payload, len);
    } else if (kind == MESSAGE_COPIES || kind == MESSAGE_DURABLE ||
               kind == MESSAGE_REPORT_CHANGES || kind == MESSAGE_REPORT_ASK) {
        copies_heard(n, peer, kind, group, payload, len);
    } else if (kind == MESSAGE_FILE_NAME) {
        folder_heard(n, peer, payload, len);
    } else if (kind == MESSAGE_VERSION) {
        recent_heard_version(n, peer, payload, len);
    } else if (kind == MESSAGE_ARCHIVED) {
        archiver_heard(n, peer, payload, len);
    } else if (kind == MESSAGE_PUBLISHERS) {
        publish_heard(n, peer, payload, len);
    } else if (kind == MESSAGE_MEMBERS && len == 0) {
        membership_tell(n, peer);
    } else if (kind == MESSAGE_MEMBERS) {
        membership_told(n, payload, len, false);
    } else if (kind == MESSAGE_MEMBERS_ONCE) {
        membership_told(n, payload, len, true);
    } else if (kind == MESSAGE_PREFER &&
               prefer_message_decode(payload, len, &prefer) == 0) {
        (void)groups_prefer(n->groups, group, prefer.node,
                            prefer.stand_in != 0);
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
