/* The samples of the files that a connected application writes. */
#ifndef BASE_STORED_RECORD_H
#define BASE_STORED_RECORD_H

/* A SESSION_REPORT that begins with this is followed by a sample's path. */
#define STORED_REPORT "application-writes-file "

/* The node keeps the samples in this file of its Raft directory. Each slot has
 * a path as the program sees it, and is padded with zeros. */
#define STORED_RECORD "/stored-files"
#define STORED_SLOTS 512u
#define STORED_SLOT_BYTES 768

#endif
