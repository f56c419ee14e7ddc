/*
 * What the handlers in tokens.c and certificates.c share.
 */
#pragma once

#include "api/cluster/swarm.h"

/* Returns the cluster time on the leader, and this host's time on a follower. */
int64_t tokens_now_ns(struct manager *m);
/* Returns the token that the request's path names. Otherwise responds, and returns NULL. */
const struct access_token *tokens_resolve(struct api_req *r, struct manager *m);

/* The handlers in certificates.c. */
void token_certificate_handler(struct api_req *r);
void access_ca_handler(struct api_req *r);
void access_ca_rotate_handler(struct api_req *r);
