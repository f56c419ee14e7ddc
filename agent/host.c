/*
 * Opens and closes the engine.
 *
 * This file initializes the agent's modules in order, removes what a crash left behind, and shuts
 * them down again. It sits above all of them. The interface is agent/engine/engine.h.
 */
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "agent/build/builds.h"
#include "agent/container/containers.h"
#include "agent/engine/engine_connect.h"
#include "agent/engine/engine_impl.h"
#include "agent/engine/engine_plugins.h"
#include "agent/image/disk.h"
#include "agent/image/pulls.h"
#include "agent/network/network.h"
#include "agent/probe/probe.h"
#include "agent/volume/mount_call.h"
#include "agent/volume/plugins.h"
#include "agent/volume/volume_claims.h"
#include "agent/volume/volume_local.h"
#include "base/file.h"
#include "base/id.h"
#include "base/limits/daemon.h"
#include "base/log.h"
#include "net/firewall/nft.h"
#include "runtime/container/shim/shim_client.h"

#define ID_FILE_MAX 128

/* ---- Closing ---- */

static void engine_free(struct engine *e)
{
	builds_free(e->builds);
	containers_free(e);
	events_done(e);
	volume_claims_free(e->volumes);
	volume_plugins_free(e);
	disk_free(e->disk);
	pulls_free(e->pulls);
	image_store_close(e->images);
	fd_close_at(&e->shim_binary);
	if (e->lock >= 0)
		nft_lock_share(-1);
	fd_close_at(&e->lock);
	strs_done(&e->labels);
	strs_done(&e->warnings);
	free((char *)e->config.data_root);
	free((char *)e->config.exec_root);
	free((char *)e->config.shim_path);
	free((char *)e->config.init_path);
	free((char *)e->config.cgroup_parent);
	free((char *)e->config.bridge);
	free(e->id);
	free(e);
}

static void on_wake_closed(uv_handle_t *h)
{
	struct engine *e = h->data;
	void (*closed)(void *arg) = e->closed;
	void *arg = e->closed_arg;

	engine_free(e);
	if (closed)
		closed(arg);
}

static void on_networks_closed(void *arg)
{
	engine_release(arg);
}

/*
 * Called twice during shutdown, when the last hold is released. The first time, all operations have
 * finished, so it releases the containers and networks. The second time, it frees the engine.
 */
static void engine_on_idle(struct engine *e)
{
	if (e->let_go) {
		if (!uv_is_closing((uv_handle_t *)&e->wake))
			uv_close((uv_handle_t *)&e->wake, on_wake_closed);
		return;
	}
	e->let_go = true;
	engine_hold(e);
	containers_let_go(e);
	engine_hold(e);
	networks_close(e, on_networks_closed, e);
	engine_release(e);
}

void engine_close(struct engine *e, void (*done)(void *arg), void *arg)
{
	e->closed = done;
	e->closed_arg = arg;
	engine_hold(e);
	e->closing = true;
	mount_calls_hurry(true);
	builds_close(e);
	containers_close(e);
	disk_close(e->disk);
	pulls_close(e->pulls);
	volume_plugins_close(e);
	engine_release(e);
}

/* ---- Crash cleanup, on the thread pool after startup ---- */

struct sweep {
	struct job job;
	struct engine *engine;
	struct containers_left containers;
	struct strs volumes; /* directories of volumes that were being created or removed */
};

static void engine_sweep_run(struct job *j)
{
	struct sweep *s = container_of(j, struct sweep, job);

	j->status = image_store_sweep(s->engine->images, &j->err);
	containers_left_remove(s->engine, &s->containers);
	STRS_EACH (part, &s->volumes) {
		struct err err = ERR_INIT;

		if (dir_remove(AT_FDCWD, part, &err) < 0)
			log_warn("cannot remove leftover volume directory %s: %s", part,
				 err_text(&err));
	}
}

static void sweep_done(struct job *j)
{
	struct sweep *s = container_of(j, struct sweep, job);

	if (j->status < 0)
		log_warn("cannot remove unused layers: %s", err_text(&j->err));
	engine_release(s->engine);
	containers_left_done(&s->containers);
	strs_done(&s->volumes);
	free(s);
}

static void sweep_start(struct engine *e)
{
	auto_free char *volumes = xasprintf("%s/volumes", e->config.data_root);
	struct sweep *s = xcalloc(1, sizeof *s);

	s->engine = e;
	s->job.run = engine_sweep_run;
	s->job.done = sweep_done;
	containers_left_find(e, &s->containers);
	volume_parts(volumes, &s->volumes);
	engine_hold(e);
	job_start(e->config.loop, &s->job);
}

/* ---- Opening ---- */

static int lock_data_root(struct engine *e, struct err *err)
{
	auto_free char *path = xasprintf("%s/engine.lock", e->config.data_root);

	e->lock = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	if (e->lock < 0)
		return err_sys(err, "cannot open %s", path);
	if (file_wait_lock(e->lock, LIMIT_TAKEOVER_MS) < 0)
		return err_set(
			err, -EBUSY,
			"another daemon is using %s: stop it, or choose a different --data-root",
			e->config.data_root);
	nft_lock_share(e->lock);
	return 0;
}

static bool id_is_printable(const char *text)
{
	const char *at = text;

	while (isprint((unsigned char)*at))
		at++;
	return at > text && (*at == '\0' || *at == '\n' || *at == '\r');
}

/* Reads the engine ID that `docker info` shows, or generates it on the first start. */
static int read_id(struct engine *e, struct err *err)
{
	auto_free char *path = xasprintf("%s/engine-id", e->config.data_root);
	auto_buf text = BUF_INIT(ID_FILE_MAX);
	uint8_t r[16];
	char hex[33];
	int rc = file_read_at(AT_FDCWD, path, &text);

	if (rc == -EMSGSIZE || (rc == 0 && text.len && !id_is_printable(text.p)))
		return err_set(
			err, -EUCLEAN,
			"%s is damaged: delete it; the only effect is a new ID in `docker info`",
			path);
	if (rc == 0 && text.len) {
		e->id = xstrndup(text.p, strcspn(text.p, "\n"));
		return 0;
	}
	if (rc < 0 && rc != -ENOENT)
		return err_code(err, rc, "cannot read %s", path);
	random_bytes(r, sizeof r);
	hex_encode(r, sizeof r, hex);
	e->id = xasprintf("%.8s-%.4s-%.4s-%.4s-%.12s", hex, hex + 8, hex + 12, hex + 16, hex + 20);
	rc = file_write_atomic(AT_FDCWD, path, e->id, strlen(e->id), 0600);
	return rc < 0 ? err_code(err, rc, "cannot write %s", path) : 0;
}

static int make_dirs(struct engine *e, struct err *err)
{
	auto_free char *data = xasprintf("%s/containers", e->config.data_root);
	auto_free char *run = xasprintf("%s/containers", e->config.exec_root);
	auto_free char *execs = xasprintf("%s/execs", e->config.exec_root);
	auto_free char *volumes = xasprintf("%s/volumes", e->config.data_root);
	int rc = dir_make(e->config.data_root, 0710, err);

	if (rc < 0)
		return rc;
	rc = dir_make(data, 0710, err);
	if (rc < 0)
		return rc;
	rc = dir_make(volumes, 0701, err);
	if (rc < 0)
		return rc;
	rc = dir_make(execs, 0700, err);
	if (rc < 0)
		return rc;
	return dir_make(run, 0700, err);
}

static int open_parts(struct engine *e, struct err *err)
{
	int rc = make_dirs(e, err);

	if (rc < 0)
		return rc;
	rc = lock_data_root(e, err);
	if (rc < 0)
		return rc;
	rc = read_id(e, err);
	if (rc < 0)
		return rc;
	e->shim_binary = shim_binary_open(e->config.shim_path, err);
	if (e->shim_binary < 0)
		return e->shim_binary;
	rc = image_store_open(e->config.data_root, &e->images, err);
	if (rc < 0)
		return rc;
	STRS_EACH (name, image_store_unrecorded(e->images))
		log_warn(
			"%s/layers/%s has no record in images.db and is kept: restore a newer "
			"images.db to use it, or delete it once all containers have been restarted",
			e->config.data_root, name);
	e->pulls = pulls_new(e);
	e->disk = disk_new(e);
	rc = containers_open(e, err);
	if (rc < 0)
		return rc;
	rc = builds_open(e, err);
	if (rc < 0)
		return rc;
	rc = volume_plugins_open(e, err);
	if (rc < 0)
		return rc;
	rc = networks_open(e, engine_container_follow, err);
	if (rc < 0)
		return rc;
	return engine_defer_open(e, err);
}

static void copy_config(struct engine *e, const struct engine_config *c)
{
	e->config = *c;
	e->config.data_root = xstrdup(c->data_root);
	e->config.exec_root = xstrdup(c->exec_root);
	e->config.shim_path = xstrdup(c->shim_path);
	e->config.init_path = xstrdup(c->init_path);
	e->config.cgroup_parent = xstrdup(c->cgroup_parent);
	e->config.bridge = xstrdup(c->bridge);
	if (c->labels)
		STRS_EACH (label, c->labels)
			strs_add(&e->labels, label);
	e->config.labels = &e->labels;
}

int engine_open(struct engine **ret, const struct engine_config *config, struct err *err)
{
	struct engine *e = xcalloc(1, sizeof *e);
	int rc;

	copy_config(e, config);
	mount_calls_hurry(false);
	e->lock = e->shim_binary = -1;
	e->volumes = volume_claims_new();
	e->deferred_end = &e->deferred;
	e->idle = engine_on_idle;
	rc = open_parts(e, err);
	if (rc < 0) {
		engine_free(e);
		return rc;
	}
	volume_plugins_start(e);
	builds_start(e);
	sweep_start(e);
	containers_restore(e);
	*ret = e;
	return 0;
}

void engine_info(struct engine *e, struct engine_info *ret)
{
	strs_done(&e->warnings);
	probe_cgroups_warn(&engine_host_features()->cgroups, &e->warnings);
	network_warnings(e, &e->warnings);
	disk_warnings(e->disk, &e->warnings);
	*ret = (struct engine_info){.data_root = e->config.data_root,
				    .id = e->id,
				    .labels = &e->labels,
				    .warnings = &e->warnings,
				    .volume_drivers = engine_volume_drivers(e),
				    .generic = e->config.generic};
	containers_count(e, ret);
}
