/* A source is read in one of two ways. An uncompressed database in a regular
 * file is copied together with its WAL or journal (copy_database.h). Any other
 * source is read as a stream, and decompressed if it is in gzip format. The
 * first block of the stream shows whether it is a database, which is written
 * out unchanged, or an SQL dump, which is executed (sql_dump.h).
 *
 * A stream cannot include a WAL or journal. A streamed database is therefore
 * refused if it comes from a file that has one with content.
 *
 * Validation checks that the private file has all the pages that its header
 * counts, truncates it to that size, and sets WAL mode in the header. It then
 * compares the page size with the target's, and checks the content
 * (check_file.h). */
#include "import/import_source.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>

#include "base/err.h"
#include "base/new_file.h"
#include "base/path.h"
#include "base/sidecar.h"
#include "base/unsupervised.h"
#include "import/acting.h"
#include "import/check_file.h"
#include "import/copy_database.h"
#include "import/named_file.h"
#include "import/sql_dump.h"
#include "vfs/shared/db_header.h"

#define BLOCK_BYTES (64u << 10)
#define GZIP_MTIME_AT 4
#define GZIP_WINDOW_BITS (16 + MAX_WBITS)

static int explain(int rv, const char *what, const char *detail, char *why,
                   size_t size)
{
    snprintf(why, size, "%s%s", what, detail);
    return rv;
}

static int cannot_read(char *why, size_t size)
{
    return explain(ERR_IO, "cannot be read: ", strerror(errno), why, size);
}

static int cannot_copy(const char *path, const char *cause, char *why,
                       size_t size)
{
    snprintf(why, size, "cannot be copied to %s: %s", path, cause);
    return ERR_IO;
}

/* ---- streams ------------------------------------------------------------- */

/* gzread() would be shorter, but it overlooks some truncated files. */
struct stream {
    int fd;
    z_stream
        z; /* Its next_in and avail_in describe `raw`, even without gzip. */
    bool gzip;
    bool in_member; /* A gzip member has begun, and its checksum is to come. */
    int error;      /* This is 0, ERR_CORRUPT or -errno. */
    uint8_t raw[BLOCK_BYTES];
    char block[BLOCK_BYTES + 1]; /* A zero byte follows its content. */
    size_t len;
};

/* Returns false at the end of the input. A pipe can deliver any pieces, so the
 * function fills the whole buffer. */
static bool has_input(struct stream *s)
{
    ssize_t got = 1;

    if (s->z.avail_in > 0) {
        return true;
    }
    s->z.next_in = s->raw;
    while (got > 0 && s->z.avail_in < BLOCK_BYTES) {
        got = read(s->fd, s->raw + s->z.avail_in, BLOCK_BYTES - s->z.avail_in);
        s->z.avail_in += got < 0 ? 0 : (unsigned)got;
    }
    s->error = got < 0 ? -errno : s->error;
    return s->z.avail_in > 0;
}

static void decompress(struct stream *s)
{
    s->z.next_out = (uint8_t *)s->block;
    s->z.avail_out = BLOCK_BYTES;
    while (s->z.avail_out > 0 && (has_input(s) || s->in_member) &&
           s->error == 0) {
        int rv = inflate(&s->z, Z_NO_FLUSH);
        s->in_member = rv != Z_STREAM_END;
        if (rv == Z_STREAM_END) {
            (void)inflateReset(&s->z);
        } else if (rv != Z_OK) {
            s->error = rv == Z_MEM_ERROR ? -ENOMEM : ERR_CORRUPT;
        }
    }
    s->len = BLOCK_BYTES - s->z.avail_out;
}

static bool next_block(struct stream *s)
{
    if (s->gzip) {
        decompress(s);
    } else {
        s->len = has_input(s) ? s->z.avail_in : 0;
        memcpy(s->block, s->raw, s->len);
        s->z.avail_in = 0;
    }
    s->block[s->len] = '\0';
    return s->len > 0 && s->error == 0;
}

static int write_pages(struct stream *s, int fd)
{
    int rv;

    do {
        rv = file_write_all(fd, s->block, s->len);
    } while (rv == 0 && next_block(s));
    return rv;
}

static int run_dump(struct stream *s, const struct import_source *source,
                    const char *path, char *why, size_t size)
{
    struct sql_dump *d = sql_dump_begin(path, source->page_size);

    if (d == NULL) {
        return cannot_read(why, size);
    }
    while (sql_dump_feed(d, s->block, s->len) && next_block(s)) {
    }
    return sql_dump_end(d, source->omitted, why, size);
}

static int refuse_format(const struct stream *s, char *why, size_t size)
{
    static const char *const formats[][2] = {{"\x28\xb5\x2f\xfd", "zstd -dc"},
                                             {"\xfd\x37zXZ", "xz -dc"},
                                             {"BZh", "bzip2 -dc"},
                                             {"\x04\x22\x4d\x18", "lz4 -dc"},
                                             {"PK\x03\x04", "unzip -p"}};

    for (size_t i = 0; i < sizeof formats / sizeof *formats; i++) {
        if (strncmp(s->block, formats[i][0], strlen(formats[i][0])) == 0) {
            snprintf(why, size,
                     "is compressed, but not with gzip. Pipe `%s FILE` into "
                     "this command, and give - as the file",
                     formats[i][1]);
            return ERR_MISMATCH;
        }
    }
    return explain(ERR_MISMATCH, "is ",
                   s->len == 0 ? "empty"
                               : "not a database or an SQL dump, or its header "
                                 "is encrypted",
                   why, size);
}

/* SQLite ignores a -wal or -journal that starts with a zero byte. zlib also
 * reads files that are not compressed. */
static bool may_have_pages(const char *log)
{
    gzFile file = gzopen(log, "rbe");
    int first;

    if (file == NULL) {
        return errno != ENOENT && errno != ENAMETOOLONG;
    }
    first = gzgetc(file);
    return gzclose(file) != Z_OK || first > 0;
}

static bool find_log(const char *database, bool gzip, char log[PATH_MAX])
{
    const char *wal = gzip ? SIDECAR_WAL ".gz" : SIDECAR_WAL;
    const char *journal = gzip ? SIDECAR_JOURNAL ".gz" : SIDECAR_JOURNAL;

    return may_have_pages(sidecar_path(log, PATH_MAX, database, wal)) ||
           may_have_pages(sidecar_path(log, PATH_MAX, database, journal));
}

/* Returns true if the gzip file `fd` was made from `file` while `log` had its
 * present content. The gzip header has the modification time of its source. */
static bool was_compressed_without(int fd, const char *file, const char *log)
{
    struct stat copy, source, pages;
    uint32_t mtime;

    return pread(fd, &mtime, sizeof mtime, GZIP_MTIME_AT) == sizeof mtime &&
           fstat(fd, &copy) == 0 && stat(file, &source) == 0 &&
           stat(log, &pages) == 0 && le32toh(mtime) == source.st_mtime &&
           (pages.st_mtime != copy.st_ctime
                ? pages.st_mtime < copy.st_ctime
                : pages.st_mtim.tv_nsec < copy.st_ctim.tv_nsec);
}

/* Returns true if the stream comes from a file that is incomplete without
 * `log`. If both NAME and NAME.gz exist, NAME.gz may be an unrelated backup. */
static bool omits_log(const struct stream *s, char log[PATH_MAX])
{
    char file[PATH_MAX], *suffix;

    if (realpath(path_of_fd(s->fd).text, file) == NULL) {
        return false;
    }
    suffix = strrchr(file, '.');
    if (!s->gzip || suffix == NULL || strcmp(suffix, ".gz") != 0) {
        return find_log(file, false, log);
    }
    *suffix = '\0';
    return find_log(file, true, log) ||
           (find_log(file, false, log) &&
            (access(file, F_OK) != 0 ||
             was_compressed_without(s->fd, file, log)));
}

static int refuse_without_log(const char *log, char *why, size_t size)
{
    snprintf(why, size,
             "is incomplete without %s. Give the path of the database, with "
             "both files uncompressed",
             log);
    return ERR_MISMATCH;
}

static int convert(struct stream *s, const struct import_source *source,
                   const char *path, char *why, size_t size)
{
    bool is_database = next_block(s) && db_header_has_magic(s->block);
    char log[PATH_MAX];
    bool is_incomplete;
    int fd, rv;

    acting_suspend(); /* The source's directory may be closed to the node. */
    is_incomplete = is_database && omits_log(s, log);
    acting_resume();
    if (is_incomplete) {
        return refuse_without_log(log, why, size);
    }
    if (!is_database && !sql_dump_detect(s->block)) {
        return refuse_format(s, why, size);
    }
    fd = copy_database_create(path);
    rv = fd < 0 ? -errno : is_database ? write_pages(s, fd) : 0;
    if (fd >= 0 && close(fd) != 0) {
        rv = -errno;
    }
    if (rv != 0) {
        return cannot_copy(path, err_str(rv), why, size);
    }
    return is_database ? 0 : run_dump(s, source, path, why, size);
}

/* An error of the stream explains any failure that followed it. */
static int read_stream(int fd, const struct import_source *source,
                       const char *path, char *why, size_t size)
{
    struct stream s = {.fd = fd};
    int rv;

    if (inflateInit2(&s.z, GZIP_WINDOW_BITS) != Z_OK) {
        return cannot_read(why, size);
    }
    s.gzip = has_input(&s) && memcmp(s.raw, GZIP_MAGIC, 2) == 0;
    rv = convert(&s, source, path, why, size);
    if (s.error == ERR_CORRUPT) {
        rv = explain(ERR_CORRUPT, "cannot be decompressed: ",
                     s.z.msg != NULL ? s.z.msg : "it ends early", why, size);
    } else if (s.error != 0) {
        rv = explain(ERR_IO, "cannot be read: ", err_str(s.error), why, size);
    }
    (void)inflateEnd(&s.z);
    return rv;
}

/* ---- reading ------------------------------------------------------------- */

/* Only a regular file can have a WAL or a journal. */
static int is_database_file(int fd, bool *out)
{
    uint8_t header[DB_HEADER_BYTES] = {0};
    struct stat st;

    if (fstat(fd, &st) != 0 ||
        (S_ISREG(st.st_mode) && pread(fd, header, sizeof header, 0) < 0)) {
        return -errno;
    }
    *out = db_header_has_magic(header);
    return 0;
}

int import_source_read(const struct import_source *s, const char *path,
                       char *why, size_t size)
{
    bool piped = strcmp(s->file, "-") == 0, is_database = false;
    struct database_copy copy = {.from = s->file,
                                 .to = path,
                                 .progress = s->progress,
                                 .is_named = s->is_named};
    const char *problem;
    int rv;

    if (piped && isatty(STDIN_FILENO)) {
        return explain(ERR_IO, "is a terminal. ", "Redirect it, or name a file",
                       why, size);
    }
    copy.fd = piped         ? dup(STDIN_FILENO)
              : s->is_named ? named_file_open(s->file, O_RDONLY | O_CLOEXEC)
                            : open(s->file, O_RDONLY | O_CLOEXEC);
    if (copy.fd < 0) {
        return cannot_read(why, size);
    }
    if (!piped && is_database_file(copy.fd, &is_database) != 0) {
        rv = cannot_read(why, size);
    } else if (is_database) {
        problem = copy_database(&copy);
        rv = problem == NULL ? 0 : cannot_copy(path, problem, why, size);
    } else {
        rv = read_stream(copy.fd, s, path, why, size);
    }
    close(copy.fd);
    return rv;
}

/* ---- validating ---------------------------------------------------------- */

int import_check_page_size(uint32_t of_file, uint32_t of_database, char *why,
                           size_t size)
{
    if (of_database == 0 || of_file == of_database) {
        return 0;
    }
    snprintf(why, size,
             "has pages of %u bytes, and the database of %u. Run `PRAGMA "
             "journal_mode=DELETE; PRAGMA page_size=%u; VACUUM` on a copy of "
             "the file first",
             of_file, of_database, of_database);
    return ERR_MISMATCH;
}

/* SQLite reads the missing part of a last page as zeros, so its check does not
 * notice every truncation. */
int import_check_header(const uint8_t *header, uint64_t bytes,
                        struct import_content *c, char *why, size_t size)
{
    c->page_size = db_header_page_size(header);
    if (!db_header_is_plain(header) || c->page_size == 0) {
        return explain(ERR_MISMATCH, "is ",
                       bytes == 0 ? "empty" : "not a database", why, size);
    }
    c->encrypted = db_header_is_encrypted(header);
    c->pages =
        c->encrypted ? get_be32(header + DB_PAGES_AT) : db_header_pages(header);
    if (c->pages == 0) {
        c->pages = (uint32_t)((bytes - 1) / c->page_size + 1);
    }
    if (bytes < (uint64_t)c->pages * c->page_size) {
        return explain(ERR_CORRUPT,
                       "is corrupt: ", "it ends before its last page", why,
                       size);
    }
    return 0;
}

static int normalize(int fd, struct import_content *c, char *why, size_t size)
{
    uint8_t header[DB_HEADER_BYTES] = {0};
    struct stat st;
    int rv;

    if (fstat(fd, &st) != 0 || pread(fd, header, sizeof header, 0) < 0) {
        return cannot_read(why, size);
    }
    rv = import_check_header(header, (uint64_t)st.st_size, c, why, size);
    if (rv != 0) {
        return rv;
    }
    put_be32(header + DB_PAGES_AT, c->pages);
    db_header_set_wal(header);
    if (pwrite(fd, header, sizeof header, 0) != sizeof header ||
        ftruncate(fd, (off_t)c->pages * c->page_size) != 0) {
        return explain(ERR_IO, "cannot be copied: ", strerror(errno), why,
                       size);
    }
    return 0;
}

int import_validate(const char *path, uint32_t page_size,
                    struct import_content *out, char *why, size_t size)
{
    int fd = open(path, O_RDWR | O_NOFOLLOW | O_CLOEXEC | OPEN_UNSUPERVISED);
    int rv;

    if (fd < 0) {
        return cannot_read(why, size);
    }
    rv = normalize(fd, out, why, size);
    close(fd);
    if (rv == 0) {
        rv = import_check_page_size(out->page_size, page_size, why, size);
    }
    return rv == 0 ? check_path(path, why, size) : rv;
}
