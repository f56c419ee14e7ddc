/*
 * Limits of the retries for listeners whose address is missing or blocked.
 */
#pragma once

#define LIMIT_LISTEN_RETRY_MS 1000 /* between attempts to open a listener of the daemon */
#define LIMIT_PROXY_FIREWALL_CHECKS                                                        \
	12                       /* checks of the proxy between two of the host's firewall \
				  */
#define LIMIT_BLOCKED_COMMANDS 4 /* commands in the advice about the proxy's blocked ports */
