/* The instances of libmarmot.so in a process.
 *
 * An instance keeps one SQLite's functions in a global variable, so it serves
 * only that SQLite. Each further SQLite gets a duplicate of the library. The
 * caller serializes these calls. No handle is ever closed. */
#ifndef VFS_CLIENT_GUEST_INSTANCE_H
#define VFS_CLIENT_GUEST_INSTANCE_H

/* This instance now serves the SQLite that contains `address`. Keeps that
 * SQLite loaded, because Node unloads a driver when its last worker ends. */
void guest_instance_bind(const void *address);

/* Returns a handle of the loaded library that contains `address`, or NULL. */
void *guest_instance_at(const void *address);

/* Loads a new instance from the file of this one, which must be bound. Returns
 * its handle, or NULL. */
void *guest_instance_duplicate(void);

#endif
