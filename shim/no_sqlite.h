/* Lets the client library run in a process whose SQLite it cannot call. */
#ifndef SHIM_NO_SQLITE_H
#define SHIM_NO_SQLITE_H

/* Call this before any other function of the client library. */
void no_sqlite(void);

#endif
