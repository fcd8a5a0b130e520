/* The content of the simulated databases. They are valid for SQLite, which
 * compares, checks and copies them in an import or at first contact.
 *
 *   page 1   has the schema, and a counter in its unused space.
 *   page 2   has the only row: the first account and the writer's stamp.
 *   page 3   is the trunk of the free list, and has the second account.
 *   others   are free pages with random bytes, which come and go.
 *
 * The sum of the two accounts never changes. */
#include <string.h>

#include "base/bytes.h"
#include "base/out_of_memory.h"
#include "tests/sim/guest.h"
#include "vfs/shared/db_header.h"

enum { AT_COUNTER = 200, AT_ROW = 484, AT_VALUE = 488, AT_STAMP = 496 };

static void put_value(uint8_t *image, uint64_t value)
{
    put_le64(image + AT_VALUE, value);
}

uint64_t pages_counter(const struct file_state *f)
{
    return f->pages == 0 ? 0 : get_le64(f->images[0] + AT_COUNTER);
}

uint64_t pages_total(const struct file_state *f)
{
    return f->pages < 3 ? ACCOUNTS_TOTAL
                        : get_le64(f->images[1] + AT_VALUE) +
                              get_le64(f->images[2] + AT_VALUE);
}

bool pages_are_same(const struct file_state *a, const struct file_state *b)
{
    return a->pages == b->pages && a->pages > 0 &&
           memcmp((const uint8_t *)a->images + DB_HEADER_BYTES,
                  (const uint8_t *)b->images + DB_HEADER_BYTES,
                  (size_t)a->pages * SIM_PAGE - DB_HEADER_BYTES) == 0;
}

/* Writes the header of a table's leaf page with one cell. */
static void put_leaf(uint8_t *header, uint16_t cell)
{
    header[0] = 13;
    header[4] = 1;
    header[5] = header[8] = (uint8_t)(cell >> 8);
    header[6] = header[9] = (uint8_t)cell;
}

static void set_size(struct file_state *f, uint32_t pages)
{
    f->pages = pages;
    put_be32(f->images[0] + 28, pages);
    put_be32(f->images[0] + 36, pages - 2);
    put_be32(f->images[2] + 4, pages - 3);
}

static void clear(struct file_state *f)
{
    static const char header[] = "SQLite format 3\0\2\0\2\2\0\x40\x20\x20";
    static const char schema[] =
        "\37\1\6\27\17\17\1\57tablett\2CREATE TABLE t(v)";
    static const uint8_t row[] = {26, 1, 2, 60}; /* It is a blob of 24 bytes. */
    uint16_t cell = SIM_PAGE - (sizeof schema - 1);
    uint8_t *first = f->images[0];

    memset(f, 0, sizeof *f);
    memcpy(first, header, sizeof header);
    put_be32(first + 32, 3); /* This is the trunk of the free list. */
    put_be32(first + 44, 4); /* This is the schema format. */
    put_be32(first + 56, 1); /* The text is UTF-8. */
    put_leaf(first + DB_HEADER_BYTES, cell);
    memcpy(first + cell, schema, sizeof schema - 1);
    put_leaf(f->images[1], AT_ROW);
    memcpy(f->images[1] + AT_ROW, row, sizeof row);
    put_value(f->images[1], ACCOUNTS_TOTAL);
    for (uint32_t page = 4; page <= SIM_PAGES_MAX; page++) {
        put_be32(f->images[2] + 4 * (size_t)(page - 2), page);
    }
    set_size(f, 3);
}

void pages_fill(struct sim *s, struct file_state *f)
{
    clear(f);
    set_size(f, (uint32_t)draw_between(s, 3, 8));
    draw_bytes(s, f->images[0] + 68, 4); /* This is the application id. */
    draw_bytes(s, f->images[1] + AT_STAMP, 8);
    for (uint32_t i = 3; i < f->pages; i++) {
        draw_bytes(s, f->images[i], SIM_PAGE);
    }
    f->sum = file_sum(f);
}

void pages_stamp(struct sim *s, struct file_state *f)
{
    draw_bytes(s, f->images[1] + AT_STAMP, 8);
    f->sum = file_sum(f);
}

void pages_set_rollback_mode(struct file_state *f)
{
    f->images[0][18] = f->images[0][19] = 1;
    f->sum = file_sum(f);
}

/* The list is kept ascending. */
static void change(struct guest *g, uint32_t number)
{
    uint32_t i = 0;

    while (i < g->n_changed && g->changed[i] < number) {
        i++;
    }
    if (i < g->n_changed && g->changed[i] == number) {
        return;
    }
    memmove(g->changed + i + 1, g->changed + i,
            (g->n_changed - i) * sizeof g->changed[0]);
    g->changed[i] = number;
    g->n_changed++;
}

static void transfer(struct guest *g)
{
    struct file_state *f = &g->next;
    uint64_t from = get_le64(f->images[1] + AT_VALUE);
    uint64_t to = get_le64(f->images[2] + AT_VALUE);
    uint64_t amount = draw(g->node->sim, from + 1);

    if (from < to) {
        amount = (uint64_t)0 - draw(g->node->sim, to + 1);
    }
    put_value(f->images[1], from - amount);
    put_value(f->images[2], to + amount);
    change(g, 2);
    change(g, 3);
}

/* Grow, shrink, or write over pages beyond the first three. */
static void change_others(struct guest *g)
{
    struct sim *s = g->node->sim;
    struct file_state *f = &g->next;
    uint32_t old = f->pages;

    if (chance(s, 1, 3)) {
        set_size(f, (uint32_t)draw_between(s, 3, SIM_PAGES_MAX));
    }
    for (uint32_t i = old; i < f->pages; i++) {
        if (s->plan.checkpoints && g->program.apply != NULL &&
            chance(s, 1, 8)) {
            memset(f->images[i], 0, SIM_PAGE); /* SQLite does not write it. */
            g->has_unwritten = true;
            s->report.unwritten++;
            continue;
        }
        draw_bytes(s, f->images[i], 64);
        change(g, i + 1);
    }
    for (uint64_t k = draw(s, 4); k > 0 && f->pages > 3; k--) {
        uint32_t i = (uint32_t)draw_between(s, 3, f->pages - 1);
        draw_bytes(s, f->images[i], 64);
        change(g, i + 1);
    }
}

static bool is_small(const struct guest *g)
{
    uint64_t in = guest_odds(g, 4);

    return guest_is_in_burst(g) && chance(g->node->sim, in - 1, in);
}

void guest_write(struct guest *g)
{
    struct file_state *f = &g->next;

    if (!g->chained) {
        *f = *program_sees(&g->program);
    }
    g->n_changed = 0;
    g->has_unwritten = false;
    if (g->node->sim->undo != NULL) {
        *f = *g->node->sim->undo;
        for (uint32_t number = 1; number <= f->pages; number++) {
            change(g, number);
        }
        return;
    }
    change(g, 1);
    if (f->pages == 0) {
        clear(f);
        change(g, 2);
        change(g, 3);
    }
    put_le64(f->images[0] + AT_COUNTER, pages_counter(f) + 1);
    put_le64(f->images[1] + AT_STAMP, (uint64_t)(g->node->number + 1) << 32 |
                                          g->number << 24 | ++g->attempts);
    transfer(g);
    if (!g->node->sim->plan.steady && !is_small(g)) {
        change_others(g);
    }
}

unsigned guest_parts(struct guest *g)
{
    struct sim *s = g->node->sim;

    return !s->plan.steady && !s->unsplit && !is_small(g) && chance(s, 1, 4)
               ? (unsigned)draw_between(s, 1, g->n_changed)
               : 1;
}

struct guest_part *guest_part(const struct guest *g, unsigned part,
                              unsigned parts)
{
    struct guest_part *p = must_alloc(sizeof *p);
    uint32_t from = g->n_changed * part / parts;
    uint32_t to = g->n_changed * (part + 1) / parts;

    p->number = part;
    p->db_pages = part == parts - 1 ? g->next.pages : 0;
    for (uint32_t i = from; i < to; i++, p->count++) {
        put_le32(p->numbers + 4 * (size_t)p->count, g->changed[i]);
        memcpy(p->images + (size_t)p->count * SIM_PAGE,
               g->next.images[g->changed[i] - 1], SIM_PAGE);
    }
    return p;
}
