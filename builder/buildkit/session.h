/*
 * Sessions: the connections on which the daemon calls a client.
 */
#pragma once

#include "builder/common/client.h"

struct session;

/* Starts a session on a connected socket. The arguments are those of buildkit_serve_session(). */
int session_open(const char *id, const char *shared_key, int fd, const struct buf *early,
		 struct session **ret, struct err *e);
/* Disconnects the session, and releases the reference from session_open(). */
void session_close(struct session *s);

/* Waits until the session `id` has connected, and returns a reference to it. */
int session_find(const char *id, struct cancel *cancel, struct session **ret, struct err *e);
void session_unref(struct session *s); /* accepts NULL */
/* Returns -ENOSYS if the client has loaded a source policy for the session `id`. */
int session_policy_check(const char *id, struct cancel *cancel, struct err *e);
/* Returns the session's services. NULL gives a client that offers none. */
const struct build_client *session_client(const struct session *s);
