#include "cli/dashboard.h"

#include <stdio.h>
#include <string.h>

#include "cli/exchange.h"
#include "cli/internal.h"

#define PATH "/access"

/* A name can have another address at which another user listens, so a key goes
 * with the address that was checked. With HTTPS, the browser checks the name.
 */
static void print_link(const struct exchange *x)
{
    bool has_key = x->key.text[0] != '\0';
    char *address = NULL;
    long port = 0;

    curl_easy_getinfo(x->curl, CURLINFO_PRIMARY_IP, &address);
    curl_easy_getinfo(x->curl, CURLINFO_PRIMARY_PORT, &port);
    if (!has_key || address == NULL || strncmp(x->url, "https:", 6) == 0) {
        printf("%.*s/", (int)(strlen(x->url) - strlen(PATH)), x->url);
    } else if (strchr(address, ':') != NULL) {
        printf("http://[%s]:%ld/", address, port);
    } else {
        printf("http://%s:%ld/", address, port);
    }
    printf("%s%s\n", has_key ? "#key=" : "", x->key.text);
}

/* The request never has AUTH_KEY, because a browser asks for that key. The
 * node then answers 401. */
int dashboard_command(const struct call *c)
{
    struct call anonymous = *c;
    struct exchange x;
    bool found;

    anonymous.key = NULL;
    anonymous.config = NULL;
    if (exchange_init(&x, &anonymous, PATH)) {
        curl_easy_setopt(x.curl, CURLOPT_TIMEOUT, (long)c->timeout_s);
        exchange_run(&x);
    }
    found = x.result == CURLE_OK && (x.status == 200 || x.status == 401);
    if (found) {
        print_link(&x);
    } else {
        exchange_explain(&x);
    }
    exchange_close(&x);
    return found ? 0 : 1;
}
