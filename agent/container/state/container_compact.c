/*
 * Compaction of stopped containers. See container_compact.h.
 */
#include "agent/container/state/container_compact.h"

#include <utlist.h>

#include "base/limits/stopped.h"

/* Returns whether it is stopped, holds no resources, and has no operation or client. */
static bool live_is_idle(const struct container_live *l)
{
	return l->c->phase == PHASE_STOPPED && l->entry->created && !l->dirty && !l->uses_volumes &&
	       !l->c->awaits_listener && l->freezer == FREEZER_IDLE && !l->ops && !l->waits &&
	       !l->attaches.first && !l->logs && !l->view && !l->execs && !l->sampler;
}

/* ---- The paths of a container's files, which would be half of its compact form ---- */

static const struct {
	size_t offset;
	bool repeats_id;
	const char *name;
} usual_paths[] = {
	{offsetof(struct container, hostname_path), false, "hostname"},
	{offsetof(struct container, hosts_path), false, "hosts"},
	{offsetof(struct container, resolv_path), false, "resolv.conf"},
	{offsetof(struct container, log_path), true, "-json.log"},
};

static char **usual_path_member(struct container *c, size_t i)
{
	return (char **)((char *)c + usual_paths[i].offset);
}

static char *usual_path(const char *dir, const char *id, size_t i)
{
	struct buf path = BUF_INIT(SIZE_MAX / 2);

	/* Startup builds four of these for each container, and printf() is slow. */
	(void)buf_adds(&path, dir);
	(void)buf_addc(&path, '/');
	(void)buf_adds(&path, usual_paths[i].repeats_id ? id : "");
	(void)buf_adds(&path, usual_paths[i].name);
	return buf_take(&path);
}

/* Clears the paths that have their usual values in a shallow copy. Returns a bit for each. */
static uint8_t usual_paths_omit(const struct engine *engine, struct container *copy)
{
	auto_free char *dir = container_data_dir(engine, copy->id);
	uint8_t omitted = 0;

	for (size_t i = 0; i < ARRAY_LEN(usual_paths); i++) {
		auto_free char *usual = usual_path(dir, copy->id, i);
		char **path = usual_path_member(copy, i);

		if (*path && strcmp(*path, usual) == 0) {
			*path = NULL;
			omitted |= 1u << i;
		}
	}
	return omitted;
}

static void usual_paths_restore(const struct engine *engine, struct container *c, uint8_t omitted)
{
	auto_free char *dir = container_data_dir(engine, c->id);

	for (size_t i = 0; i < ARRAY_LEN(usual_paths); i++)
		if (omitted & 1u << i)
			*usual_path_member(c, i) = usual_path(dir, c->id, i);
}

/* ---- Compacting and expanding ---- */

void container_compact(struct container_live *l)
{
	struct container_entry *entry = l->entry;
	struct container copy;

	if (!live_is_idle(l))
		return;
	copy = *l->c;
	entry->omitted_paths = usual_paths_omit(l->engine, &copy);
	entry->unsynced = l->unsynced;
	entry->oom_kills = l->oom_kills;
	container_entry_compact(l->engine, entry, &copy);
	l->entry = NULL;
	live_free(l);
}

static void compact_oldest(struct deferred *d)
{
	struct containers *all = container_of(d, struct containers, compaction);
	struct engine *engine = all->leaving.engine;

	while (all->n_recent > LIMIT_STOPPED_EXPANDED / 2) {
		struct container_live *l = all->recent;

		live_recent_remove(l);
		container_compact(l);
	}
	all->compaction_ready = true;
	engine_release(engine);
}

void container_touch(struct container_live *l)
{
	struct containers *all = l->engine->containers;

	live_recent_remove(l);
	if (l->c->phase != PHASE_STOPPED)
		return;
	DL_APPEND(all->recent, l);
	if (++all->n_recent <= LIMIT_STOPPED_EXPANDED || !all->compaction_ready ||
	    l->engine->closing)
		return;
	all->compaction_ready = false;
	all->compaction.run = compact_oldest;
	engine_hold(l->engine);
	engine_defer(l->engine, &all->compaction);
}

struct container *container_expand(struct engine *engine, struct container_entry *entry)
{
	struct container scratch, *c = entry->c;

	if (!c) {
		c = table_dup(&container_table, container_entry_peek(entry, &scratch));
		usual_paths_restore(engine, c, entry->omitted_paths);
		live_attach(engine, entry, c);
		c->live->unsynced = entry->unsynced;
		c->live->oom_kills = entry->oom_kills;
	}
	container_touch(c->live);
	return c;
}
