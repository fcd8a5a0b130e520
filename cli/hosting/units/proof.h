/* Proves that a service can commit or, on a read-only replica, read. The test
 * runs in a temporary copy of the unit, which has the service's user,
 * environment and restrictions, but neither its commands nor its relations to
 * other units. For a container, it runs in a one-off container. */
#ifndef CLI_HOSTING_UNITS_PROOF_H
#define CLI_HOSTING_UNITS_PROOF_H

struct service;

/* The copy runs: marmot connect -PROOF_FLAG VFS PATH */
#define PROOF_FLAG "test-commit"
#define PROOF_ARGUMENT "-test-commit"
/* This stands for the VFS in a test that only checks its access to PATH, or
 * with the PATH "-" only starts. */
#define PROOF_NO_COMMIT "none"
/* With this prefix before the VFS, the test only reads. */
#define PROOF_READ "read-"

/* Commits the unchanged user_version of the database through `vfs`. Returns an
 * exit status. */
int proof_commit(const char *vfs, const char *path);

/* The other functions print the reason for false. */

/* Starts the copy without a commit, so the service may be running. systemd then
 * sets up directories such as StateDirectory=, as it does at each start. A
 * failure is ignored unless the service has all of its directories already. */
bool proof_rehearse(const struct service *s, bool has_directories);

/* Fails if `path` exists, and none of the services may write it. They may be
 * running. A read-only replica needs no writer. */
bool proof_check_writers(const struct service *services, unsigned count,
                         const char *path);

/* Each service that may write a database at or below `path` commits to it, and
 * one of them must. On a read-only replica, they read it instead. Prints the
 * results. */
bool proof_run(const struct service *services, unsigned count,
               const char *path);

#endif
