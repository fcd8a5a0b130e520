/* What the client library records for `marmot doctor -run`.
 *
 * The command sets MARMOT_LOG to TRACE_PREFIX and the path of a file.
 * Each record is one write: a byte for the event, a byte for the method, the
 * database's path and a reason. Both strings end with a zero byte. The command
 * and the library are of the same release, so the format has no version.
 *
 * With TRACE_LIBC, the reason of each event but TRACE_FAILED is one byte, the
 * enum no_vfs_reason. With TRACE_VFS, it is the enum group_obstacle. */
#ifndef WIRE_TRACE_H
#define WIRE_TRACE_H

#define TRACE_PREFIX "marmot-trace:"

enum trace_event {
    TRACE_OPENED = 1, /* The program uses a managed database. */
    TRACE_UNMANAGED,  /* It uses a database that no node manages. */
    TRACE_COMMITTED,  /* A majority has a commit. */
    TRACE_FAILED,     /* A request to the node has failed; a retry may work. */
    TRACE_REFUSED,    /* The library does not support what the program does. */
    TRACE_WRITTEN,    /* The program tries to write or rename to any path. */
    TRACE_EVENTS
};

enum trace_method {
    TRACE_NO_METHOD = 1,
    TRACE_LIBC,       /* LD_PRELOAD sees the calls of a compiled-in SQLite. */
    TRACE_SUPERVISOR, /* marmot run sees its system calls. */
    TRACE_VFS,
    TRACE_VFS_GROUP, /* The connection can take part in group commit. */
    TRACE_METHODS
};

/* Why a connection with the VFS takes no part in group commit. */
enum group_obstacle {
    GROUP_UNKNOWN, /* It has not asked for the write lock of a WAL. */
    GROUP_JOINS,   /* Nothing is in the way. */
    GROUP_NOT_YET, /* It joins as soon as it has met another writer. */
    GROUP_TOO_OLD,
    GROUP_DRIVER,
    GROUP_SHARED_CACHE,
    GROUP_ATTACHED,
    GROUP_OTHER_VFS,
    GROUP_NO_VIEW,
    GROUP_NO_HOOKS,
    GROUP_OPEN_CURSOR,
    GROUP_JDBC,
    GROUP_NO_PROGRESS,
    GROUP_OWN_PROGRESS,
    GROUP_OBSTACLES
};

#endif
