/* The first 100 bytes of a database file
 * (https://sqlite.org/fileformat2.html#the_database_header).
 *
 * Marmot copies pages without interpreting them, but it reads the page size
 * and sets the journal mode in the header. An encrypted database can therefore
 * be replicated only if its first 32 bytes are plain text. Needs only libc. */
#ifndef VFS_DB_HEADER_H
#define VFS_DB_HEADER_H

#include <stdint.h>
#include <string.h>

#include "base/bytes.h"

#define DB_HEADER_BYTES 100
#define DB_PAGES_AT 28

#define DB_HEADER_ENCRYPTED_ADVICE                                           \
    "With SQLCipher, create the database with PRAGMA "                       \
    "cipher_plaintext_header_size=32; otherwise keep it outside of managed " \
    "paths"

/* Reads only the first 16 bytes. */
static inline bool db_header_has_magic(const void *header)
{
    return memcmp(header, "SQLite format 3", 16) == 0;
}

/* Returns 0 if the page size is invalid. The value 1 stands for 65536. */
static inline uint32_t db_header_page_size(const uint8_t *header)
{
    uint32_t size = (uint32_t)header[16] << 8 | (uint32_t)header[17] << 16;

    return size >= 512 && size <= 65536 && (size & (size - 1)) == 0 ? size : 0;
}

/* Returns the number of pages, or 0 if the last writer did not update it. */
static inline uint32_t db_header_pages(const uint8_t *header)
{
    return memcmp(header + 24, header + 92, 4) == 0 ? get_be32(header + 28) : 0;
}

/* Returns true if the magic string and the three constant bytes at offset 21
 * are readable. */
static inline bool db_header_is_plain(const uint8_t *header)
{
    return db_header_has_magic(header) &&
           memcmp(header + 21, "\x40\x20\x20", 3) == 0;
}

static inline bool db_header_is_wal(const uint8_t *header)
{
    return header[18] == 2 && header[19] == 2;
}

static inline void db_header_set_wal(uint8_t *header)
{
    header[18] = header[19] = 2;
}

/* Returns true if only the first 32 bytes are plain text. SQLite itself leaves
 * bytes 72 to 91 zero, and a cipher reserves bytes in each page. */
static inline bool db_header_is_encrypted(const uint8_t *header)
{
    static const uint8_t zeros[20];

    return header[20] != 0 && memcmp(header + 72, zeros, sizeof zeros) != 0;
}

/* Increments the change counter, so that other connections read page 1 again.
 *
 * If pages have reserved bytes, the copy of the counter at offset 92 may be
 * ciphertext and is left alone. SQLite then takes the number of pages from the
 * size of the file. */
static inline void db_header_count_change(uint8_t *header)
{
    put_be32(header + 24, get_be32(header + 24) + 1);
    if (header[20] == 0) {
        put_be32(header + 92, get_be32(header + 92) + 1);
    }
}

/* A chain must not change these bytes of page 1: the schema cookie, and the
 * other numbers that pragmas set. */
enum { DB_SCHEMA_AT = 40, DB_SCHEMA_BYTES = 32 };

#endif
