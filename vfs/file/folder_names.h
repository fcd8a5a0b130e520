/* Maps file names in the directory of -db-dir to database names, and back
 * (FORMATS.md, "Names of files in -db-dir"). Pure functions.
 *
 * A file name is relative to the directory and may contain slashes. */
#ifndef VFS_FILE_FOLDER_NAMES_H
#define VFS_FILE_FOLDER_NAMES_H

#include "base/limits.h"

/* A relative path, with its terminator. */
#define FOLDER_FILE_BYTES 1024

enum folder_file {
    FOLDER_FILE_DATABASE,
    FOLDER_FILE_OWN,      /* the node's sockets, claim and partial copies */
    FOLDER_FILE_SQLITE,   /* ends in -wal, -shm or -journal */
    FOLDER_FILE_SAVED,    /* a replaced or dropped database */
    FOLDER_FILE_TOO_LONG, /* leaves no space for the suffixes */
    FOLDER_FILE_INVALID   /* has a control character, or leaves the directory */
};

enum folder_file folder_names_classify(const char *file);

/* Returns false, and leaves `name`, unless `file` is a FOLDER_FILE_DATABASE.
 * `file` may be NULL. */
bool folder_names_encode(const char *file, char name[DB_NAME_MAX + 1]);

/* Returns false if no file has this name, or if the name is hashed. */
bool folder_names_decode(const char *name, char file[FOLDER_FILE_BYTES]);

/* Returns true if `name` has the form that stands for a long file name. */
bool folder_names_is_hashed(const char *name);

#endif
