/* The stamp (wire/epoch.h) of a proposal that precedes epochs.
 *
 * A shard accepts this stamp until its epoch is first raised, and rejects it
 * from then on. Only releases up to 1.2.0 write it. It is not a field: the
 * entry has its version in a longer encoding of the same number. FORMATS.md,
 * "Epochs and stamps", has the bytes. */
#ifndef WIRE_PROVISIONAL_H
#define WIRE_PROVISIONAL_H

#define STAMP_PROVISIONAL 1u
/* A shard's epoch is 0, or at least this. */
#define EPOCH_FIRST 2u

/* The version of an entry with the provisional stamp, as a msgpack uint 8. */
#define PROVISIONAL_VERSION "\xcc\x01"
#define PROVISIONAL_VERSION_BYTES 2

#endif
