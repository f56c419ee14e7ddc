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
#include "runtime/image/layer/times.h"
#include "runtime/image/store/ingest.h"

/* Without "volatile", each unmount would sync the whole file system. */
#define WORKSPACE_OPTIONS ADOPT_OVERLAY_OPTIONS ",volatile"

static void add_layer_path(struct build_cache *cache, int64_t number, struct strs *ret)
{
	auto_free char *path = cached_layer_path(cache->store, number);

	strs_add(ret, path);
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

int cache_handle_mount(struct cache_handle *handle, const struct build_state *state, int *ret_root,
		       struct strs *ret_layers, struct err *e)
{
	auto_free char *empty = xasprintf("%s/" CACHE_EMPTY, handle->cache->path);
	struct strs layers = {0};
	int rc;

	/* An overlay without an upper directory needs two different lower ones. */
	cache_handle_lowers(handle, cache_handle_layer(handle, state), &layers);
	if (layers.n < 2)
		add_layer_path(handle->cache, 0, &layers);
	if (layers.n < 2)
		strs_add(&layers, empty);
	rc = mount_detached(handle->cache, &(struct mount_layers){.lower = {layers.v, layers.n}},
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
	return mount_detached(w->handle->cache, &overlay, ret_root, e);
}

/* ---- Workspaces ---- */

static char *workspace_layer_dir(const struct build_workspace *w)
{
	return xasprintf("%s/layer", w->dir);
}

int workspace_open(struct cache_handle *handle, const struct build_state *parent,
		   struct build_workspace *ret, struct err *e)
{
	struct build_workspace w = {.handle = handle, .parent = *parent};
	auto_free char *layer = NULL;
	int rc = cached_scratch_new(handle->cache->store, &w.dir, e);

	if (rc < 0)
		return rc;
	layer = workspace_layer_dir(&w);
	w.upper = xasprintf("%s/diff", layer);
	w.work = xasprintf("%s/work", w.dir);
	w.options = xstrdup(WORKSPACE_OPTIONS);
	cache_handle_lowers(handle, cache_handle_layer(handle, parent), &w.lowers);
	if (w.lowers.n == 0)
		add_layer_path(handle->cache, 0, &w.lowers);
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
		cache_discard_scratch(w->handle->cache, w->dir);
	free(w->dir);
	free(w->upper);
	free(w->work);
	free(w->options);
	strs_done(&w->lowers);
	*w = (struct build_workspace){0};
}

int workspace_layer_open(const struct build_workspace *w, struct err *e)
{
	auto_free char *dir = workspace_layer_dir(w);
	int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	return fd < 0 ? err_sys(e, "cannot open directory %s", dir) : fd;
}

int workspace_publish(struct build_workspace *w, struct cached_layer *layer,
		      struct build_state *ret, struct err *e)
{
	const struct cache_layer *parent = cache_handle_layer(w->handle, &w->parent);
	struct image_store *store = w->handle->cache->store;
	auto_free char *dir = workspace_layer_dir(w);
	int rc;

	if (parent && parent->depth >= LIMIT_IMAGE_LAYERS)
		return err_set(e, -EMSGSIZE,
			       "max depth exceeded: an image can have at most %d layers; combine "
			       "instructions, or copy the files into a new stage",
			       LIMIT_IMAGE_LAYERS);
	rc = cached_layer_add(store, dir, w->parent.layer, layer, e);
	if (rc < 0)
		return rc;
	rc = cache_handle_chain(w->handle, layer->chain, ret, e);
	cached_layer_unpin(store, layer->number);
	if (rc == 0 && access(dir, F_OK) == 0) {
		/* The ID is that of a draft whose files were lost in a crash. */
		id_host(layer->chain + strlen("sha256:"));
		return workspace_publish(w, layer, ret, e);
	}
	if (rc == 0)
		return err_set(e, -EUCLEAN, "the files of layer %s have disappeared",
			       layer->diff_id);
	return MIN_OF(rc, 0);
}

/* Publishes an adopted layer. It gets a random ID if its tar does not determine its times. */
static int adopted_publish(struct build_workspace *w, const struct adopted *adopted,
			   struct build_state *ret, struct err *e)
{
	struct cached_layer layer = {.size = adopted->size};

	memcpy(layer.diff_id, adopted->diff_id, sizeof layer.diff_id);
	memcpy(layer.chain, w->parent.chain, sizeof layer.chain);
	ingest_chain(layer.chain, layer.diff_id);
	if (adopted->n_times > 0)
		id_host(layer.chain + strlen("sha256:"));
	return workspace_publish(w, &layer, ret, e);
}

int workspace_commit(struct build_workspace *w, const int64_t *epoch_s, struct cancel *cancel,
		     struct build_state *ret, struct err *e)
{
	auto_close int dir = workspace_layer_open(w, e);
	const struct adopt_job job = {dir, &w->lowers, epoch_s, cancel};
	struct build_state state = w->parent;
	struct adopted adopted;
	int rc = dir < 0 ? dir : drafts_restore_dirs(w, e);

	if (rc == 0)
		rc = layer_adopt(&job, &adopted, e);
	if (rc == 0) /* without the mark, stacking is only slower */
		(void)mknodat(dir, CANONICAL, S_IFREG | 0600, 0);
	if (rc == 0 && adopted.n_members > 0)
		rc = adopted_publish(w, &adopted, &state, e);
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
	auto_close int dir = workspace_layer_open(w, e);
	CLEANUP(strs_done) struct strs layers = {0};

	if (dir < 0)
		return dir;
	for (; top && top != base; top = top->parent)
		add_layer_path(w->handle->cache, top->stored.number, &layers);
	return layer_link_files(&(struct adopt_job){.layer_dir = dir, .lowers = &w->lowers},
				&layers, e);
}

/* Fills the workspace by unpacking the tar of the layer in the directory `from`. */
static int workspace_unpack(struct build_workspace *w, int from, const char *diff_id,
			    int64_t *ret_size, struct err *e)
{
	auto_free char *tar = xasprintf("%s/tar", w->dir), *path = workspace_layer_dir(w);
	auto_close int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	auto_close int fd = dir < 0 ? -1 : open(tar, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	struct ingest_blob blob = {.fd = fd, .digest = diff_id};
	const struct layer_job job = {.blob = &blob, .diff_id = diff_id, .layer_dir = dir};
	struct layer_unpacked unpacked;
	int rc;

	if (fd < 0 || unlink(tar) < 0 || rmdir(w->upper) < 0)
		return err_sys(e, "cannot prepare %s for layer %s", w->dir, diff_id);
	rc = layer_write(from, diff_id, fd, e);
	if (rc < 0)
		return rc;
	blob.size = (uint64_t)lseek(fd, 0, SEEK_CUR);
	rc = layer_unpack(&job, &unpacked, e);
	if (rc < 0)
		return rc;
	*ret_size = unpacked.size;
	return unpacked.whiteouts ? layer_prune_whiteouts(dir, &w->lowers, e) : 0;
}

/*
 * Only a canonical tar gives the same files on every parent. Any other, such as one from an
 * imported cache, depends on the links and directories below it, and has to be unpacked again.
 * Otherwise a later pull could find wrong files under the chain ID.
 */
static int stack_files(struct build_workspace *w, const struct cache_layer *top, int64_t *size,
		       struct err *e)
{
	auto_free char *from = layer_path(w->handle->cache, top, "diff");
	auto_free char *path = layer_path(w->handle->cache, top, ".");
	auto_close int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int rc;

	if (dir < 0)
		return err_sys(e, "cannot open layer %s", top->stored.diff_id);
	if (faccessat(dir, CANONICAL, F_OK, 0) < 0)
		return workspace_unpack(w, dir, top->stored.diff_id, size, e);
	rc = workspace_link(w, top, top->parent, e);
	return rc < 0 ? rc : layer_link_tar(from, w->upper, e);
}

/* Gives the workspace the list of times of `top`, which makes them a family, or an empty one. */
static int stack_times(const struct build_workspace *w, const struct cache_layer *top,
		       struct err *e)
{
	auto_free char *from = layer_path(w->handle->cache, top, TIMES_NAME);
	auto_free char *to = xasprintf("%s/layer/" TIMES_NAME, w->dir);

	if ((top->has_times ? link(from, to) : mknod(to, S_IFREG | 0600, 0)) < 0)
		return err_sys(e, "cannot create %s", to);
	return 0;
}

static int stack_create(struct cache_handle *handle, const struct build_state *parent,
			const struct cache_layer *top, struct cached_layer *layer,
			struct build_state *ret, struct err *e)
{
	char chain[DIGEST_TEXT_LEN + 1];
	struct build_state exported;
	auto_workspace w = {0};
	int found, rc;

	memcpy(chain, parent->exported, sizeof chain);
	ingest_chain(chain, layer->diff_id);
	found = cache_handle_chain(handle, chain, &exported, e);
	if (found < 0)
		return found;
	rc = workspace_open(handle, parent, &w, e);
	if (rc != 0)
		return rc;
	rc = found ? draft_mark_moved(&w, e)
		   : stack_files(&w, cache_handle_files(handle, top), &layer->size, e);
	if (rc == 0)
		rc = stack_times(&w, top, e);
	return rc < 0 ? rc : workspace_publish(&w, layer, ret, e);
}

int cache_handle_stack(struct cache_handle *handle, const struct build_state *parent,
		       const struct build_state *top, struct build_state *ret, struct err *e)
{
	const struct cache_layer *layer = cache_handle_layer(handle, top);
	struct build_state state = *parent;
	int rc = 0;

	if (layer && !layer->parent && !*parent->chain) {
		state = *top;
	} else if (layer) {
		struct cached_layer stacked = layer->stored;

		memcpy(stacked.chain, parent->chain, sizeof stacked.chain);
		ingest_chain(stacked.chain, stacked.diff_id);
		if (layer->has_times)
			ingest_chain(stacked.chain, top->chain);
		rc = cache_handle_chain(handle, stacked.chain, &state, e);
		if (rc == 0)
			rc = stack_create(handle, parent, layer, &stacked, &state, e);
	}
	if (rc < 0)
		return rc;
	/* A cached layer may be older than its new parent, and an import needs the later time. */
	state.created_ns = MAX_OF(top->created_ns, parent->created_ns);
	*ret = state;
	return 0;
}

int cache_handle_squash(struct cache_handle *handle, const struct build_state *base,
			const struct build_state *state, struct build_state *ret, struct err *e)
{
	const struct cache_layer *top, *bottom;
	struct build_state below, whole;
	auto_workspace w = {0};
	int rc = cache_handle_export(handle, base, NULL, &below, e);

	if (rc == 0)
		rc = cache_handle_export(handle, state, NULL, &whole, e);
	if (rc != 0)
		return rc;
	top = cache_handle_layer(handle, &whole);
	bottom = cache_handle_layer(handle, &below);
	if (top == bottom || (top && top->parent == bottom)) {
		*ret = whole;
		return 0;
	}
	rc = workspace_open(handle, &below, &w, e);
	if (rc == 0)
		rc = workspace_link(&w, top, bottom, e);
	if (rc == 0)
		rc = workspace_commit(&w, NULL, NULL, ret, e);
	if (rc == 0)
		ret->created_ns = whole.created_ns;
	return rc;
}
