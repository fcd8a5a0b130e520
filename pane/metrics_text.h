/* Writes lines in Prometheus' text format, for the files of /metrics. */
#ifndef PANE_METRICS_TEXT_H
#define PANE_METRICS_TEXT_H

#include <stdarg.h>
#include <stdio.h>

#include "base/buf.h"
#include "pane/pane.h"

#define METRIC_LINE_MAX 2048

static inline void put(struct buf *out, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static inline void put(struct buf *out, const char *format, ...)
{
    char line[METRIC_LINE_MAX];
    va_list args;
    int n;

    va_start(args, format);
    n = vsnprintf(line, sizeof line, format, args);
    va_end(args);
    if (n > 0 && n < METRIC_LINE_MAX) {
        (void)buf_append(out, line, (size_t)n);
    }
}

static inline void head(struct buf *out, const char *name, const char *type,
                        const char *help)
{
    put(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

/* ---- families with a label: a column of a struct each -------------------- */

struct column {
    const char *name, *type, *help;
    size_t offset;
    enum { U64, U32, UNSIGNED, BOOL } kind;
};

static inline uint64_t value(const void *row, const struct column *c)
{
    const char *at = (const char *)row + c->offset;

    switch (c->kind) {
    case U32:
        return *(const uint32_t *)(const void *)at;
    case UNSIGNED:
        return *(const unsigned *)(const void *)at;
    case BOOL:
        return *(const bool *)(const void *)at;
    default:
        return *(const uint64_t *)(const void *)at;
    }
}

/* Writes the totals, and the series of at most o->database_metrics databases
 * and their receivers (metrics_databases.c). */
void metrics_put_databases(const struct pane_options *o, unsigned single_copies,
                           struct buf *out);

#endif
