/* The files of an order (docs/FORMATS.md). */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/new_file.h"
#include "base/state_file.h"
#include "node/import/pending.h"
#include "wire/page.h"

static void order_path(const char *folder, const char *name, const char *suffix,
                       char out[ORDER_PATH_BYTES])
{
    snprintf(out, ORDER_PATH_BYTES, "%s/%s.order%s", folder, name, suffix);
}

void order_content(const char *folder, const char *name,
                   char out[ORDER_PATH_BYTES])
{
    order_path(folder, name, ".db", out);
}

struct parser {
    struct order order;
    unsigned lines;
};

static bool parse_line(void *arg, const char *line)
{
    struct parser *p = arg;
    struct order *o = &p->order;

    switch (p->lines++) {
    case 0:
        return sscanf(line, "order %" SCNx64, &o->number) == 1;
    case 1:
        return sscanf(line, "content %" SCNu32 " %" SCNu32 " %" SCNx64,
                      &o->page_size, &o->pages, &o->checksum) == 3 &&
               page_size_valid(o->page_size) && o->pages > 0 &&
               (uint64_t)o->pages * o->page_size <= TXN_BYTES_MAX;
    case 2:
        return sscanf(line, "tried %" SCNu64 " %" SCNu64 " %" SCNx64, &o->tried,
                      &o->base.txid, &o->base.hash) == 3;
    default:
        o->first |= strcmp(line, "first") == 0;
        return true;
    }
}

int order_read(const char *folder, const char *name, struct order *o)
{
    char path[ORDER_PATH_BYTES];
    struct parser p = {0};
    int rv;

    order_path(folder, name, "", path);
    rv = state_file_read(path, parse_line, &p);
    if (rv != 0 || p.lines < 3) {
        return rv != 0 ? rv : ERR_CORRUPT;
    }
    *o = p.order;
    return 0;
}

int order_write(const char *folder, const char *name, const struct order *o)
{
    char path[ORDER_PATH_BYTES];
    FILE *f;

    order_path(folder, name, "", path);
    f = new_file_begin(path);
    if (f == NULL) {
        return -errno;
    }
    fprintf(f,
            "order %016" PRIx64 "\ncontent %" PRIu32 " %" PRIu32 " %016" PRIx64
            "\ntried %" PRIu64 " %" PRIu64 " %016" PRIx64 "\n%s",
            o->number, o->page_size, o->pages, o->checksum, o->tried,
            o->base.txid, o->base.hash, o->first ? "first\n" : "");
    FAILPOINT("file.order");
    return new_file_end(f, path);
}

void order_remove(const char *folder, const char *name)
{
    char path[ORDER_PATH_BYTES];

    order_path(folder, name, "", path);
    unlink(path);
    (void)folder_sync_of(path);
    order_content(folder, name, path);
    unlink(path);
}
