/* Writes large files to the disk in pieces.
 *
 * A sync of the Raft log queues behind everything that was sent to the same
 * disk before it. One sync of gigabytes would delay it for seconds, which ends
 * leaderships and leases. So a writer of bulk data either syncs after every
 * UNSYNCED_BYTES_MAX, or ends with file_sync_paced. The functions block. */
#ifndef BASE_PACED_SYNC_H
#define BASE_PACED_SYNC_H

#define UNSYNCED_BYTES_MAX (16u << 20)

/* Sends the dirty pages to the disk, one piece at a time, except for the last
 * piece. A sync must follow to make them durable. Returns 0, or -errno if a
 * write has failed, which that sync may not report again. */
int file_write_out(int fd);

/* Calls file_write_out and then fsync. Returns 0 or -errno. */
[[nodiscard]] int file_sync_paced(int fd);

#endif
