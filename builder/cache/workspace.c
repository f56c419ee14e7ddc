/*
 * Mounting states, and creating new ones. See cache.h.
 *
 * A workspace is a temporary directory of the store. Its upper directory is layer/diff, so layer/
 * has the layout of a stored layer and only needs to be renamed.
 */
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/id.h"
#include "base/limits/image.h"
#include "builder/cache/cache_impl.h"
#include "runtime/container/root/mount_overlay.h"
#include "runtime/image/layer/adopt.h"
#include "runtime/image/layer/layer.h"
#include "runtime/image/store/ingest.h"

/* Without "volatile", each unmount would sync the whole file system. */
#define WORKSPACE_OPTIONS ADOPT_OVERLAY_OPTIONS ",volatile"
/* An empty file that marks the directory of a layer with a canonical tar. See stack_create(). */
#define CANONICAL "canonical"

static void add_layer_path(struct build_cache *cache, int64_t number, struct strs *ret)
{
	auto_free char *path = cached_layer_path(cache->store, number);

	strs_add(ret, path);
}

/* Appends the directories from `top` down to, but without, its ancestor `base`. */
static void add_layer_paths(struct build_cache *cache, const struct cache_layer *top,
			    const struct cache_layer *base, struct strs *ret)
{
	for (; top && top != base; top = top->parent)
		add_layer_path(cache, top->stored.number, ret);
}

/* ---- Mounts ---- */

static int mount_detached(struct build_cache *cache, const struct mount_layers *overlay,
			  int *ret_root, struct err *e)
{
	auto_free char *dir = xasprintf("%s/" CACHE_DIRS, cache->path);
	int fd = mount_overlay_detached(overlay, dir, e);

	if (fd < 0)
		return fd;
	*ret_root = fd;
	return 0;
}

int lease_mount(struct build_lease *lease, const struct build_state *state, int *ret_root,
		struct strs *ret_layers, struct err *e)
{
	auto_free char *empty = xasprintf("%s/" CACHE_EMPTY, lease->cache->path);
	struct strs layers = {0};
	int rc;

	/* An overlay without an upper directory needs two different lower ones. */
	add_layer_paths(lease->cache, lease_layer(lease, state), NULL, &layers);
	if (layers.n < 2)
		add_layer_path(lease->cache, 0, &layers);
	if (layers.n < 2)
		strs_add(&layers, empty);
	rc = mount_detached(lease->cache, &(struct mount_layers){.lower = {layers.v, layers.n}},
			    ret_root, e);
	for (size_t i = 0; rc == 0 && ret_layers && i < layers.n; i++)
		strs_add(ret_layers, layers.v[i]);
	strs_done(&layers);
	return rc;
}

/* A volatile overlay cannot be mounted twice with one work directory, so each gets its own. */
int workspace_mount(struct build_workspace *w, int *ret_root, struct err *e)
{
	auto_free char *work = xasprintf("%s/work-%08x", w->dir, (unsigned)random_u64());
	const struct mount_layers overlay = {.lower = {w->lowers.v, w->lowers.n},
					     .upper = w->upper,
					     .work = work,
					     .options = w->options};

	if (mkdir(work, 0700) < 0)
		return err_sys(e, "cannot create directory %s", work);
	return mount_detached(w->lease->cache, &overlay, ret_root, e);
}

/* ---- Workspaces ---- */

static char *workspace_layer_dir(const struct build_workspace *w)
{
	return xasprintf("%s/layer", w->dir);
}

int workspace_open(struct build_lease *lease, const struct build_state *parent,
		   struct build_workspace *ret, struct err *e)
{
	struct build_workspace w = {.lease = lease, .parent = *parent};
	auto_free char *layer = NULL;
	int rc = cached_scratch_new(lease->cache->store, &w.dir, e);

	if (rc < 0)
		return rc;
	layer = workspace_layer_dir(&w);
	w.upper = xasprintf("%s/diff", layer);
	w.work = xasprintf("%s/work", w.dir);
	w.options = xstrdup(WORKSPACE_OPTIONS);
	add_layer_paths(lease->cache, lease_layer(lease, parent), NULL, &w.lowers);
	if (w.lowers.n == 0)
		add_layer_path(lease->cache, 0, &w.lowers);
	if (mkdir(layer, 0700) < 0 || mkdir(w.upper, 0755) < 0 || chmod(w.upper, 0755) < 0 ||
	    mkdir(w.work, 0700) < 0) {
		rc = err_sys(e, "cannot create the step's directories in %s", w.dir);
		workspace_close(&w);
		return rc;
	}
	*ret = w;
	return 0;
}

void workspace_close(struct build_workspace *w)
{
	if (w->dir)
		cache_discard_scratch(w->lease->cache, w->dir);
	free(w->dir);
	free(w->upper);
	free(w->work);
	free(w->options);
	strs_done(&w->lowers);
	*w = (struct build_workspace){0};
}

/* Moves the workspace's complete layer into the store, and leases it. */
static int workspace_publish(struct build_workspace *w, const char *diff_id, int64_t size,
			     struct build_state *ret, struct err *e)
{
	const struct cache_layer *parent = lease_layer(w->lease, &w->parent);
	struct image_store *store = w->lease->cache->store;
	auto_free char *dir = workspace_layer_dir(w);
	struct cached_layer layer = {.size = size};
	int rc;

	if (parent && parent->depth >= LIMIT_IMAGE_LAYERS)
		return err_set(e, -EMSGSIZE,
			       "max depth exceeded: an image can have at most %d layers; combine "
			       "instructions, or copy the files into a new stage",
			       LIMIT_IMAGE_LAYERS);
	memcpy(layer.diff_id, diff_id, sizeof layer.diff_id);
	memcpy(layer.chain, w->parent.chain, sizeof layer.chain);
	ingest_chain(layer.chain, diff_id);
	rc = cached_layer_add(store, dir, w->parent.layer, &layer, e);
	if (rc < 0)
		return rc;
	rc = lease_chain(w->lease, layer.chain, ret, e);
	cached_layer_unpin(store, layer.number);
	if (rc == 0)
		return err_set(e, -EUCLEAN, "the files of layer %s have disappeared", diff_id);
	return MIN_OF(rc, 0);
}

/* Describes the workspace for adopt.h. The caller closes `ret->layer_dir`. */
static int workspace_job(const struct build_workspace *w, struct adopt_job *ret, struct err *e)
{
	auto_free char *dir = workspace_layer_dir(w);

	ret->lowers = &w->lowers;
	ret->layer_dir = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
	return ret->layer_dir < 0 ? err_sys(e, "cannot open directory %s", dir) : 0;
}

int workspace_commit(struct build_workspace *w, const int64_t *epoch_s, struct cancel *cancel,
		     struct build_state *ret, struct err *e)
{
	struct adopt_job job = {.epoch_s = epoch_s, .cancel = cancel};
	struct build_state state = w->parent;
	struct adopted adopted;
	int rc = workspace_job(w, &job, e);

	if (rc < 0)
		return rc;
	rc = layer_adopt(&job, &adopted, e);
	if (rc == 0) /* without the mark, stacking is only slower */
		(void)mknodat(job.layer_dir, CANONICAL, S_IFREG | 0600, 0);
	close(job.layer_dir);
	if (rc == 0 && adopted.n_members > 0)
		rc = workspace_publish(w, adopted.diff_id, adopted.size, &state, e);
	if (rc < 0)
		return rc;
	state.created_ns = clock_wall_ns();
	*ret = state;
	return 0;
}

/* ---- Stacking and squashing ---- */

/* Fills the workspace with the files of the layers from `top` down to, but without, `base`. */
static int workspace_link(struct build_workspace *w, const struct cache_layer *top,
			  const struct cache_layer *base, struct err *e)
{
	struct adopt_job job = {0};
	struct strs layers = {0};
	int rc = workspace_job(w, &job, e);

	if (rc < 0)
		return rc;
	add_layer_paths(w->lease->cache, top, base, &layers);
	rc = layer_link_files(&job, &layers, e);
	strs_done(&layers);
	close(job.layer_dir);
	return rc;
}

/* Fills the workspace by unpacking the tar of the layer in the directory `from`. */
static int workspace_unpack(struct build_workspace *w, int from, const char *diff_id,
			    int64_t *ret_size, struct err *e)
{
	auto_free char *tar = xasprintf("%s/tar", w->dir), *path = workspace_layer_dir(w);
	auto_close int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	auto_close int fd = dir < 0 ? -1 : open(tar, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	struct ingest_blob blob = {.fd = fd, .digest = diff_id};
	const struct layer_job job = {
		.blob = &blob, .diff_id = diff_id, .layer_dir = dir, .lowers = &w->lowers};
	int rc;

	if (fd < 0 || unlink(tar) < 0 || rmdir(w->upper) < 0)
		return err_sys(e, "cannot prepare %s for layer %s", w->dir, diff_id);
	rc = layer_write(from, diff_id, fd, e);
	if (rc < 0)
		return rc;
	blob.size = (uint64_t)lseek(fd, 0, SEEK_CUR);
	return layer_unpack(&job, ret_size, e);
}

/*
 * Only a canonical tar gives the same files on every parent. Any other, such as one from an
 * imported cache, depends on the links and directories below it, and has to be unpacked again.
 * Otherwise a later pull could find wrong files under the chain ID.
 */
static int stack_create(struct build_lease *lease, const struct build_state *parent,
			const struct cache_layer *top, struct build_state *ret, struct err *e)
{
	auto_free char *from = cached_layer_path(lease->cache->store, top->stored.number);
	auto_free char *path = xasprintf("%s/..", from);
	auto_close int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int64_t size = top->stored.size;
	auto_workspace w = {0};
	int rc = dir < 0 ? err_sys(e, "cannot open layer %s", top->stored.diff_id)
			 : workspace_open(lease, parent, &w, e);

	if (rc < 0)
		return rc;
	if (faccessat(dir, CANONICAL, F_OK, 0) < 0) {
		rc = workspace_unpack(&w, dir, top->stored.diff_id, &size, e);
	} else {
		rc = workspace_link(&w, top, top->parent, e);
		if (rc == 0)
			rc = layer_link_tar(from, w.upper, e);
	}
	return rc < 0 ? rc : workspace_publish(&w, top->stored.diff_id, size, ret, e);
}

int lease_stack(struct build_lease *lease, const struct build_state *parent,
		const struct build_state *top, struct build_state *ret, struct err *e)
{
	const struct cache_layer *layer = lease_layer(lease, top);
	struct build_state state = *parent;
	char chain[DIGEST_TEXT_LEN + 1];
	int rc = 0;

	if (layer) {
		memcpy(chain, parent->chain, sizeof chain);
		ingest_chain(chain, layer->stored.diff_id);
		rc = lease_chain(lease, chain, &state, e);
		if (rc == 0)
			rc = stack_create(lease, parent, layer, &state, e);
	}
	if (rc < 0)
		return rc;
	state.created_ns = top->created_ns;
	*ret = state;
	return 0;
}

int lease_squash(struct build_lease *lease, const struct build_state *base,
		 const struct build_state *state, struct build_state *ret, struct err *e)
{
	const struct cache_layer *top = lease_layer(lease, state),
				 *bottom = lease_layer(lease, base);
	int64_t created_ns = state->created_ns;
	auto_workspace w = {0};
	int rc;

	if (top == bottom || (top && top->parent == bottom)) {
		*ret = *state;
		return 0;
	}
	rc = workspace_open(lease, base, &w, e);
	if (rc == 0)
		rc = workspace_link(&w, top, bottom, e);
	if (rc == 0)
		rc = workspace_commit(&w, NULL, NULL, ret, e);
	if (rc == 0)
		ret->created_ns = created_ns;
	return rc;
}
