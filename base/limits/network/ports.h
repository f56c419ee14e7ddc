/*
 * Limits of the published ports of containers.
 */
#pragma once

#define LIMIT_CONTAINER_PORTS 32768u /* port bindings of one container, in each address family */
#define LIMIT_IMPLICIT_RELAYS 1024u  /* ports of one container that get an implicit IPv6 relay */
#define LIMIT_LOOPBACK_RELAYS 32     /* ports of one service that are relayed from ::1 */
#define LIMIT_PORT_FILES_PERCENT \
	50 /* of the limit on open files, above which ports keep no socket */
