#include "cli/setup/drop_in.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/out_of_memory.h"
#include "cli/library.h"
#include "cli/program_environment.h"
#include "cli/setup/node_service.h"

#define BLANKS " \t\r"
/* These characters before a command change how systemd runs it. */
#define COMMAND_PREFIXES "-:+!@|"

static FILE *open_text(char **text, size_t *size)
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
    FILE *out = open_text(&lines, &size);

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

/* The service keeps the other libraries that it preloads. */
static void print_preload(FILE *out, const struct drop_in *d)
{
    char *values = drop_in_values(d->lines, "Environment");
    const char *own = "";

    for (const char *at = values; (at = strstr(at, "LD_PRELOAD=")) != NULL;) {
        own = at += strlen("LD_PRELOAD=");
    }
    fprintf(out, "Environment=LD_PRELOAD=%s", d->library);
    for (own += strspn(own, "\"'"); strchr("\"' \n", *own) == NULL;) {
        size_t len = strcspn(own, ":\"' \n");

        if (memmem(own, len, LIBRARY_PRELOAD, strlen(LIBRARY_PRELOAD)) ==
            NULL) {
            fprintf(out, ":%.*s", (int)len, own);
        }
        own += len + (own[len] == ':');
    }
    fputc('\n', out);
    free(values);
}

static void print_variables(FILE *out, const struct drop_in *d)
{
    for (const struct program_variable *v = program_environment;
         v->name != NULL; v++) {
        char assignment[64];

        snprintf(assignment, sizeof assignment, "%s=", v->name);
        if (strstr(d->lines, assignment) == NULL) {
            fprintf(out, "Environment=%s%s\n", assignment, v->value);
        }
    }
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

static bool wrap(FILE *out, const struct drop_in *d, const char *key,
                 const char *singleton)
{
    char *commands = drop_in_values(d->lines, key);
    bool possible = true;

    if (commands[0] != '\0') {
        fprintf(out, "%s=\n", key);
    }
    for (const char *at = commands; *at != '\0'; at = next_line(at)) {
        size_t prefixes = strspn(at, COMMAND_PREFIXES);

        possible = possible && strcspn(at, "@|") >= prefixes;
        fprintf(out, "%s=%.*s%s run ", key, (int)prefixes, at, d->program);
        if (singleton != NULL) {
            fprintf(out, "-singleton %s %s", singleton,
                    d->files != NULL ? d->files : "");
        }
        if (singleton != NULL && d->forward != NULL) {
            fprintf(out, "-forward %s ", d->forward);
        }
        fprintf(out, "-- %.*s\n", (int)strcspn(at + prefixes, "\n"),
                at + prefixes);
    }
    free(commands);
    return possible;
}

static bool print_run(FILE *out, const struct drop_in *d)
{
    /* The others are missing from @system-service in an old systemd. */
    allow(out, d, "SystemCallFilter",
          "seccomp clone3 close_range faccessat2 pidfd_open");
    if (d->singleton != NULL) {
        fputs("Restart=always\nRestartSec=2\nWatchdogSec=0\n", out);
    }
    fputs(
        "# If you change these commands in the unit, repeat marmot connect.\n",
        out);
    return wrap(out, d, "ExecStartPre", NULL) &&
           wrap(out, d, "ExecStart", d->singleton) &&
           wrap(out, d, "ExecStartPost", NULL);
}

char *drop_in_text(const struct drop_in *d)
{
    char *text;
    size_t size;
    FILE *out = open_text(&text, &size);
    bool possible;

    /* With Wants=, a restarting service would start the node while a command
     * moves its files. */
    fprintf(out,
            DROP_IN_MARK
            ", and marmot disconnect removes it.\n"
            "[Unit]\nAfter=%s\n",
            node_service_node()->unit);
    fputs(d->singleton != NULL ? "StartLimitIntervalSec=0\n" : "", out);
    fputs("\n[Service]\n", out);
    print_preload(out, d);
    print_variables(out, d);
    if (d->writable != NULL) {
        fprintf(out, "ReadWritePaths=%s\n", d->writable);
    }
    if (d->group != NULL) {
        fprintf(out, "SupplementaryGroups=%s\n", d->group);
    }
    allow(out, d, "RestrictAddressFamilies", "AF_UNIX");
    possible = d->program == NULL || print_run(out, d);
    fclose(out);
    if (!possible) {
        free(text);
        return NULL;
    }
    return text;
}
