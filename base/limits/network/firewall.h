/*
 * Limits of the checks of the host's firewall.
 */
#pragma once

#define LIMIT_CLOSED_PORTS 8u       /* closed ports that the response to a deployment lists */
#define LIMIT_LEGACY_POLL_MS 30000  /* between two checks whether iptables-legacy is in use */
#define LIMIT_CHECK_DAEMON_MS 10000 /* that `shoald --check` waits for a running daemon */
