/* Loops over the entries of a directory and the lines of a file. Needs only
 * libc. A loop closes its directory or file however it ends, also at a break or
 * a return. */
#ifndef BASE_LISTING_H
#define BASE_LISTING_H

#include <dirent.h>
#include <stdio.h>

struct dir_listing {
    const char *name;   /* The name of the current entry. */
    ino_t inode;        /* Its inode number. */
    unsigned char type; /* Its DT_ value, which may be DT_UNKNOWN. */
    int fd;             /* The directory, for functions such as unlinkat(). */
    DIR *dir;
    int *error;
};

/* Visits each entry except "." and "..". If the directory cannot be opened or
 * read to its end, the loop sets *error to -errno, unless `error` is NULL. */
#define for_each_entry(e, path, error) \
    for_each_listed (e, listing_open(path, error))

/* The same for the descriptor `fd`, which it takes, and which may be -1. */
#define for_each_entry_of(e, fd, error) \
    for_each_listed (e, listing_open_fd(fd, error))

#define for_each_listed(e, opened)                           \
    for (struct dir_listing e                                \
         __attribute__((cleanup(listing_close))) = (opened); \
         listing_next(&(e));)

struct dir_listing listing_open(const char *path, int *error);
struct dir_listing listing_open_fd(int fd, int *error);
bool listing_next(struct dir_listing *l);
void listing_close(struct dir_listing *l);

/* Returns true if the current entry is a directory, and no symbolic link. */
bool listing_is_directory(const struct dir_listing *l);

struct file_lines {
    char *text; /* The current line, with its line feed. It may be changed. */
    size_t size;
    FILE *file;
};

/* Visits each line. A file that cannot be read has none, so use
 * base/state_file.h if a failure must be reported. */
#define for_each_line(l, path)                                          \
    for (struct file_lines l __attribute__((                            \
             cleanup(file_lines_close))) = {.file = fopen(path, "re")}; \
         (l).file != NULL && getline(&(l).text, &(l).size, (l).file) > 0;)

void file_lines_close(struct file_lines *l);

bool file_has_line_with(const char *path, const char *text);

#endif
