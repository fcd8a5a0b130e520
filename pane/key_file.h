/* The key that a node without AUTH_KEY creates for its control pane.
 *
 * The key is 32 random bytes in hexadecimal. Its file is in the Raft directory,
 * has mode 600, and holds one HTTP header (FORMATS.md). `curl -H @FILE` can
 * therefore send the key without showing it in the process list. */
#ifndef PANE_KEY_FILE_H
#define PANE_KEY_FILE_H

#include <limits.h>
#include <sys/types.h>

#define KEY_FILE_NAME "auth-key"
#define KEY_HEADER "X-Marmot-Key"
/* The size of a key or of its digest, with the final zero. */
#define KEY_BYTES 65

/* A node's key, and its file. */
struct key_file {
    char key[KEY_BYTES];
    char directory[PATH_MAX];
    char path[PATH_MAX + sizeof KEY_FILE_NAME];
    int error; /* It is 0 once the file has the key, and otherwise -errno. */
};

/* Takes the key from the file in `directory`. Creates another key if that file
 * is missing, is corrupt or belongs to another user. Fails with -errno only if
 * there are no random numbers, so that a full disk does not stop a node. */
int key_file_init(struct key_file *f, const char *directory);

/* Writes the file, unless f->error is 0 already. Returns the new f->error. */
int key_file_save(struct key_file *f);

/* Gives the node of `directory` the same key. Returns 0 or -errno. */
int key_file_copy(const struct key_file *f, const char *directory);

/* Returns 0, -errno, or ERR_CORRUPT for anything but a regular file with the
 * name and the content of a key file. It never waits for a writer. */
int key_file_read(const char *path, char key[KEY_BYTES], uid_t *owner);

/* Writes the SHA-256 of `key`, which identifies the key and may be public. */
void key_file_digest(const char *key, char out[KEY_BYTES]);

#endif
