/* The two notations in which systemd has a service's environment. The functions
 * change `text`, and call `set` for each variable in order. */
#ifndef HOSTING_SYSTEMD_VARIABLES_H
#define HOSTING_SYSTEMD_VARIABLES_H

typedef void variables_set_cb(const char *name, const char *value);

/* Parses what systemctl shows for Environment=. */
void variables_parse_words(char *text, variables_set_cb *set);

/* Parses a file of EnvironmentFile= (systemd.exec(5)). */
void variables_parse_file(char *text, variables_set_cb *set);

#endif
