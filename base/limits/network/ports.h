/*
 * Limits of the published ports of containers.
 */
#pragma once

#define LIMIT_CONTAINER_PORTS 32768u /* port bindings of one container, in each address family */
#define LIMIT_PORT_FILES_PERCENT \
	50 /* of the limit on open files, above which ports keep no socket */
