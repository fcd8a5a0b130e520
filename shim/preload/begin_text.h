/* Rewrites deferred BEGIN statements in SQL text. Pure. */
#ifndef SHIM_PRELOAD_BEGIN_TEXT_H
#define SHIM_PRELOAD_BEGIN_TEXT_H

/* Returns a copy of `sql` in which every BEGIN and BEGIN DEFERRED statement is
 * BEGIN IMMEDIATE. The caller frees it. Returns NULL if `sql` has no such
 * statement, or if memory runs out. `sql` may hold several statements. */
char *begin_text_rewrite(const char *sql);

#endif
