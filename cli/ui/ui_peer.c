/*
 * The owner of a loopback connection, from /proc/net/tcp. See ui_peer.h.
 */
#include "cli/ui/ui_peer.h"

#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"

/* Returns the UID that owns the established socket from `local` to `remote`, or NULL. */
static char *socket_owner(const struct sockaddr_in *local, const struct sockaddr_in *remote)
{
	auto_free char *wanted =
		xasprintf(": %08X:%04X %08X:%04X 01 ", local->sin_addr.s_addr,
			  ntohs(local->sin_port), remote->sin_addr.s_addr, ntohs(remote->sin_port));
	FILE *table = fopen("/proc/net/tcp", "re");
	char line[256], uid[16], *owner = NULL;

	if (!table)
		return NULL;
	while (!owner && fgets(line, sizeof line, table)) {
		const char *found = strstr(line, wanted);

		/* The queues, the timer and the retransmissions precede the UID. */
		if (found && sscanf(found + strlen(wanted), "%*s %*s %*s %15s", uid) == 1)
			owner = xstrdup(uid);
	}
	(void)fclose(table);
	return owner;
}

bool ui_peer_is_user(int fd)
{
	struct sockaddr_in own = {0}, peer = {0};
	auto_free char *user = xasprintf("%u", getuid()), *owner = NULL;

	if (getsockname(fd, (struct sockaddr *)&own, &(socklen_t){sizeof own}) == 0 &&
	    getpeername(fd, (struct sockaddr *)&peer, &(socklen_t){sizeof peer}) == 0)
		owner = socket_owner(&peer, &own);
	return owner &&
	       (strcmp(owner, user) == 0 || strcmp(owner, str_or_empty(getenv("SUDO_UID"))) == 0);
}
