/* Decodes a record, which holds a row's fields (SQLite file format, section
 * 2). */
#ifndef ROWS_RECORD_H
#define ROWS_RECORD_H

#include <stddef.h>
#include <stdint.h>

enum value_kind {
    VALUE_NULL,
    VALUE_INTEGER,
    VALUE_REAL,
    VALUE_TEXT, /* in the encoding of the database */
    VALUE_BLOB,
    VALUE_OMITTED /* The value was too large to load; `bytes` is its hash. */
};

/* SQLite never stores this serial type. rows_row_load() uses it for a value
 * that it replaced with a hash. */
#define RECORD_TYPE_OMITTED 10u
#define RECORD_OMITTED_BYTES 16u

/* Returns the size of the content of a field with this serial type. */
uint64_t record_content_bytes(uint64_t type);

struct value {
    enum value_kind kind;
    int64_t integer;
    double real;
    const uint8_t *bytes; /* of text and blob; borrowed */
    size_t len;
};

/* Reads at most `max` fields. Sets *n to the number of fields in the record,
 * which may exceed `max`. Returns 0 or ERR_CORRUPT. */
int record_read(const uint8_t *bytes, size_t len, struct value *values,
                unsigned max, unsigned *n);

bool value_equal(const struct value *a, const struct value *b);

#endif
