/*
 * Limits of the memory that stopped containers use.
 */
#pragma once

#define LIMIT_STOPPED_EXPANDED 64   /* recently used stopped containers that are not compacted */
#define LIMIT_COMPACT_BASE_USES 256 /* compactions against one base, before a new one is chosen */
#define LIMIT_CONTAINER_VISITS                                             \
	500 /* containers that a list examines in one event-loop iteration \
	     */
