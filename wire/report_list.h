/* A set of records of one size, each of which begins with a database's uuid,
 * and the message that carries changes of such a set (FORMATS.md,
 * MESSAGE_REPORT_CHANGES). These functions do no I/O.
 *
 * The digest is the XOR of the hashes of all records. A receiver compares it
 * with its own to find out whether it has missed a message. */
#ifndef WIRE_REPORT_LIST_H
#define WIRE_REPORT_LIST_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "wire/ids.h"

#define REPORT_BYTES_MAX 48u

struct report {
    union {
        struct uuid db;
        uint8_t bytes[REPORT_BYTES_MAX]; /* Unused bytes are 0. */
    };
    uint64_t note; /* The owner of the list may use it. It is never sent. */
};

/* A zeroed list is empty. */
struct report_list {
    struct report *reports; /* These are sorted by uuid. */
    unsigned count, capacity;
    uint64_t digest;
};

void report_list_close(struct report_list *l);

/* Returns NULL if there is no such record. Any change of the list invalidates
 * the result. */
struct report *report_list_find(const struct report_list *l,
                                const struct uuid *db);
/* Both return true if the list has changed. A record may be only a uuid. */
bool report_list_put(struct report_list *l, const void *record, size_t size);
bool report_list_remove(struct report_list *l, const struct uuid *db);

/* Appends all records, one after the other. Returns 0 or out->err. */
int report_list_encode(const struct report_list *l, size_t size,
                       struct buf *out);

/* The pointers are borrowed from the message. */
struct report_changes {
    uint8_t kind; /* This is the kind of message that has the whole list. */
    size_t size;  /* of one record */
    uint64_t digest;
    const uint8_t *records, *removed;
    unsigned n_records, n_removed;
};

/* Appends the present state of the databases in `changed`, which may be empty.
 * Returns 0 or out->err. */
int report_changes_encode(const struct report_list *l, uint8_t kind,
                          size_t size, const struct report_list *changed,
                          struct buf *out);
/* Returns 0 or ERR_CORRUPT. The caller checks the content of the records. */
int report_changes_decode(const void *bytes, size_t len,
                          struct report_changes *out);

#endif
