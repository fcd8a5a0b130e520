/* The files of an order (docs/FORMATS.md). */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/new_file.h"
#include "node/copy/recover_order.h"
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

static bool parse(FILE *f, struct order *o)
{
    char word[8] = "";
    bool good =
        fscanf(f,
               "order %" SCNx64 "\ncontent %" SCNu32 " %" SCNu32 " %" SCNx64
               "\ntried %" SCNu64 " %" SCNu64 " %" SCNx64 "\n",
               &o->number, &o->page_size, &o->pages, &o->checksum, &o->tried,
               &o->base.txid, &o->base.hash) == 7 &&
        page_size_valid(o->page_size) && o->pages > 0 &&
        (uint64_t)o->pages * o->page_size <= TXN_BYTES_MAX;

    o->first =
        good && fscanf(f, "%7s", word) == 1 && strcmp(word, "first") == 0;
    return good;
}

int order_read(const char *folder, const char *name, struct order *o)
{
    char path[ORDER_PATH_BYTES];
    struct order read = {0};
    bool good;
    FILE *f;

    order_path(folder, name, "", path);
    f = fopen(path, "re");
    if (f == NULL) {
        return errno == ENOENT ? ERR_NOT_FOUND : -errno;
    }
    good = parse(f, &read);
    fclose(f);
    if (!good) {
        return ERR_CORRUPT;
    }
    *o = read;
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
