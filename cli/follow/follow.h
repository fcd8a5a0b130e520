/* The commands for followers. Each returns its exit status. */
#ifndef CLI_FOLLOW_FOLLOW_H
#define CLI_FOLLOW_FOLLOW_H

struct call;

/* `marmot follow`. */
int follower_command(const struct call *c);
/* `marmot follow-token`. */
int follower_token_command(const struct call *c);

#endif
