#include "vfs/client/guest_direct.h"

#include <sys/mman.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/err.h"
#include "vfs/client/guest_talk.h"

/* After this time on the futex, a session joins the node's queue, which serves
 * sessions in order. It is no longer than the first sleep in that queue. */
#define RESERVE_WAIT_US 8000u

void guest_direct_unmap(struct guest_client *c)
{
    if (c->direct.buffer != NULL) {
        munmap(c->direct.buffer, sizeof *c->direct.buffer);
    }
    c->direct.buffer = NULL;
    c->direct.ticket = 0;
    c->direct.failed = false;
}

void guest_direct_map(struct guest_client *c, int fd)
{
    void *memory = mmap(NULL, sizeof *c->direct.buffer, PROT_READ | PROT_WRITE,
                        MAP_SHARED, fd, 0);

    close(fd);
    guest_direct_unmap(c);
    c->direct.buffer = memory == MAP_FAILED ? NULL : memory;
}

static bool has_buffer(const struct guest_client *c)
{
    return c->direct.buffer != NULL && c->slot != NULL &&
           !chain_buffer_is_retired(c->direct.buffer) &&
           slot_confirms(c->slot, c->token.start);
}

bool guest_direct_accept(struct guest_client *c, uint64_t ticket)
{
    struct guest_offer *o = &c->offer;

    guest_offer_clear(o);
    c->direct.failed = c->direct.buffer == NULL;
    if (has_buffer(c)) {
        o->memory =
            chain_buffer_read(c->direct.buffer, (uint32_t)ticket, &o->chain);
    }
    o->chain.ticket = ticket;
    o->chain.link.token.node = c->token.node;
    o->chain.link.token.start = c->token.start;
    return o->memory != NULL;
}

bool guest_direct_reserve(struct guest_client *c)
{
    uint64_t ticket;

    if (!c->direct.welcome || !has_buffer(c) || !turn_look(c->slot).active ||
        !guest_client_is_quiet(c)) {
        return false;
    }
    c->asked_us = clock_us();
    ticket = turn_reserve(c->slot, c->session, c->asked_us + RESERVE_WAIT_US);
    if (ticket != 0 && !guest_direct_accept(c, ticket)) {
        (void)turn_cancel(c->slot, ticket);
        return false;
    }
    return ticket != 0;
}

static bool has_images(const struct proposal *p)
{
    for (uint32_t i = 0; i < p->count; i++) {
        if (p->pages[i].image == NULL) {
            return false;
        }
    }
    return true;
}

int guest_direct_propose(struct guest_client *c, const struct proposal *p)
{
    const struct session_message notice = {.kind = SESSION_PASSED};
    struct chain_buffer *b = c->direct.buffer;
    uint64_t ticket = c->direct.ticket;
    struct chain_record r = {.txid = c->link.txid + 1,
                             .sequence = c->token.sequence,
                             .session = c->session,
                             .db_pages = p->db_pages,
                             .count = p->count};

    if (ticket == 0 || !p->extends_chain || !has_images(p) ||
        !chain_buffer_append(b, (uint32_t)ticket, p->page_size, &r)) {
        return ERR_FULL;
    }
    for (uint32_t i = 0; i < p->count; i++) {
        chain_buffer_put(b, p->page_size, r.first + i, p->pages[i].number,
                         p->pages[i].image);
    }
    if (!turn_pass(c->slot, ticket,
                   r.txid - c->link.sure_txid >= CHAIN_LENGTH_MAX)) {
        return ERR_CLOSED;
    }
    if (chain_buffer_must_notify(b) && guest_talk_send(c, &notice) != 0) {
        guest_client_drop(c); /* The caller asks for the outcome. */
    }
    return 0;
}
