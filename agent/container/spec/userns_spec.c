/*
 * The user namespace in a container's OCI spec. See userns_spec.h.
 */
#include "agent/container/spec/userns_spec.h"

#include <string.h>

#include "model/value/labels.h"

static void id_map_export(const struct id_map *from, struct spec_id_maps *to)
{
	int64_t first = 0;

	LIST_EACH (r, from) {
		*LIST_ADD(to) = (struct spec_id_map){first, r->start, r->count};
		first += r->count;
	}
}

bool userns_maps_binds(const struct container *c)
{
	return c->userns && label_is(&c->config.labels, USERNS_BINDS_LABEL, "true");
}

bool userns_maps_mount(const struct container *c, const struct container_mount *m)
{
	const struct mount *requested = c->userns ? container_mount_request(c, m) : NULL;

	if (!c->userns)
		return false;
	/* A bind mount has an owner only if it stands for a volume, in a verification. */
	if (strcmp(m->type, "bind") == 0)
		return userns_maps_binds(c) || (requested && requested->owner);
	return strcmp(m->type, "volume") == 0; /* the layers of an image mount are mapped instead */
}

int userns_idmap_open(const struct id_maps *maps, struct mount_idmap *ret, struct err *e)
{
	struct spec_linux l = {0};
	int rc;

	id_map_export(&maps->uids, &l.uid_maps);
	id_map_export(&maps->gids, &l.gid_maps);
	rc = mount_idmap_open(ret, &l, e);
	free(l.uid_maps.v);
	free(l.gid_maps.v);
	return rc;
}

int userns_map_layers(const struct id_maps *maps, struct mount_layers *layers,
		      struct mount_idmap *storage, struct err *e)
{
	if (!maps)
		return 0;
	layers->idmap = storage;
	return userns_idmap_open(maps, storage, e);
}

/* Both ends of the range must be mapped, and the kernel compares the host's IDs. */
static char *ping_groups(const struct id_map *gids)
{
	int64_t count = gids->v[0].count;

	for (size_t i = 1; i < gids->n && gids->v[i].start > gids->v[i - 1].start; i++)
		count += gids->v[i].count;
	return xasprintf("0 %lld", (long long)MIN_OF(count - 1, INT32_MAX));
}

int userns_spec_apply(const struct container_spec_input *in, struct spec *s,
		      const struct shim_config *shim, struct err *e)
{
	const struct container *c = in->c;
	auto_free char *path = NULL;

	if (!c->userns)
		return 0;
	if (shim->runtime.container)
		return err_set(
			e, -EINVAL,
			"a container in a user namespace cannot use %s; run it with --userns=host",
			shim->runtime.command.n ? "an external runtime"
						: "devices that need hooks");
	if (in->donors && in->donors->user >= 0)
		path = xasprintf("/proc/%d/fd/%d", getpid(), in->donors->user);
	/* A build step may use a network that its namespace does not own, and cannot mount sysfs.
	 */
	if (!path && (in->netns || !spec_has_namespace(s, "network")))
		spec_add_mount(s, "/sys", "bind", "/sys", "bind,ro,nosuid,noexec,nodev");
	(void)spec_add_namespace(s, "user", path);
	id_map_export(&c->userns->uids, &s->linux_.uid_maps);
	id_map_export(&c->userns->gids, &s->linux_.gid_maps);
	LIST_EACH (p, &s->linux_.sysctl) {
		if (strcmp(p->key, "net.ipv4.ping_group_range") != 0 ||
		    strcmp(p->value, "0 2147483647") != 0)
			continue;
		free(p->value);
		p->value = ping_groups(&c->userns->gids);
	}
	return 0;
}
