/* A program's calls that remove or change a name, where they concern a
 * replicated database (PATHS.md). Needs only libc.
 *
 * The functions take the arguments of unlinkat(2) and renameat2(2). They return
 * 0 if they have carried the call out, -errno if it fails, or NAMES_PASS if the
 * caller has to make it. They can block for as long as the cluster needs. */
#ifndef SHIM_NAMES_NAMES_H
#define SHIM_NAMES_NAMES_H

#define NAMES_PASS 1

int names_unlink(int directory, const char *name, int flags);
int names_rename(int from_directory, const char *from, int to_directory,
                 const char *to, unsigned flags);

/* These return true only if the functions above would return NAMES_PASS for
 * every user. They take a few lookups, and return false if one fails. */
bool names_unlink_is_unrelated(const char *path, int flags);
bool names_rename_is_unrelated(const char *from, const char *to,
                               unsigned flags);

#endif
