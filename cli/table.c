#include "cli/table.h"

#include <locale.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <wchar.h>

#include "base/output.h"
#include "base/utf8.h"

static char *copy(const char *text, size_t len)
{
    char *out = malloc(len + 1);

    if (out == NULL) {
        abort(); /* a command of one screen */
    }
    memcpy(out, text, len);
    out[len] = '\0';
    return out;
}

/* The commands run in the C locale, which knows only the widths of ASCII. */
static size_t character_width(uint32_t c)
{
    static locale_t utf8;
    locale_t before;
    int width;

    utf8 = utf8 != NULL ? utf8 : newlocale(LC_CTYPE_MASK, "C.UTF-8", NULL);
    before = uselocale(utf8);
    width = wcwidth((wchar_t)c);
    uselocale(before);
    return width < 0 ? 1 : (size_t)width;
}

/* Returns the columns that a cell takes on a terminal. */
static size_t width_of(const char *cell)
{
    size_t width = 0;

    for (size_t at = 0, len = strlen(cell); at < len;) {
        uint32_t c = 0;
        size_t n = utf8_decode(cell + at, len - at, &c);

        width += n > 1 ? character_width(c) : 1;
        at += n > 1 ? n : 1;
    }
    return width;
}

static void add(struct table *t, const char *text, size_t len)
{
    if (t->n == t->cap) {
        char **cells;
        t->cap = t->cap == 0 ? 64 : 2 * t->cap;
        cells = realloc(t->cells, t->cap * sizeof *cells);
        if (cells == NULL) {
            abort();
        }
        t->cells = cells;
    }
    t->cells[t->n] = copy(text, len);
    len = width_of(t->cells[t->n]);
    if (len > t->widths[t->n % t->columns]) {
        t->widths[t->n % t->columns] = len;
    }
    t->n++;
}

void table_init(struct table *t, const char *head)
{
    *t = (struct table){.columns = 1};
    for (const char *c = head; *c != '\0'; c++) {
        t->columns += *c == ' ' && t->columns < TABLE_COLUMNS_MAX;
    }
    for (unsigned i = 0; i < t->columns; i++) {
        size_t len = strcspn(head, " ");
        add(t, head, len);
        head += len + (head[len] == ' ');
    }
}

void table_add(struct table *t, const char *cell)
{
    char *line = output_line(cell);

    add(t, line, strlen(line));
    free(line);
}

void table_free(struct table *t)
{
    for (size_t i = 0; i < t->n; i++) {
        free(t->cells[i]);
    }
    free(t->cells);
    *t = (struct table){.columns = 1};
}

void table_print(struct table *t, FILE *out)
{
    for (size_t i = 0; i < t->n; i++) {
        unsigned column = (unsigned)(i % t->columns);
        if (column + 1 == t->columns) {
            fprintf(out, "%s\n", t->cells[i]);
        } else {
            fprintf(out, "%s%*s  ", t->cells[i],
                    (int)(t->widths[column] - width_of(t->cells[i])), "");
        }
    }
    table_free(t);
}

static bool is_filled(const struct table *t, size_t column)
{
    for (size_t i = t->columns + column; i < t->n; i += t->columns) {
        if (t->cells[i][0] != '\0') {
            return true;
        }
    }
    return false;
}

void table_print_filled(struct table *t, FILE *out)
{
    size_t blanks = 0; /* They are printed only if a cell follows them. */

    for (size_t i = 0; t->n > t->columns && i < t->n; i++) {
        size_t column = i % t->columns, len = width_of(t->cells[i]);

        if (column == 0) {
            fputc('\n', out);
            blanks = 0;
        }
        if (!is_filled(t, column)) {
            continue;
        }
        if (len > 0) {
            fprintf(out, "%*s%s", (int)blanks, "", t->cells[i]);
            blanks = 0;
        }
        blanks += t->widths[column] - len + 2;
    }
    if (t->n > t->columns) {
        fputc('\n', out);
    }
    table_free(t);
}
