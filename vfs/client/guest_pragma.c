#include "vfs/client/guest_pragma.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/limits.h"
#include "vfs/shared/db_header.h"

#define WAIT_DEFAULT_MS 5000u

static int result(char **argument, const char *text)
{
    argument[0] = sqlite3_mprintf("%s", text);
    return argument[0] == NULL ? SQLITE_NOMEM : SQLITE_OK;
}

static int failed(char **argument, const char *text)
{
    argument[0] = sqlite3_mprintf("%s", text);
    return SQLITE_ERROR;
}

static int status(struct guest_db *db, char **argument)
{
    char text[TEXT_MAX + 1];
    bool ok;
    int err = guest_db_ask(db, SESSION_STATUS, NULL, text, &ok);
    const char *answer = err == 0 ? text : db->client.text;

    if (db->refusal[0] == '\0') {
        return result(argument, answer);
    }
    argument[0] =
        sqlite3_mprintf("%s\nlast refused here: %s", answer, db->refusal);
    return argument[0] == NULL ? SQLITE_NOMEM : SQLITE_OK;
}

static int position(struct guest_db *db, char **argument)
{
    char text[TEXT_MAX + 1];
    bool ok;

    if (guest_db_ask(db, SESSION_POSITION, NULL, text, &ok) != 0) {
        return failed(argument, db->client.text);
    }
    return result(argument, text);
}

/* A decimal number and the character after it. */
static bool parse_number(const char **text, uint64_t *value)
{
    char *end;

    while (isspace((unsigned char)**text)) {
        (*text)++;
    }
    if (!isdigit((unsigned char)**text)) {
        return false;
    }
    errno = 0;
    *value = strtoull(*text, &end, 10);
    while (isspace((unsigned char)*end)) {
        end++;
    }
    *text = end;
    return errno == 0;
}

static bool is_error_option(const char *text)
{
    return *text == ',' &&
           sqlite3_stricmp(text + 1 + strspn(text + 1, " "), "error") == 0;
}

/* Parses "TXID[,MS][,error]", where TXID may be "now". The hash that
 * marmot_position puts after the txid is ignored. */
static bool parse_wait(const char *text, struct session_wait *wait, bool *fails)
{
    uint64_t timeout_ms = WAIT_DEFAULT_MS;

    if (text == NULL) {
        return false;
    }
    if (sqlite3_strnicmp(text, "now", 3) == 0) {
        wait->txid = SESSION_WAIT_NOW;
        text += 3;
    } else if (!parse_number(&text, &wait->txid)) {
        return false;
    }
    if (*text == ':') {
        text += strcspn(text, ",");
    }
    if (*text == ',' && !is_error_option(text)) {
        text++;
        if (!parse_number(&text, &timeout_ms)) {
            return false;
        }
    }
    wait->timeout_ms =
        timeout_ms > UINT32_MAX ? UINT32_MAX : (uint32_t)timeout_ms;
    *fails = is_error_option(text);
    return *fails || *text == '\0';
}

static int wait(struct guest_db *db, char **argument)
{
    char text[TEXT_MAX + 1];
    struct session_wait w;
    bool ok, fails;

    if (!parse_wait(argument[2], &w, &fails)) {
        return failed(argument,
                      "marmot_wait takes 'txid', 'txid,ms', 'now' or 'now,ms'. "
                      "Append ',error' to fail on a timeout");
    }
    if (db->read_locks != 0) {
        return failed(
            argument,
            "marmot_wait cannot be used in a transaction that has read, "
            "because its snapshot would not change. End the transaction first");
    }
    if (guest_db_ask(db, SESSION_WAIT, &w, text, &ok) != 0) {
        return failed(argument, db->client.text);
    }
    if (!ok && fails) {
        return failed(argument,
                      "marmot_wait timed out: the node cannot confirm that the "
                      "local file has these commits. Check marmot status");
    }
    return result(argument, ok ? "ok" : "timeout");
}

/* Returns true if SQLite itself would report WAL mode. A connection that has
 * read the file while it was empty learns of it only at its next read. */
static bool is_in_wal_mode(const struct guest_db *db)
{
    uint8_t header[DB_HEADER_BYTES];

    return db->wal != NULL ||
           (!db->has_read &&
            db->main->pMethods->xRead(db->main, header, sizeof header, 0) ==
                SQLITE_OK &&
            db_header_is_plain(header) && db_header_is_wal(header));
}

/* SQLite runs a pragma that changes nothing here. It then also applies to
 * attached databases, and its column gets the usual name: SQLite names that of
 * a VFS's answer after the value. */
static int keep_mode(char **argument, const char *mode, bool has_it)
{
    return has_it && (argument[2] == NULL ||
                      sqlite3_stricmp(argument[2], mode) == 0)
               ? SQLITE_NOTFOUND
               : result(argument, mode);
}

/* Reads the value of a boolean pragma. */
static bool is_true(const char *value)
{
    return strtol(value, NULL, 10) > 0 || sqlite3_stricmp(value, "on") == 0 ||
           sqlite3_stricmp(value, "yes") == 0 ||
           sqlite3_stricmp(value, "true") == 0;
}

int guest_pragma(struct guest_db *db, char **argument)
{
    const char *name = argument[1];

    if (sqlite3_stricmp(name, "journal_mode") == 0) {
        return keep_mode(argument, "wal", is_in_wal_mode(db));
    }
    if (sqlite3_stricmp(name, "locking_mode") == 0) {
        return keep_mode(argument, "normal", true);
    }
    if (sqlite3_stricmp(name, "wal_checkpoint") == 0) {
        db->checkpoint.due_us = 0; /* The next one is not the automatic one. */
    }
    if (sqlite3_stricmp(name, "query_only") == 0 && argument[2] != NULL) {
        db->reserve.query_only = is_true(argument[2]);
    }
    if (sqlite3_stricmp(name, "marmot_status") == 0) {
        return status(db, argument);
    }
    if (sqlite3_stricmp(name, "marmot_position") == 0) {
        return position(db, argument);
    }
    if (sqlite3_stricmp(name, "marmot_wait") == 0) {
        return wait(db, argument);
    }
    return SQLITE_NOTFOUND;
}
