/* The tables of a database, as its sqlite_schema has them. */
#ifndef ROWS_SCHEMA_H
#define ROWS_SCHEMA_H

#include <stdint.h>

#include "changes/rows/pages.h"
#include "changes/rows/record.h"
#include "changes/rows/row.h"
#include "changes/rows/text.h"

/* The column is the rowid, which is not stored in the record. */
#define FIELD_ROWID (-1)
#define COLUMN_NEW (-1)

struct rows_column {
    char *name;
    bool real; /* Stored integers represent floating-point values. */
    int field; /* The 0-based index in the record, or FIELD_ROWID. */
    /* The value for rows that predate the column. The column owns its bytes. */
    struct value missing;
    bool key;     /* The column is part of the primary key. */
    bool skipped; /* rows_reader.filter excludes the column from events. */
    int former;   /* Its index in the table's `former`, or COLUMN_NEW. */
};

/* What identifies a row across a transaction. */
enum rows_identity {
    BY_CONTENT, /* The table has no primary key; VACUUM may change rowids. */
    BY_ROWID,   /* The primary key is the rowid. */
    BY_KEY      /* The table has any other primary key. */
};

struct rows_table {
    char *name; /* This and the names of the columns are valid UTF-8. */
    char *stored_name, *sql; /* These may contain invalid UTF-8. */
    uint32_t root;
    int64_t entry; /* The rowid in sqlite_schema, which a rename preserves. */
    enum rows_identity identity;
    struct rows_column *columns; /* Only stored columns are listed. */
    unsigned n_columns;
    unsigned n_fields; /* The number of record fields that belong to columns. */
    bool unreadable;   /* SQLite cannot parse `sql`, so `columns` is empty. */
    bool skipped;      /* rows_reader.filter excludes the table from events. */

    /* rows_schema_pair() sets the remaining fields. They are valid until the
     * older schema is freed. */
    const struct rows_table *former; /* The same table before, or NULL. */
    bool kept;             /* A table of the newer schema continues this one. */
    unsigned rename_order; /* This counts from 1; it is 0 without a rename. */
};

struct rows_schema {
    struct rows_table *tables; /* in the order in which they were made */
    unsigned n;
    unsigned renames; /* The highest rename_order. */
    uint32_t cookie;  /* changes with the schema */
    uint32_t application_id;
    enum text_encoding encoding;
};

struct rows_reader {
    /* Fills in the identity and the columns from t->stored_name and t->sql,
     * using memory that free() releases. Texts in `missing` are in that
     * encoding. Returns 0, ERR_CORRUPT if it cannot parse the statement, or
     * -ENOMEM. */
    int (*columns)(void *data, enum text_encoding encoding,
                   struct rows_table *t);
    /* Sets `skipped` in the tables and columns of each schema that is read,
     * after they have been paired. May be NULL. Returns 0 or an error. */
    int (*filter)(void *data, struct rows_schema *schema);
    void *data;
    /* The most rows to match in memory at once; 0 means ROWS_MATCHED_MAX. */
    size_t matched_max;
};

/* Reads only ordinary tables. Views, virtual tables, their shadow tables and
 * SQLite's internal tables are skipped. */
int rows_schema_read(const struct rows_pages *pages, enum rows_side side,
                     const struct rows_reader *reader,
                     struct rows_schema **schema);
void rows_schema_free(struct rows_schema *schema);

/* Returns true if page 1 has the cookie and the application id of `schema`. */
bool rows_schema_is_current(const struct rows_schema *schema,
                            const uint8_t *page);

struct rows_table *rows_schema_find(const struct rows_schema *schema,
                                    const char *name);

#endif
