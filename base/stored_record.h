/* The samples of the files that a connected application writes. */
#ifndef BASE_STORED_RECORD_H
#define BASE_STORED_RECORD_H

/* A SESSION_REPORT that begins with this is followed by a sample's path. */
#define STORED_REPORT "application-writes-file "
/* A unit that needs the role puts another slash before the path. */
#define STORED_ROLE_REPORT STORED_REPORT "/"

/* The node keeps the samples in this file of its Raft directory. Each slot has
 * a path as the program sees it, and is padded with zeros. The byte after the
 * path's terminator is 1 for a sample of a unit that needs the role. */
#define STORED_RECORD "/stored-files"
#define STORED_SLOTS 512u
#define STORED_SLOT_BYTES 768

#endif
