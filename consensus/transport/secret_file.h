/* The file of -secret-file: a secret a line. */
#ifndef CONSENSUS_TRANSPORT_SECRET_FILE_H
#define CONSENSUS_TRANSPORT_SECRET_FILE_H

#include <stddef.h>
#include <sys/stat.h>

#define SECRETS_MAX 8u
#define SECRET_NAME_CHARS 16u

/* A key and a name for it that tells nothing about it. */
struct key {
    unsigned char key[32];
    char name[SECRET_NAME_CHARS + 1];
};

/* Belongs to the contexts that were made with it. */
struct keys {
    struct key of[SECRETS_MAX];
    unsigned n;
};

/* Is it a file that nobody else can read? Root may give it to a group. Returns
 * 0, or < 0 with what to type in `why`. */
int secret_file_check(const struct stat *st, const char *path, char *why,
                      size_t size);

/* Returns 0, or < 0 with the line that is wrong in `why`. */
int secret_file_read(const char *path, struct keys *out, char *why,
                     size_t size);

#endif
