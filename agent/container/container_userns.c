/*
 * Choosing a container's user namespace and its host IDs. See container_userns.h.
 */
#include "agent/container/container_userns.h"

#include <string.h>

#include "agent/container/spec/container_runtime.h"
#include "agent/container/spec/subordinate_ids.h"
#include "agent/container/spec/userns_spec.h"
#include "agent/network/network.h"
#include "base/id.h"
#include "base/limits/userns.h"
#include "base/log.h"
#include "model/value/labels.h"

static struct id_range userns_pool(const struct engine *engine)
{
	struct id_range pool = engine_defaults(engine)->userns_pool;

	return pool.count ? pool : USERNS_POOL_DEFAULT;
}

/* ---- The host ---- */

static int userns_probe_mounted(int root, void *arg, struct err *e)
{
	return 0;
}

/* The overlay has no writable layer, so it creates no files and syncs no disk. */
static int userns_probe_run(const struct engine *engine, struct err *e)
{
	const struct id_maps *remap = engine_defaults(engine)->userns_remap;
	const char *root = engine->config.data_root;
	struct id_range pool = userns_pool(engine);
	const struct id_maps whole = {{&pool, 1}, {&pool, 1}};
	auto_free char *images = xasprintf("%s/layers", root);
	auto_free char *containers = xasprintf("%s/containers", root);
	struct mount_layers layers = {.lower = {(char *[]){images, containers}, 2}};
	CLEANUP(mount_idmap_done) struct mount_idmap idmap = MOUNT_IDMAP_INIT;

	if (userns_map_layers(remap ? remap : &whole, &layers, &idmap, e) < 0)
		return err_wrap(e, "user namespaces are not available; check the sysctl "
				   "user.max_user_namespaces and the daemon's ID ranges");
	if (mount_overlay_isolated(&layers, root, userns_probe_mounted, NULL, e) < 0)
		return err_wrap(e, "user namespaces need Linux 5.19 or later, and a data root that "
				   "supports ID-mapped mounts, as on ext4, XFS or Btrfs");
	return 0;
}

int container_userns_probe(struct engine *engine, struct err *err)
{
	if (engine->userns_probe && !engine->userns_probe->code)
		return 0;
	free(engine->userns_probe);
	engine->userns_probe = xmemdup(&ERR_INIT, sizeof(struct err));
	if (userns_probe_run(engine, engine->userns_probe) < 0)
		return err_set(err, -ENOSYS, "%s", err_text(engine->userns_probe));
	return 0;
}

bool engine_has_userns(struct engine *engine)
{
	struct err err = ERR_INIT;

	if (engine_defaults(engine)->default_runtime)
		return false;
	if (engine->userns_probe)
		return !engine->userns_probe->code;
	if (container_userns_probe(engine, &err) < 0)
		log_info("this node gets no tasks with " USERNS_LABEL "=auto: %s", err_text(&err));
	return !err.code;
}

/* ---- The pool, which is divided into slots of LIMIT_USERNS_IDS ---- */

static void slots_mark(struct id_range pool, const struct id_map *m, bool *used)
{
	LIST_EACH (r, m) {
		int64_t from = MAX_OF((int64_t)r->start - pool.start, 0);
		int64_t to = MIN_OF((int64_t)r->start + r->count - pool.start, (int64_t)pool.count);

		for (int64_t slot = from / LIMIT_USERNS_IDS; slot * LIMIT_USERNS_IDS < to; slot++)
			used[slot] = true;
	}
}

static void slots_mark_both(struct id_range pool, const struct id_maps *maps, bool *used)
{
	if (!maps)
		return;
	slots_mark(pool, &maps->uids, used);
	slots_mark(pool, &maps->gids, used);
}

/* Starts at a random slot, so that a range is rarely reused soon after its release. */
static int userns_allocate(const struct engine *engine, struct id_maps **ret, struct err *err)
{
	struct id_range pool = userns_pool(engine);
	uint32_t slots = pool.count / LIMIT_USERNS_IDS, first = (uint32_t)(random_u64() % slots);
	auto_free bool *used = xcalloc(slots + 1, sizeof *used);
	struct id_map taken = {0};
	struct container scratch;
	int rc = subordinate_ids_taken("/etc", &taken, err);

	slots_mark(pool, &taken, used);
	free(taken.v);
	if (rc < 0)
		return rc;
	slots_mark_both(pool, engine_defaults(engine)->userns_remap, used);
	for (const struct container_entry *at = engine->by_name; at; at = at->hh_name.next)
		slots_mark_both(pool, container_entry_peek(at, &scratch)->userns, used);
	for (uint32_t i = 0; i < slots; i++) {
		uint32_t slot = (first + i) % slots;
		struct id_range range = {pool.start + slot * LIMIT_USERNS_IDS, LIMIT_USERNS_IDS};

		if (used[slot])
			continue;
		*ret = table_dup(&id_maps_table, &(struct id_maps){{&range, 1}, {&range, 1}});
		return 0;
	}
	return err_set(err, -EBUSY,
		       "cannot create a user namespace: all %u ranges of userns-pool %u:%u belong "
		       "to containers or are in /etc/subuid or /etc/subgid; remove stopped "
		       "containers, or enlarge the pool",
		       slots, pool.start, pool.count);
}

/* ---- Containers ---- */

/* Returns "auto", "host", or "" for the daemon's default. */
static const char *userns_mode(const struct container *c)
{
	return str_is_set(c->host.userns_mode)
		       ? c->host.userns_mode
		       : str_or_empty(strmap_get(&c->config.labels, USERNS_LABEL));
}

static const char *userns_conflict(const struct host_config *h)
{
	if (h->privileged)
		return "privileged mode is incompatible with user namespaces";
	if (strcmp(str_or_empty(h->network_mode), "host") == 0)
		return "cannot share the host's network namespace when user namespaces are enabled";
	if (strcmp(str_or_empty(h->pid_mode), "host") == 0)
		return "cannot share the host PID namespace when user namespaces are enabled";
	if (strcmp(str_or_empty(h->ipc_mode), "host") == 0)
		return "cannot share the host IPC namespace when user namespaces are enabled";
	return NULL;
}

int container_userns_check(const struct container *c, struct err *err)
{
	const char *conflict = c->userns ? userns_conflict(&c->host) : NULL;

	if (!conflict)
		return 0;
	return err_set(err, -EINVAL,
		       "%s; use --userns=host or the container label " USERNS_LABEL "=host",
		       conflict);
}

/* Returns the first existing container with which `c` shares a namespace, or NULL. */
static const struct container *userns_donor(struct engine *engine, const struct container *c)
{
	const char *const refs[] = {
		network_container_owner(c), namespace_donor(&c->host, NAMESPACE_PID),
		namespace_donor(&c->host, NAMESPACE_IPC), namespace_donor(&c->host, NAMESPACE_UTS)};
	struct container *donor;

	for (size_t i = 0; i < ARRAY_LEN(refs); i++)
		if (str_is_set(refs[i]) &&
		    engine_container_find(engine, refs[i], &donor, NULL) == 0)
			return donor;
	return NULL;
}

static int userns_adopt(struct container *c, const struct container *donor, struct err *err)
{
	struct id_maps *old = c->userns;

	if (!donor->userns)
		return err_set(err, -EINVAL,
			       "cannot join the namespaces of container %s from a user namespace, "
			       "because it has none; use --userns=host",
			       donor->name);
	c->userns = table_dup(&id_maps_table, donor->userns);
	table_free(&id_maps_table, old);
	return 0;
}

int container_userns_assign(struct engine *engine, struct container *c, struct err *err)
{
	const struct id_maps *remap = engine_defaults(engine)->userns_remap;
	const char *mode = userns_mode(c), *label = strmap_get(&c->config.labels, USERNS_LABEL);
	const struct container *donor = userns_donor(engine, c);
	bool inherits = donor && donor->userns && !userns_conflict(&c->host) &&
			runtime_is_builtin(c->host.runtime);
	int rc = label_family_check(&c->config.labels, USERNS_LABEL, err);

	if (rc == 0 && label && strcmp(label, mode) != 0)
		return err_set(err, -EINVAL,
			       "conflicting options: --userns=%s and the label " USERNS_LABEL "=%s",
			       mode, label);
	if (rc < 0 || strcmp(mode, "host") == 0 || !(*mode || remap || inherits))
		return rc;
	if (container_userns_probe(engine, err) < 0)
		return -ENOSYS;
	if (donor)
		rc = userns_adopt(c, donor, err);
	else if (*mode)
		rc = userns_allocate(engine, &c->userns, err);
	else
		c->userns = table_dup(&id_maps_table, remap);
	return rc < 0 ? rc : container_userns_check(c, err);
}

void container_userns_warn(const struct container *c, struct strs *warnings)
{
	if (strcmp(userns_mode(c), "auto") != 0 ||
	    strmap_get(&c->config.labels, USERNS_BINDS_LABEL))
		return;
	LIST_EACH (m, &c->mounts)
		if (m->rw && strcmp(m->type, "bind") == 0)
			*LIST_ADD(warnings) =
				xasprintf("in its user namespace, the container owns no file of "
					  "the bind mount on %.255s; use a volume, or set the "
					  "label " USERNS_BINDS_LABEL "=true",
					  m->destination);
}

/* The maps are copied again, because a network's owner need not exist at the creation. */
int container_userns_join(struct container *c, const struct container *donor, struct donor_fds *fds,
			  struct err *err)
{
	int rc;

	if (!c->userns)
		return 0;
	rc = donor_user_open(donor, fds, err);
	return rc < 0 ? rc : userns_adopt(c, donor, err);
}
