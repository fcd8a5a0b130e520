#include "base/listing.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/file_io.h"

static struct dir_listing begin(DIR *dir, int *error)
{
    if (dir == NULL && error != NULL) {
        *error = -errno;
    }
    return (struct dir_listing){
        .fd = dir != NULL ? dirfd(dir) : -1, .dir = dir, .error = error};
}

struct dir_listing listing_open(const char *path, int *error)
{
    return begin(opendir(path), error);
}

struct dir_listing listing_open_fd(int fd, int *error)
{
    DIR *dir = fd >= 0 ? fdopendir(fd) : NULL;

    if (dir == NULL) {
        close_if_open(fd);
    }
    return begin(dir, error);
}

bool listing_next(struct dir_listing *l)
{
    const struct dirent *e;

    if (l->dir == NULL) {
        return false;
    }
    do {
        errno = 0;
        e = readdir(l->dir);
    } while (e != NULL &&
             (strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0));
    if (e != NULL) {
        l->name = e->d_name;
        l->inode = e->d_ino;
        l->type = e->d_type;
    } else if (errno != 0 && l->error != NULL) {
        *l->error = -errno;
    }
    return e != NULL;
}

void listing_close(struct dir_listing *l)
{
    if (l->dir != NULL) {
        closedir(l->dir);
    }
}

bool listing_is_directory(const struct dir_listing *l)
{
    struct stat st;

    return l->type == DT_DIR ||
           (l->type == DT_UNKNOWN &&
            fstatat(l->fd, l->name, &st, AT_SYMLINK_NOFOLLOW) == 0 &&
            S_ISDIR(st.st_mode));
}

void file_lines_close(struct file_lines *l)
{
    free(l->text);
    if (l->file != NULL) {
        fclose(l->file);
    }
}

bool file_has_line_with(const char *path, const char *text)
{
    for_each_line (l, path) {
        if (strstr(l.text, text) != NULL) {
            return true;
        }
    }
    return false;
}
