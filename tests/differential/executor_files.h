/* The executor's operations on files. */
#ifndef TESTS_DIFFERENTIAL_EXECUTOR_FILES_H
#define TESTS_DIFFERENTIAL_EXECUTOR_FILES_H

/* These need no connection, and their result is an errno:
 * copy FROM TO, remove PATH, and rename FROM TO replace|keep. */
int operate_on_files(const char *name, char **args);

#endif
