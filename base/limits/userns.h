/*
 * Limits of user namespaces.
 */
#pragma once

#define LIMIT_USERNS_IDS 65536u /* user IDs, and group IDs, of a container with its own range */
#define LIMIT_SUBORDINATE_FILE (4u << 20) /* bytes of /etc/subuid or /etc/subgid */
