/* Lets the supervisor of `marmot run` inspect another process. Ids are those of
 * the supervisor's own namespace. */
#ifndef SHIM_PROGRAM_H
#define SHIM_PROGRAM_H

#include <limits.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

/* Returns the process of thread `tid`, or 0 if the thread has exited. */
pid_t program_of(pid_t tid);

/* Returns true only if the thread certainly has no tracer. */
bool program_is_untraced(pid_t tid);
/* Returns a mask in which bit N - 1 is set if signal N has a handler. */
uint64_t program_caught_signals(pid_t tid);
/* Returns true only if the program was started without a dynamic loader. */
bool program_is_static(pid_t tid);

/* Opens /proc/TID/`entry`. Returns a descriptor, or -1 with errno. */
int program_open(pid_t tid, const char *entry, int flags);
/* Returns true if the kernel forbids us to inspect the thread. */
bool program_is_hidden(pid_t tid);

/* Copies from the thread's memory. Returns false if any part is unreadable. */
bool program_read(pid_t tid, uint64_t at, void *to, size_t len);
/* Reads a string of at most `size` - 1 characters. */
bool program_read_text(pid_t tid, uint64_t at, char *to, size_t size);

/* A file name that the thread uses relative to `folder` (AT_FDCWD), as an
 * absolute path under the thread's root directory. Returns false if the path is
 * too long or lies outside that root. */
bool program_name(pid_t tid, int folder, const char *name, char *to,
                  size_t size);

/* Finds the path behind its descriptor, under our root directory. */
bool program_path(pid_t tid, int fd, char path[PATH_MAX]);

struct file_id {
    dev_t dev;
    ino_t inode;
};

static inline struct file_id file_id_of(const struct stat *st)
{
    return (struct file_id){st->st_dev, st->st_ino};
}

static inline bool file_id_equal(struct file_id a, struct file_id b)
{
    return a.dev == b.dev && a.inode == b.inode;
}

/* Identifies the file behind its descriptor. errno is ENOENT if that is not
 * open. */
bool program_file(pid_t tid, int fd, struct file_id *file);
bool program_file_is_regular(pid_t tid, int fd);
/* Returns true only if the process certainly does not have that file open as
 * `fd` any more. */
bool program_has_closed(pid_t pid, int fd, struct file_id file);
/* Open the same file for reading and writing. Returns -1 unless the program's
 * own descriptor allows both. */
int program_reopen(pid_t tid, int fd);
/* Returns the descriptor's file offset, or -1 if it cannot be determined. */
int64_t program_place(pid_t tid, int fd);

#endif
