/* Files, programs and users of this host. A function that returns bool prints
 * the reason for false. In a dry run, those that change something only say so.
 * They follow no symbolic link that a user other than root can replace. The
 * output of the programs that they start is escaped (child_output.h).
 */
#ifndef HOSTING_SYSTEMD_SYSTEM_H
#define HOSTING_SYSTEMD_SYSTEM_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/* The arguments of a program, as an array that ends with NULL. */
#define WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

/* Root finds its programs only here. */
#define SYSTEM_PATH \
    "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

#define ACCOUNT_GROUPS_MAX 30

struct account {
    char name[64];
    uid_t uid;
    gid_t gid;
    /* A unit gives the user these groups besides those in /etc/group. */
    gid_t groups[ACCOUNT_GROUPS_MAX];
    unsigned group_count;
    bool lacks_capabilities; /* The modes of files bind even root. */
};

void system_begin_dry_run(void);
bool system_is_dry_run(void);

/* Prints "DONE OBJECT", or "Would VERB OBJECT" in a dry run, and counts that as
 * a change of this host. */
void system_report(const char *done, const char *verb, const char *object);
unsigned system_count_changes(void);

/* Prints an error, and returns false. */
bool system_fail(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Returns the message of the last system_fail() in this process, or "". */
const char *system_last_failure(void);

/* Returns the text, which the caller frees. */
char *system_format(const char *format, ...)
    __attribute__((format(printf, 1, 2), returns_nonnull));

/* Returns true if `text` needs no quoting in a unit or a configuration. */
bool system_is_plain(const char *text);

bool system_exists(const char *path);
bool system_is_same_file(const char *a, const char *b);

/* Returns the content, which the caller frees, or NULL with errno. The path "-"
 * is the standard input. This follows all links, so see user_path_read(). */
char *system_read_text(const char *path);

/* The same for a descriptor, which is taken and may be -1. */
char *system_read_descriptor(int fd);

/* Replaces the file atomically unless it has this content, and creates its
 * directory. Only root and `owner` can read a private file. */
bool system_write(const char *path, const char *text);
bool system_write_private(const char *path, const char *text,
                          const struct account *owner);

/* The same for a user's file, which keeps its owner, group and mode. */
bool system_rewrite(const char *path, const char *text);

/* This is for a temporary file, and does nothing in a dry run. */
bool system_write_quietly(const char *path, const char *text);

/* Removes a file or an empty directory, if it exists. */
bool system_remove(const char *path);

bool system_set_permissions(const char *path, const struct account *owner,
                            mode_t mode);

/* Creates the missing directories of `path`. The last one gets `owner` and
 * `mode`, and the others the owner of their parent. */
bool system_make_directory(const char *path, const struct account *owner,
                           mode_t mode);
bool system_make_directory_quietly(const char *path,
                                   const struct account *owner, mode_t mode);

/* `user` is a name or a number. Prints nothing. */
bool system_find_account(const char *user, struct account *out);

/* Adds a group, which is a name or a number, to user->groups. */
bool system_add_group(struct account *user, const char *group);

/* Drops all capabilities that are not in `mask`. A program that an ordinary
 * user starts inherits none. Prints nothing. */
bool system_keep_capabilities(uint32_t mask);

/* Gives this process the identity of `user`. */
bool system_become(const struct account *user);

/* Replaces this process with a program that has no input. */
_Noreturn void system_execute(const char *const argv[]);

/* Runs a program that changes the host, as `user` unless that is NULL. */
bool system_run(const struct account *user, const char *const argv[]);

/* Makes systemd read the unit files again, and forget the failures of `unit`,
 * which count towards its limit of starts. */
bool system_reload_units(const char *unit);

/* Runs a program that changes nothing, also in a dry run. Returns its output
 * without the last line break, or NULL if it fails. The caller frees it. */
char *system_ask(const struct account *user, const char *const argv[]);

/* The same, whatever the exit status is. */
char *system_output_of(const struct account *user, const char *const argv[]);

/* Works like system_ask() for what `work` prints in a child process. */
char *system_ask_function(bool (*work)(void *arg), void *arg);

/* Returns the result of `work`, which runs in a process of `user`. Root must
 * not touch files in a directory where that user can plant links. */
bool system_call_as(const struct account *user, bool (*work)(void *arg),
                    void *arg);

#endif
