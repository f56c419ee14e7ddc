/*
 * The shape of a response in one API version.
 *
 * A view's table has the members of all versions. A list of struct api_member says which versions
 * have those that were added, removed or made optional, following Docker's API version history.
 */
#pragma once

#include "base/table/table.h"

/* Versions are minor numbers: 52 is API 1.52. Zero means that the change never happened. */
struct api_member {
	const char
		*path; /* such as "Config.OnBuild"; it continues into the items of lists and maps */
	int added;     /* the first version that has the member */
	int removed;   /* the first version that no longer has it */
	int optional;  /* the first version that omits it if empty; older ones always have it */
};

/*
 * Like json_write(), in the shape of API 1.`minor`. `members` ends with a NULL path, and each path
 * must exist in `t`.
 */
int api_shape_write(const struct table *t, const void *obj, const struct api_member *members,
		    int minor, struct buf *ret);
