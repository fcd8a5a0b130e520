/* The file in -raft-path that shows that -archive-restore has finished. */
#ifndef NODE_ARCHIVE_COMPLETE_VOLUME_H
#define NODE_ARCHIVE_COMPLETE_VOLUME_H

struct archiver;

#define COMPLETE_VOLUME_FILE "restored"

/* Returns false also if the file cannot be read. */
bool complete_volume_is_recorded(const struct archiver *a);

#endif
