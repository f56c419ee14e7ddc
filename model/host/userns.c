/*
 * User namespaces of containers. See userns.h.
 */
#include "model/host/userns.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "base/mem.h"
#include "model/swarm/service.h"
#include "model/value/labels.h"

#define T struct id_range
static const struct field id_range_fields[] = {
	FIELD_U32(T, 0, start, "Start", 0),
	FIELD_U32(T, 0, count, "Count", 0),
};
#undef T
static TABLE_DEFINE(id_range, id_range_fields);

#define T struct id_maps
static const struct field id_maps_fields[] = {
	FIELD_LIST(T, 0, uids, "UIDs", FIELD_REQUIRED, id_range),
	FIELD_LIST(T, 0, gids, "GIDs", FIELD_REQUIRED, id_range),
};
#undef T
TABLE_DEFINE(id_maps, id_maps_fields);

int id_range_parse(const char *text, struct id_range *ret)
{
	char *end;
	unsigned long long count, start = strtoull(text, &end, 10);

	if (!isdigit((unsigned char)*text) || *end != ':' || !isdigit((unsigned char)end[1]))
		return -EINVAL;
	count = strtoull(end + 1, &end, 10);
	if (*end || !start || !count || start > UINT32_MAX || count > UINT32_MAX - start)
		return -EINVAL;
	*ret = (struct id_range){(uint32_t)start, (uint32_t)count};
	return 0;
}

bool id_map_overlaps(const struct id_map *m, struct id_range range)
{
	LIST_EACH (r, m)
		if (r->start < range.start + range.count && range.start < r->start + r->count)
			return true;
	return false;
}

int64_t id_map_size(const struct id_map *m)
{
	int64_t size = 0;

	LIST_EACH (r, m)
		size += r->count;
	return size;
}

int64_t id_map_to_host(const struct id_map *m, int64_t id)
{
	for (size_t i = 0; id >= 0 && i < m->n; i++) {
		if (id < m->v[i].count)
			return m->v[i].start + id;
		id -= m->v[i].count;
	}
	return -1;
}

int64_t id_map_to_container(const struct id_map *m, int64_t id)
{
	int64_t first = 0;

	LIST_EACH (r, m) {
		if (id >= r->start && id - r->start < r->count)
			return first + id - r->start;
		first += r->count;
	}
	return ID_NOBODY;
}

int id_maps_shift(const struct id_maps *m, const char *name, int64_t *uid, int64_t *gid,
		  struct err *e)
{
	if (!m)
		return 0;
	if (id_map_to_host(&m->uids, *uid) < 0 || id_map_to_host(&m->gids, *gid) < 0)
		return err_set(e, -EINVAL,
			       "the owner %lld:%lld of %.200s is outside the container's user "
			       "namespace; choose IDs up to %lld:%lld",
			       (long long)*uid, (long long)*gid, name,
			       (long long)id_map_size(&m->uids) - 1,
			       (long long)id_map_size(&m->gids) - 1);
	*uid = id_map_to_host(&m->uids, *uid);
	*gid = id_map_to_host(&m->gids, *gid);
	return 0;
}

bool task_wants_userns(const struct task_spec *spec)
{
	return spec->container &&
	       strcmp(str_or_empty(strmap_get(&spec->container->labels, USERNS_LABEL)), "auto") ==
		       0;
}

const char *task_userns_conflict(const struct task_spec *spec)
{
	if (spec->container && label_is(&spec->container->labels, USERNS_LABEL, "host"))
		return "the label " USERNS_LABEL "=host";
	if (spec->container && label_is(&spec->container->labels, PRIVILEGED_LABEL, "true"))
		return "privileged mode";
	LIST_EACH (network, &spec->networks)
		if (strcmp(str_or_empty(network->target), "host") == 0)
			return "the host's network";
	return NULL;
}
