/* EXTENSION_FILES: what nodes tell each other about a program's file
 * calls (FORMATS.md). The catalog does not depend on these messages. */
#ifndef WIRE_FILE_MESSAGE_H
#define WIRE_FILE_MESSAGE_H

#include "base/buf.h"
#include "base/limits.h"
#include "wire/ids.h"

enum file_message_kind : uint8_t {
    FILE_MESSAGE_QUERY = 1, /* The receiver confirms if its disk shows this. */
    FILE_MESSAGE_CONFIRM,   /* It repeats the query's fields. */
    FILE_MESSAGE_RMDIR,     /* A program has removed the directory `path`. */
    /* A program wants to create `path`. `db` is a random request id. The two
     * answers repeat the fields. */
    FILE_MESSAGE_LOOKUP,
    FILE_MESSAGE_ABSENT,    /* The sender has no such file to import. */
    FILE_MESSAGE_IMPORTING, /* The sender is importing its file. */
    FILE_MESSAGE_LOCATE,   /* It asks where programs use the database `name`. */
    FILE_MESSAGE_LOCATION, /* The answer has an absolute `path`, or none. */
    /* It asks whether the receiver has a file at `path`. An empty path asks
     * whether the receiver is ready to replicate its subdirectories. The two
     * answers repeat the fields. */
    FILE_MESSAGE_SURVEY,
    FILE_MESSAGE_CLEAR,   /* The sender has no such file, or is ready. */
    FILE_MESSAGE_CONFLICT /* The sender has a file there. */
};

struct file_message {
    enum file_message_kind kind;
    struct uuid db;
    char name[DB_NAME_MAX + 1];
    char path[CATALOG_PATH_BYTES]; /* It is empty for a dropped database. */
};

/* Appends a whole extension message. Returns out->err. */
int file_message_encode(const struct file_message *m, struct buf *out);
/* Decodes its body. Returns 0 or ERR_*. */
int file_message_decode(const void *body, size_t len, struct file_message *m);

#endif
