/* A condition is one kind of problem, and an occurrence is one case of it, such
 * as one database that lags. A set counts all occurrences of each condition,
 * and keeps the messages of the first CONDITION_MESSAGES_MAX.
 *
 * The conditions are numbered by severity, so the first one that holds gives
 * the verdict: unhealthy, degraded, or healthy if it is only a warning or a
 * notice. The reason for an unhealthy verdict is the condition's fixed cause.
 * For a degraded one, it is the first sentence of the first message, with the
 * number of further occurrences. /health fails with the first condition that
 * has a failing status in condition_table.c. */
#include "pane/conditions.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "base/invariant.h"
#include "base/out_of_memory.h"

void conditions_add(struct conditions *found, enum condition c,
                    const char *format, ...)
{
    struct occurrences *o = &found->of[c];
    char text[TEXT_MAX];
    va_list args;
    size_t size;

    o->count++;
    if (o->n_messages == CONDITION_MESSAGES_MAX) {
        return;
    }
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    size = strlen(escape_text(text, sizeof text)) + 1;
    o->messages[o->n_messages++] = memcpy(must_alloc(size), text, size);
}

void conditions_add_more(struct conditions *found, enum condition c,
                         unsigned more)
{
    ASSERT(more == 0 || conditions_has(found, c));
    found->of[c].count += more;
}

void conditions_close(struct conditions *found)
{
    for (enum condition c = 0; c < CONDITIONS; c++) {
        for (unsigned i = 0; i < found->of[c].n_messages; i++) {
            free(found->of[c].messages[i]);
        }
    }
}

bool conditions_has(const struct conditions *found, enum condition c)
{
    return found->of[c].n_messages > 0;
}

enum condition conditions_failing(const struct conditions *found)
{
    enum condition c = 0;

    while (c < CONDITIONS && (!conditions_has(found, c) ||
                              condition_info(c)->status < PANE_STARTING)) {
        c++;
    }
    return c;
}

/* A period can also belong to a shortened URL or a file name. */
static const char *end_of_sentence(const char *text)
{
    const char *end = strstr(text, ". ");

    while (end != NULL && !isupper((unsigned char)end[2])) {
        end = strstr(end + 1, ". ");
    }
    return end != NULL ? end : text + strlen(text);
}

/* The number of other occurrences follows the first sentence. */
static void summarize(const struct occurrences *o, bool whole, char *out,
                      size_t size)
{
    const char *text = o->messages[0], *rest = end_of_sentence(text);
    char more[32] = "";

    if (o->count > 1) {
        snprintf(more, sizeof more, " (and %u more)", o->count - 1);
    }
    snprintf(out, size, "%.*s%s%s", (int)(rest - text), text, more,
             whole ? rest : "");
}

enum grade conditions_verdict(const struct conditions *found, char *text,
                              size_t size)
{
    enum condition c = 0;
    bool degraded;

    while (c < CONDITIONS && !conditions_has(found, c)) {
        c++;
    }
    if (c == CONDITIONS || condition_info(c)->severity > SEVERITY_DEGRADED) {
        return GRADE_HEALTHY;
    }
    degraded = condition_info(c)->severity == SEVERITY_DEGRADED;
    if (text != NULL && degraded) {
        summarize(&found->of[c], false, text, size);
    } else if (text != NULL) {
        snprintf(text, size, "%s", condition_info(c)->cause);
    }
    return degraded ? GRADE_DEGRADED : GRADE_UNHEALTHY;
}

static void append_remedy(enum condition c, char *out, size_t size)
{
    size_t used = strlen(out);

    if (!condition_info(c)->own_advice) {
        snprintf(out + used, size - used, ". %s", condition_info(c)->remedy);
    }
}

void conditions_reason(const struct conditions *found, enum condition c,
                       char *out, size_t size)
{
    summarize(&found->of[c], true, out, size);
}

void conditions_line(const struct conditions *found, enum condition c,
                     char *out, size_t size)
{
    conditions_reason(found, c, out, size);
    append_remedy(c, out, size);
}

void conditions_message(const struct conditions *found, enum condition c,
                        unsigned index, char *out, size_t size)
{
    snprintf(out, size, "%s", found->of[c].messages[index]);
    append_remedy(c, out, size);
}
