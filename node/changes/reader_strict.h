/* The strict output of a raw reader: only c, u and d events, renumbered so that
 * the last one of a transaction still has row + 1 == rows. A transaction that
 * such events cannot describe, one with a gap or a rename, counts as a hole. */
#ifndef NODE_READER_STRICT_H
#define NODE_READER_STRICT_H

#include "node/changes/reader.h"

/* Continues at r->at in the mapped file. Returns 0, ERR_CORRUPT or
 * r->out.err. */
int reader_strict_some(struct lines_reader *r, const char *bytes,
                       uint64_t size);

/* Returns true if the first line at `text` is the gap for the rows from before
 * the first transaction. The gap of a node that has missed it has no reason. */
bool reader_is_initial_gap(const char *text, size_t len, uint64_t txid);

#endif
