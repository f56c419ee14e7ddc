/*
 * User namespaces of containers: their labels and ID maps.
 *
 * An ID map is a list of ranges of host IDs. The container's IDs count through them from 0.
 */
#pragma once

#include "base/table/table.h"

struct task_spec;

#define ID_NOBODY 65534 /* what the kernel shows for an ID that has no mapping */

struct id_range {
	uint32_t start, count;
};

struct id_map {
	struct id_range *v;
	size_t n;
};

struct id_maps {
	struct id_map uids, gids;
};
extern const struct table id_maps_table;

/* Parses "START:COUNT". Returns -EINVAL also if the range is empty or includes the host's root. */
int id_range_parse(const char *text, struct id_range *ret);
bool id_map_overlaps(const struct id_map *m, struct id_range range);
/* Returns the number of mapped IDs. */
int64_t id_map_size(const struct id_map *m);
/* Returns the host's ID for one of the container, or -1 if it has none. */
int64_t id_map_to_host(const struct id_map *m, int64_t id);
/* Returns the container's ID for one of the host, or ID_NOBODY. */
int64_t id_map_to_container(const struct id_map *m, int64_t id);
/* Replaces the owner of the file `name` with the host's IDs, unless `m` is NULL. Returns -EINVAL.
 */
int id_maps_shift(const struct id_maps *m, const char *name, int64_t *uid, int64_t *gid,
		  struct err *e);

/* Returns whether the labels of the task's container ask for a user namespace. */
bool task_wants_userns(const struct task_spec *spec);
/* Returns a static description of a setting that rules out a user namespace, or NULL. */
const char *task_userns_conflict(const struct task_spec *spec);

enum userns_fit {
	USERNS_FITS,
	USERNS_HINDERS, /* the tasks start, but may be unable to write to a mount */
	USERNS_FAILS,   /* no task can start */
};
/*
 * Returns how a task works in a user namespace of its own, as far as its specification shows.
 * Unless it fits, `why` gets the setting and its remedy. Unlike a conflict, neither result exempts
 * a task from its user namespace.
 */
enum userns_fit task_userns_fit(const struct task_spec *spec, struct err *why);
