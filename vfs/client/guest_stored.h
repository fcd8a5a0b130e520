/* Samples the files that a connected application writes, so that Marmot can
 * name the directories that other hosts do not get. The samples go to the node
 * (node/hosting/stored_files.h). */
#ifndef VFS_CLIENT_GUEST_STORED_H
#define VFS_CLIENT_GUEST_STORED_H

/* Call this before the program opens `name` for writing, or renames a file to
 * it. The arguments are those of openat(), and `name` may be NULL. It is
 * thread-safe, allocates nothing, waits for nothing, and preserves errno. */
void guest_stored_note(int directory, const char *name);

#endif
