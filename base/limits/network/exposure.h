/*
 * Limits of the warnings about published ports that bypass the host's firewall.
 */
#pragma once

#define LIMIT_EXPOSED_TEXT 250      /* bytes after which a list of ports is cut short */
#define LIMIT_EXPOSED_PORTS 8       /* listed ports of one service or container */
#define LIMIT_LEGACY_POLL_MS 30000  /* between two checks whether iptables-legacy is in use */
#define LIMIT_CHECK_DAEMON_MS 10000 /* that `shoald --check` waits for a running daemon */
