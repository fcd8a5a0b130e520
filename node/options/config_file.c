#include "node/options/config_file.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/environment.h"
#include "base/err.h"
#include "base/flags.h"
#include "base/text.h"
#include "changes/sinks/url.h"

static int take_value(struct parse *p, const struct node_flag *flag,
                      const char *text)
{
    char *value;
    int rv;

    /* Its shell expands the command, with variables such as MARMOT_DB. */
    if (flag->take == options_take_publish &&
        strncmp(url_target(text), "exec:", strlen("exec:")) == 0) {
        return options_take(p, flag, text);
    }
    value = environment_expand(text, p->why, p->why_size);
    if (value == NULL) {
        return -1;
    }
    if (flag->list) {
        flags_trim_list(value);
    }
    rv = *value != '\0' ? options_take(p, flag, value)
                        : options_bad(p, "%s needs a value, but %s is empty",
                                      flag->text.name, text);
    free(value);
    return rv;
}

/* "db-path /srv/a.db", "-db-path=/srv/a.db" */
static int take_line(struct parse *p, char *line, uint64_t *seen)
{
    const char *fault = text_fault(line);
    char *value;
    const char *name = text_setting(line, &value);
    const struct node_flag *flag = node_flag_find(name);

    if (fault != NULL) {
        return options_bad(p, "holds %s: type the line again", fault);
    }
    if (flag == NULL || flag->one_time) {
        return options_bad(p, "%s: %s", name,
                           flag == NULL ? "unknown flag; see marmot -help"
                                        : "only on the command line");
    }
    if ((*seen & node_flag_bit(flag)) != 0 && !flag->repeatable) {
        return options_bad(p, "%s is given twice", name);
    }
    *seen |= node_flag_bit(flag);
    if (*value == '"' || *value == '\'') {
        return options_bad(
            p, "remove the quotes: a value extends to the end of its line");
    }
    if (*value == '\0' && *flag->text.value != '\0') {
        return options_bad(p, "%s needs a value", name);
    }
    return (p->given & node_flag_bit(flag)) != 0
               ? 0
               : take_value(p, flag, *value != '\0' ? value : "true");
}

/* Whatever is said of a line stands behind its place. */
static int take_lines(struct parse *p, struct text *text)
{
    char *why = p->why, *line;
    size_t size = p->why_size;
    uint64_t seen = 0;
    int n, rv = 0;

    while (rv == 0 && (line = text_next(text)) != NULL) {
        n = snprintf(why, size, "%s:%u: ", p->config, text->number);
        if (n > 0 && (size_t)n < size) {
            p->why = why + n;
            p->why_size = size - (size_t)n;
        }
        rv = take_line(p, line, &seen);
    }
    p->why = why;
    p->why_size = size;
    if (rv == 0) {
        *why = '\0';
    }
    return rv;
}

int config_file_read(struct parse *p)
{
    struct text text;
    char *bytes;
    int rv = text_read(&text, p->config, &bytes);

    if (rv == ERR_MISMATCH) {
        rv = options_bad(
            p, "%s:%u: the text is not UTF-8: save the file in that encoding",
            p->config, text.number);
    } else if (rv != 0) {
        rv = options_bad(p, "-config %s: %s", p->config, strerror(-rv));
    } else {
        rv = take_lines(p, &text);
    }
    free(bytes);
    return rv;
}
