#include "node/archive/history_scan.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "node/archive/schedule.h"
#include "wire/ltx.h"

int history_scan_confirm(struct storage *s, const struct history *h,
                         const struct archive_progress *p)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct ltx_file f = {
        .first = p->first, .last = p->point, .level = p->level};
    struct ltx_header header;
    struct ltx_chain c;
    int rv;

    history_directory(h, directory);
    ltx_chain_init(&c, s, directory);
    rv = ltx_chain_read_header(&c, &f, &header);
    return rv == 0 && f.bad ? ERR_NOT_FOUND : rv;
}

static int read_newest(struct ltx_chain *c, struct archive_progress *p)
{
    struct ltx_file *newest = &c->files[c->count - 1], *full = newest;
    struct ltx_header header = {0};
    int rv = ltx_chain_read_header(c, newest, &header);

    while (full > c->files && full->level != LEVEL_FULL) {
        full--;
    }
    rv = rv == 0 ? ltx_chain_read_time(c, full) : rv;
    p->checksum = header.node;
    p->time_ms = header.time_ms;
    p->full_ms = full->time_ms > 0 ? full->time_ms : 0;
    if (newest->bad || full->bad) {
        p->after[0] = p->after[1] = 0;
    }
    return rv;
}

static int read_progress(struct storage *s, const struct history *h,
                         struct archive_progress *out)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct ltx_chain c;
    int rv;

    history_directory(h, directory);
    ltx_chain_init(&c, s, directory);
    rv = ltx_chain_load_native(&c);
    if (rv == 0 && c.count > 0) {
        *out = schedule_of_chain(&c);
        rv = read_newest(&c, out);
    }
    ltx_chain_close(&c);
    return rv;
}

/* Creates or reopens the history. */
static int begin(struct storage *s, const struct history *h,
                 struct archive_progress *out, struct history *older)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    const struct history *own = NULL;
    struct history about = *h;
    struct histories all;
    int rv;

    snprintf(directory, sizeof directory, "%s/", h->name);
    rv = histories_load(s, directory, &all);
    for (size_t i = 0; i < all.count; i++) {
        own = strcmp(all.list[i].id, h->id) == 0 ? &all.list[i] : own;
    }
    if (own != NULL) {
        rv = read_progress(s, h, out);
    } else if (all.count > 0 && all.list[0].ended_ms == 0 &&
               strcmp(all.list[0].cluster, h->cluster) != 0) {
        *older = all.list[0];
    }
    if (rv == 0 &&
        (own == NULL || own->ended_ms != 0 || own->cluster[0] == '\0')) {
        /* This history must be the newest, whatever the clocks say. */
        if (all.count > 0 && all.list[0].began_ms >= about.began_ms) {
            about.began_ms = all.list[0].began_ms + 1;
        }
        rv = history_write(s, &about);
    }
    free(all.list);
    return rv;
}

int history_scan(struct storage *s, const struct history *h,
                 struct archive_progress *out, struct history *older)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct history stored;
    int rv;

    *out = (struct archive_progress){0};
    older->id[0] = '\0';
    history_directory(h, directory);
    rv = history_read(s, directory, &stored);
    if (rv == 0 && stored.ended_ms == 0) {
        return read_progress(s, h, out);
    }
    return rv == 0 || rv == ERR_NOT_FOUND || rv == ERR_CORRUPT
               ? begin(s, h, out, older)
               : rv;
}
