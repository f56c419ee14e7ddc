/*
 * The loopback server of `shoal ui`, which relays a browser's requests to the daemon.
 *
 * A login code is valid once, and is exchanged for the session key. Only requests with that key get
 * the CLI's access to the API. The key is not a cookie, because cookies are shared by all ports.
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "base/limits/ids.h"
#include "cli/endpoint.h"

struct ui_server {
	const struct cli_endpoint *endpoint;
	unsigned port;
	char key[ID_HOST_LEN + 1];
	atomic_uint connections;

	pthread_mutex_t lock;       /* for the following */
	char code[ID_HOST_LEN + 1]; /* "" once it is used */
	int64_t code_until_ms;
	bool code_exposed;
};

/*
 * Replaces the login code, and returns its link. The caller frees that. Set `exposed` if the link
 * will be on a command line, where other users can read it. Only this user can then redeem it.
 */
char *ui_server_link(struct ui_server *s, int64_t now_ms, bool exposed);
/* Serves a connection on threads of its own, or closes it if there are too many. Takes `fd`. */
void ui_server_accept(struct ui_server *s, int fd);
