/*
 * The host's subordinate IDs, as subuid(5) and subgid(5) assign them to users.
 *
 * `etc` is the directory of these files and of passwd. Shoal never writes them.
 */
#pragma once

#include "model/host/userns.h"

/*
 * The defaults lie above what useradd and LXD assign, and below 2^31, which some programs take for
 * a negative number.
 */
#define USERNS_REMAP_START 0x40000000u
#define USERNS_POOL_DEFAULT ((struct id_range){0x40010000u, 16000u << 16})

/* Appends the user and group IDs that belong to other users than "shoal". */
int subordinate_ids_taken(const char *etc, struct id_map *ret, struct err *e);
/* Resolves a value of userns-remap. The caller frees `ret` with its table, also after a failure. */
int subordinate_ids_remap(const char *etc, const char *setting, struct id_maps *ret, struct err *e);
