/* Messages of the guest part: to sqlite3_log() and, if the environment has
 * MARMOT_LOG=PATH or MARMOT_LOG=stderr, there too. Without that variable,
 * `marmot run` prints the faults of its programs. Thread-safe. */
#ifndef VFS_GUEST_LOG_H
#define VFS_GUEST_LOG_H

#define GUEST_LOG_BYTES 1024
/* The library sends a message to the supervisor of `marmot run` as the name in
 * an unlinkat() with these flags, which no kernel accepts. */
#define GUEST_LOG_FLAGS 0x7fffffffu

/* The supervisor calls this once, to print its own messages directly. */
void guest_log_set_printer(void (*print)(const char *text));

/* Has `marmot run` print `text`, whatever MARMOT_LOG is. */
void guest_log_print(const char *text);

/* `code` is the SQLite code that goes with the message. A message with
 * SQLITE_OK reports no fault, and goes only to MARMOT_LOG. */
void guest_log(int code, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

#endif
