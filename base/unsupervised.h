/* Opens files without the supervisor of `marmot run` (shim/filter.h). */
#ifndef BASE_UNSUPERVISED_H
#define BASE_UNSUPERVISED_H

/* The kernel ignores this flag of open(), and the filter lets the call pass.
 * The caller guards the file itself, through shim/syscall/libc.c or the VFS. */
#define OPEN_UNSUPERVISED 0x40000000

#endif
