/* Writes the *drop-in* of a service: a file whose settings systemd applies
 * after those of the unit's own files. Those files are first reduced to
 * *lines*, the KEY=VALUE assignments of their [Service] sections.
 *
 * The drop-in puts Marmot's library first in LD_PRELOAD, and extends the unit's
 * restrictions of address families and system calls only if it has any. If the
 * service needs `marmot run`, the drop-in *wraps* its commands: it clears
 * ExecStartPre=, ExecStart= and ExecStartPost=, and repeats each command behind
 * that program. A command with the prefix "@" or "|" cannot be wrapped.
 *
 * The drop-in thus copies parts of the unit. It records their checksum, the
 * *basis*, so that a later edit of the unit shows that the drop-in is
 * outdated. */
#include "hosting/systemd/drop_in.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/drivers.h"
#include "base/out_of_memory.h"
#include "hosting/contract/library_name.h"
#include "hosting/systemd/system.h"

#define BLANKS " \t\r"
#define BASIS_KEY "X-MarmotBasis="

FILE *drop_in_open(char **text, size_t *size)
{
    FILE *out = open_memstream(text, size);

    if (out == NULL) {
        out_of_memory(BUFSIZ);
    }
    return out;
}

static const char *next_line(const char *line)
{
    line += strcspn(line, "\n");
    return *line == '\n' ? line + 1 : line;
}

static int trimmed_length(const char *text, size_t len)
{
    while (len > 0 && strchr(BLANKS, text[len - 1]) != NULL) {
        len--;
    }
    return (int)len;
}

char *drop_in_collect(const char *before, const char *text)
{
    bool in_service = false, continues = false;
    char *lines;
    size_t size;
    FILE *out = drop_in_open(&lines, &size);

    fputs(before, out);
    for (; *text != '\0'; text = next_line(text)) {
        const char *at = text + strspn(text, BLANKS);
        size_t key = strcspn(at, "=\n");
        int len;

        if (*at == '#' || *at == ';') {
            continue;
        }
        if (!continues && *at == '[') {
            in_service = strncmp(at, "[Service]", 9) == 0;
        }
        if (!in_service || (!continues && at[key] != '=')) {
            continue;
        }
        if (!continues) {
            fprintf(out, "%.*s=", trimmed_length(at, key), at);
            at += key + 1 + strspn(at + key + 1, BLANKS);
        }
        len = trimmed_length(at, strcspn(at, "\n"));
        continues = len > 0 && at[len - 1] == '\\';
        fprintf(out, "%.*s%c", len - continues, at, continues ? ' ' : '\n');
    }
    fputs(continues ? "\n" : "", out);
    fclose(out);
    return lines;
}

char *drop_in_values(const char *lines, const char *key)
{
    char *values = must_alloc(strlen(lines) + 1), *end = values;
    size_t key_len = strlen(key);

    for (; *lines != '\0'; lines = next_line(lines)) {
        if (strncmp(lines, key, key_len) == 0 && lines[key_len] == '=') {
            const char *value = lines + key_len + 1;

            end = *value == '\n'
                      ? values
                      : mempcpy(end, value, (size_t)(next_line(value) - value));
        }
    }
    *end = '\0';
    return values;
}

static bool is_quote(char c)
{
    return c == '"' || c == '\'';
}

/* The service keeps the other libraries that it preloads. Within quotes, spaces
 * separate them as colons do. */
static void print_preload(FILE *out, const struct drop_in *d)
{
    char *values = drop_in_values(d->lines, "Environment");
    const char *own = "";
    bool is_quoted = false;

    for (const char *at = values; (at = strstr(at, "LD_PRELOAD=")) != NULL;) {
        is_quoted = at > values && is_quote(at[-1]);
        own = at += strlen("LD_PRELOAD=");
        is_quoted = is_quoted || is_quote(*own);
    }
    fprintf(out, "Environment=LD_PRELOAD=%s", d->library);
    for (own += is_quote(*own);
         strchr(is_quoted ? "\"'\n" : " \n", *own) == NULL;) {
        size_t len = strcspn(own, is_quoted ? ": \"'\n" : ": \n");

        if (len > 0 && memmem(own, len, LIBRARY_PRELOAD,
                              strlen(LIBRARY_PRELOAD)) == NULL) {
            fprintf(out, ":%.*s", (int)len, own);
        }
        own += len + (own[len] == ':' || (is_quoted && own[len] == ' '));
    }
    fputc('\n', out);
    free(values);
}

/* An assignment without a restriction would begin one. */
static void allow(FILE *out, const struct drop_in *d, const char *key,
                  const char *what)
{
    char *values = drop_in_values(d->lines, key);

    if (values[0] != '\0') {
        fprintf(out, "%s=%s\n", key, what);
    }
    free(values);
}

static bool wrap(FILE *out, const struct drop_in *d, const char *key)
{
    char *commands = drop_in_values(d->lines, key);
    bool possible = true;

    if (commands[0] != '\0') {
        fprintf(out, "%s=\n", key);
    }
    for (const char *at = commands; *at != '\0'; at = next_line(at)) {
        size_t prefixes = strspn(at, DROP_IN_COMMAND_PREFIXES);

        possible = possible && strcspn(at, "@|") >= prefixes;
        fprintf(out, "%s=%.*s%s run -- %.*s\n", key, (int)prefixes, at,
                d->program, (int)strcspn(at + prefixes, "\n"), at + prefixes);
    }
    free(commands);
    return possible;
}

/* The journal would otherwise name the wrapper. */
static void print_identifier(FILE *out, const struct drop_in *d)
{
    char *own = drop_in_values(d->lines, "SyslogIdentifier");

    if (own[0] == '\0' && d->identifier != NULL) {
        fprintf(out, "SyslogIdentifier=%s\n", d->identifier);
    }
    free(own);
}

static bool print_run(FILE *out, const struct drop_in *d)
{
    print_identifier(out, d);
    /* The others are missing from @system-service in an old systemd. */
    allow(out, d, "SystemCallFilter",
          "seccomp clone3 close_range faccessat2 pidfd_open");
    if (d->needs_tracing) {
        allow(out, d, "SystemCallFilter", "ptrace");
    }
    if (d->capabilities != NULL) {
        fprintf(out, "AmbientCapabilities=%s\n", d->capabilities);
    }
    return wrap(out, d, "ExecStartPre") && wrap(out, d, "ExecStart") &&
           wrap(out, d, "ExecStartPost");
}

/* ---- edits of the unit --------------------------------------------------- */

static uint32_t mix(uint32_t sum, const char *text, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        sum = sum * 31 + (unsigned char)text[i];
    }
    return sum * 31 + 1;
}

static uint32_t mix_values(uint32_t sum, const char *lines, const char *key)
{
    char *values = drop_in_values(lines, key);

    sum = mix(sum, values, strlen(values));
    free(values);
    return sum;
}

static uint32_t mix_variables(uint32_t sum, const char *lines)
{
    static const char *const names[] = {"LD_PRELOAD=", "MARMOT_"};
    char *values = drop_in_values(lines, "Environment");

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        for (const char *at = values; (at = strstr(at, names[i])) != NULL;
             at++) {
            sum = mix(sum, at, strcspn(at, " \n"));
        }
    }
    free(values);
    return sum;
}

static uint32_t mix_presence(uint32_t sum, const char *lines, const char *key)
{
    char *values = drop_in_values(lines, key);

    sum = sum * 31 + (values[0] != '\0');
    free(values);
    return sum;
}

/* Returns a checksum of the settings that the drop-in replaces or builds on.
 * Drop-ins record it, so a new version must compute the same value. */
static uint32_t basis_of(const char *lines, bool is_wrapped)
{
    uint32_t sum = mix_values(mix_variables(0, lines), lines, "User");

    sum = mix_presence(sum, lines, "RestrictAddressFamilies");
    if (is_wrapped) {
        sum = mix_presence(sum, lines, "SystemCallFilter");
        sum = mix_presence(sum, lines, "SyslogIdentifier");
        sum = mix_values(sum, lines, "ExecStartPre");
        sum = mix_values(sum, lines, "ExecStart");
        sum = mix_values(sum, lines, "ExecStartPost");
    }
    return sum;
}

bool drop_in_is_wrapping(const char *text)
{
    return strstr(text, "\nExecStart=\n") != NULL;
}

bool drop_in_is_outdated(const char *text, const char *lines)
{
    const char *basis = strstr(text, "\n" BASIS_KEY);

    return basis != NULL && strtoul(basis + strlen("\n" BASIS_KEY), NULL, 16) !=
                                basis_of(lines, drop_in_is_wrapping(text));
}

_Static_assert(DRIVER_RESTART_STATUS == 75, "the line names this status");

/* Older versions of systemd refuse the setting for a job. */
const char *drop_in_restart_line(const char *lines)
{
    char *type = drop_in_values(lines, "Type");
    bool is_job = strstr(type, "oneshot") != NULL;

    free(type);
    return is_job ? "" : "RestartForceExitStatus=75\n";
}

char *drop_in_text(const struct drop_in *d)
{
    char *text;
    size_t size;
    FILE *out = drop_in_open(&text, &size);
    bool possible;

    fprintf(out, "[Service]\n" BASIS_KEY "%08" PRIx32 "\n",
            basis_of(d->lines, d->program != NULL));
    print_preload(out, d);
    if (d->paths != NULL) {
        fprintf(out, "Environment=%s\n", d->paths);
    }
    if (d->group != NULL) {
        fprintf(out, "SupplementaryGroups=%s\n", d->group);
    }
    allow(out, d, "RestrictAddressFamilies", "AF_UNIX");
    fputs(drop_in_restart_line(d->lines), out);
    possible = d->program == NULL || print_run(out, d);
    fclose(out);
    if (!possible) {
        free(text);
        return NULL;
    }
    return text;
}

char *drop_in_quote(const char *word, bool in_command)
{
    char *text = must_alloc(4 * strlen(word) + 3), *end = text;

    *end++ = '"';
    for (const char *at = word; *at != '\0'; at++) {
        if ((unsigned char)*at < ' ') {
            end += snprintf(end, sizeof "\\x00", "\\x%02x", (unsigned char)*at);
            continue;
        }
        if (*at == '%' || (*at == '$' && in_command)) {
            *end++ = *at;
        } else if (*at == '"' || *at == '\\') {
            *end++ = '\\';
        }
        *end++ = *at;
    }
    *end = '"';
    return text;
}

bool drop_in_is_verbatim(const char *path)
{
    return strpbrk(path, "%\\\n") == NULL;
}

bool drop_in_has_mark(const char *path)
{
    char *text = system_read_text(path);
    bool has_mark = text != NULL && strstr(text, DROP_IN_MARK) != NULL;

    free(text);
    return has_mark;
}
