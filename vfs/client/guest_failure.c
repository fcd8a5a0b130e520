#include "vfs/client/guest_failure.h"

#include "vfs/chain/guest_results.h"
#include "vfs/client/guest_attached.h"
#include "vfs/client/guest_driver.h"
#include "vfs/client/guest_file.h"
#include "vfs/shared/db_header.h"

/* Returns true if `file` is in memory or has a rollback journal. An encrypted
 * or unreadable header does not show that. */
static bool can_undo_commit(sqlite3_file *file)
{
    uint8_t header[DB_HEADER_BYTES];

    return file->pMethods == NULL ||
           (file->pMethods->xRead(file, header, sizeof header, 0) ==
                SQLITE_OK &&
            db_header_is_plain(header) && !db_header_is_wal(header));
}

/* Returns NULL for a temporary or in-memory database. sqlite3_file_control() is
 * not safe during a write: to lock one shared cache, it may unlock another. */
static sqlite3_file *file_of_schema(sqlite3 *connection, const char *schema)
{
    const char *path = sqlite3_db_filename(connection, schema);

    return path == NULL || path[0] == '\0'
               ? NULL
               : sqlite3_database_file_object(sqlite3_filename_journal(path));
}

/* SQLite commits a connection's databases in order. Returns true if it may have
 * committed an unreplicated database before `db`. */
static bool follows_local_commit(const struct guest_db *db)
{
    sqlite3 *connection;
    const char *name;

    if (db->client.user == NULL ||
        sqlite3_libversion_number() < DB_NAME_VERSION_MIN ||
        !sqlite3_get_autocommit(*db->client.user)) {
        return false;
    }
    connection = *db->client.user;
    for (int i = 0; (name = sqlite3_db_name(connection, i)) != NULL; i++) {
        sqlite3_file *file = file_of_schema(connection, name);
        const struct guest_db *other = guest_file_db(file);

        if (other == db) {
            break;
        }
        if (file != NULL && (other == NULL || !other->managed) &&
            sqlite3_txn_state(connection, name) == SQLITE_TXN_WRITE &&
            !can_undo_commit(file)) {
            return true;
        }
    }
    return false;
}

int guest_failure_of_write(struct guest_db *db, int rc)
{
    bool is_partial;

    if (rc == SQLITE_OK) {
        return rc;
    }
    guest_driver_after_failed_write(db);
    is_partial = follows_local_commit(db);
    if (!is_partial && db->client.role != ATTACHED_FOLLOWS && !db->broken) {
        guest_results_note_error(db, rc);
    }
    /* SQLITE_ABORT_ROLLBACK tells the program to repeat the whole transaction.
     */
    return rc == SQLITE_ABORT_ROLLBACK && is_partial
               ? MARMOT_IOERR_PARTIAL
               : guest_attached_code(&db->client, rc);
}

int guest_failure_of_lock(struct guest_db *db, int rc)
{
    if (rc != SQLITE_OK && db->managed) {
        guest_results_note_error(db, rc);
    }
    return rc;
}
