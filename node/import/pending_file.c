/* The files of a pending import (FORMATS.md). */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/failpoint.h"
#include "base/new_file.h"
#include "base/paced_sync.h"
#include "base/state_file.h"
#include "import/copy_database.h"
#include "import/import_source.h"
#include "node/import/pending.h"
#include "node/import/transaction.h"
#include "vfs/shared/db_header.h"
#include "wire/page.h"

char *import_path(const char *directory, const char *name, const char *suffix,
                  char out[IMPORT_PATH_BYTES])
{
    snprintf(out, IMPORT_PATH_BYTES, "%s/%s.order%s", directory, name, suffix);
    return out;
}

struct parser {
    struct pending_import import;
    unsigned lines;
};

static bool parse_line(void *arg, const char *line)
{
    struct parser *p = arg;
    struct pending_import *o = &p->import;

    switch (p->lines++) {
    case 0:
        return sscanf(line, "order %" SCNx64, &o->number) == 1;
    case 1:
        return sscanf(line, "content %" SCNu32 " %" SCNu32 " %" SCNx64,
                      &o->page_size, &o->pages, &o->checksum) == 3 &&
               page_size_valid(o->page_size) && o->pages > 0;
    case 2:
        return sscanf(line, "tried %" SCNu64 " %" SCNu64 " %" SCNx64, &o->tried,
                      &o->base.txid, &o->base.hash) == 3;
    default:
        o->first |= strcmp(line, "first") == 0;
        return true;
    }
}

int import_read(const char *directory, const char *name,
                struct pending_import *o)
{
    char path[IMPORT_PATH_BYTES];
    struct parser p = {0};
    int rv;

    import_path(directory, name, "", path);
    rv = state_file_read(path, parse_line, &p);
    if (rv != 0 || p.lines < 3) {
        return rv != 0 ? rv : ERR_CORRUPT;
    }
    *o = p.import;
    return 0;
}

int import_write(const char *directory, const char *name,
                 const struct pending_import *o)
{
    char path[IMPORT_PATH_BYTES];
    FILE *f;

    import_path(directory, name, "", path);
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

void import_remove(const char *directory, const char *name)
{
    char path[IMPORT_PATH_BYTES];

    import_path(directory, name, "", path);
    unlink(path);
    (void)folder_sync_of(path);
    unlink(import_path(directory, name, IMPORT_CONTENT, path));
}

/* ---- the content --------------------------------------------------------- */

int import_each_page(const char *path, const struct pending_import *o,
                     int (*visit)(void *arg, uint32_t number,
                                  const uint8_t *image),
                     void *arg, uint64_t *checksum)
{
    uint8_t image[PAGE_SIZE_MAX];
    int fd = open(path, O_RDONLY | O_CLOEXEC), rv = 0;

    *checksum = 0;
    if (fd < 0) {
        return -errno;
    }
    for (uint32_t n = 1; rv == 0 && n <= o->pages; n++) {
        rv = transaction_read_page(fd, o->page_size, n, image);
        if (rv == 0) {
            *checksum ^= page_hash(n, image, o->page_size);
            rv = visit == NULL ? 0 : visit(arg, n, image);
        }
    }
    close(fd);
    return rv;
}

int import_draft(const char *directory, const char *name,
                 const struct import_source *source, struct pending_import *o,
                 char *why, size_t size)
{
    struct import_content content = {0};
    char draft[IMPORT_PATH_BYTES];
    int rv;

    copy_database_remove(import_path(directory, name, IMPORT_DRAFT, draft));
    rv = import_source_read(source, draft, why, size);
    if (rv == 0) {
        rv = import_validate(draft, source->page_size, &content, why, size);
    }
    if (rv != 0) {
        copy_database_remove(draft);
    }
    *o = (struct pending_import){.page_size = content.page_size,
                                 .pages = content.pages};
    return rv;
}

/* Connections on other nodes stay open during a transaction, and read the
 * schema again only if its cookie changes. The current cookie is not known
 * here. */
static int finish_draft(const char *path, const struct pending_import *o)
{
    uint8_t header[DB_HEADER_BYTES];
    int fd = open(path, O_RDWR | O_CLOEXEC), rv;

    if (fd < 0) {
        return -errno;
    }
    rv = transaction_read_page(fd, sizeof header, 1, header);
    if (rv == 0 && !o->first && !db_header_is_encrypted(header)) {
        put_be32(header + DB_SCHEMA_AT, (uint32_t)o->number >> 2);
        rv = pwrite(fd, header, sizeof header, 0) < 0 ? -errno : 0;
    }
    rv = rv == 0 ? file_sync_paced(fd) : rv;
    close(fd);
    return rv;
}

/* An earlier record is removed first, so that it never gets this content. */
int import_record(const char *directory, const char *name,
                  struct pending_import *o)
{
    char draft[IMPORT_PATH_BYTES], content[IMPORT_PATH_BYTES];
    struct uuid random = {{0}};
    int rv = uuid_random(&random);

    o->number = get_le64(random.b);
    import_path(directory, name, IMPORT_DRAFT, draft);
    import_path(directory, name, IMPORT_CONTENT, content);
    rv = rv == 0 ? finish_draft(draft, o) : rv;
    rv = rv == 0 ? import_each_page(draft, o, NULL, NULL, &o->checksum) : rv;
    if (rv == 0) {
        import_remove(directory, name);
        rv = rename(draft, content) != 0 ? -errno
                                         : import_write(directory, name, o);
        if (rv != 0) { /* A failed sync leaves the record in place. */
            import_remove(directory, name);
        }
    }
    unlink(draft);
    return rv;
}
