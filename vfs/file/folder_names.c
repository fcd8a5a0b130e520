/* Escaped names end in "-marmot". No database file can have that suffix, so an
 * escaped name never collides with a plain one. */
#include "vfs/file/folder_names.h"

#include <limits.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>

#include "base/match.h"
#include "base/path.h"
#include "base/saved_file.h"
#include "base/sidecar.h"
#include "vfs/shared/slot_word.h"
#include "wire/ids.h"

#define ESCAPED SIDECAR_SOCKET
#define HASHED "__" /* escaping never produces two underscores in a row */
#define HASH_BYTES 16
#define PREFIX_CHARS 80
/* The longest suffix is ".before-marmot-YYYYMMDD-HHMMSS-NNN". */
#define BASE_NAME_MAX (NAME_MAX - 35)

static const char hex[] = "0123456789ABCDEF";

static bool is_valid(const char *file)
{
    for (const char *at = file; *at != '\0'; at++) {
        if ((unsigned char)*at < ' ' || *at == 127) {
            return false;
        }
    }
    return path_is_plain(file);
}

enum folder_file folder_names_classify(const char *file)
{
    const char *base = path_name(file);
    enum sidecar_kind kind = sidecar_classify(base, NULL);

    if (!is_valid(file)) {
        return FOLDER_FILE_INVALID;
    }
    if (kind == SIDECAR_KIND_SOCKET || kind == SIDECAR_KIND_NODE ||
        starts_with(base, OWN_PREFIX)) {
        return FOLDER_FILE_OWN;
    }
    if (kind == SIDECAR_KIND_SQLITE) {
        return FOLDER_FILE_SQLITE;
    }
    if (saved_file_matches(base)) {
        return FOLDER_FILE_SAVED;
    }
    return strlen(base) > BASE_NAME_MAX || strlen(file) >= FOLDER_FILE_BYTES
               ? FOLDER_FILE_TOO_LONG
               : FOLDER_FILE_DATABASE;
}

/* These names are not escaped. Stored catalogs depend on this set. */
static bool is_plain(const char *file)
{
    return file[0] != '.' && db_name_valid(file) &&
           strstr(file, SAVED_DROPPED_INFIX) == NULL &&
           !ends_with(file, SLOT_SUFFIX);
}

static bool is_literal(char c, bool first)
{
    return (c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z') ||
           (c >= 'a' && c <= 'z') || (!first && (c == '.' || c == '-'));
}

static char *put_hex(char *out, unsigned char byte)
{
    *out++ = hex[byte >> 4];
    *out++ = hex[byte & 15];
    return out;
}

/* Writes at most `max` characters. Returns false if `file` needs more. */
static bool escape(const char *file, char *name, size_t max)
{
    const char *at = file;
    char *out = name;

    for (; *at != '\0'; at++) {
        bool literal = is_literal(*at, at == file);
        if ((size_t)(out - name) + (literal ? 1 : 3) > max) {
            break;
        }
        if (literal) {
            *out++ = *at;
        } else {
            *out++ = '_';
            out = put_hex(out, (unsigned char)*at);
        }
    }
    *out = '\0';
    return *at == '\0';
}

bool folder_names_encode(const char *file, char name[DB_NAME_MAX + 1])
{
    unsigned char hash[SHA256_DIGEST_LENGTH];
    char *end;

    if (file == NULL || folder_names_classify(file) != FOLDER_FILE_DATABASE) {
        return false;
    }
    if (is_plain(file)) {
        memcpy(name, file, strlen(file) + 1);
        return true;
    }
    if (escape(file, name, DB_NAME_MAX - strlen(ESCAPED))) {
        end = name + strlen(name);
    } else {
        (void)escape(file, name, PREFIX_CHARS);
        end = stpcpy(name + strlen(name), HASHED);
        SHA256((const unsigned char *)file, strlen(file), hash);
        for (size_t i = 0; i < HASH_BYTES; i++) {
            end = put_hex(end, hash[i]);
        }
    }
    memcpy(end, ESCAPED, sizeof ESCAPED);
    return true;
}

bool folder_names_is_hashed(const char *name)
{
    return ends_with(name, ESCAPED) && strstr(name, HASHED) != NULL;
}

static void unescape(const char *name, char *file)
{
    const char *end = name + strlen(name) - strlen(ESCAPED);

    while (name < end) {
        const char *high = strchr(hex, name[1]), *low = strchr(hex, name[2]);
        if (*name == '_' && high != NULL && low != NULL) {
            *file++ = (char)((high - hex) << 4 | (low - hex));
            name += 3;
        } else {
            *file++ = *name++;
        }
    }
    *file = '\0';
}

/* Encoding the result again rejects every spelling but the canonical one. */
bool folder_names_decode(const char *name, char file[FOLDER_FILE_BYTES])
{
    char again[DB_NAME_MAX + 1];

    if (strlen(name) > DB_NAME_MAX) {
        return false;
    }
    if (ends_with(name, ESCAPED)) {
        unescape(name, file);
    } else {
        snprintf(file, FOLDER_FILE_BYTES, "%s", name);
    }
    return folder_names_encode(file, again) && strcmp(name, again) == 0;
}
