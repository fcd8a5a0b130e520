/* An environment as a list of NAME=VALUE, and the two notations in which
 * systemd has that of a service. */
#ifndef HOSTING_SYSTEMD_VARIABLES_H
#define HOSTING_SYSTEMD_VARIABLES_H

#include "hosting/systemd/strings.h"

/* Returns the value, or NULL. */
const char *variables_get(const struct strings *all, const char *name);
void variables_set(struct strings *all, const char *name, const char *value);

/* `word` is NAME, or NAME=VALUE to remove only that value. */
void variables_unset(struct strings *all, const char *word);

/* Sets the variables that systemctl shows for Environment=. */
void variables_parse_words(struct strings *all, const char *source);

/* Sets those in a file of EnvironmentFile= (systemd.exec(5)). */
void variables_parse_file(struct strings *all, const char *source);

#endif
