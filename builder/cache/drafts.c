/*
 * Drafts: the layers of steps, whose files keep their exact times. See cache.h and README.md.
 *
 * A file has one time, so a step and a container cannot share it. Exporting a draft gives its files
 * the times of its tar and moves them to the exported layer. A later step that needs the exact
 * times gets a copy of the files that differ, which is a directory of the cache.
 *
 * Stacked drafts share their files through hard links, and form a family. They share their list of
 * times too, and its mode says whether the files still have their exact times.
 */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/id.h"
#include "base/limits/image.h"
#include "builder/cache/cache_impl.h"
#include "runtime/image/layer/adopt.h"
#include "runtime/image/layer/times.h"
#include "runtime/image/store/ingest.h"

/* The only file in the diff/ of a draft whose files have moved. No layer can have this name. */
#define MOVED ".wh.moved"
/* The mode of a list of times once the files may have those of the tar. */
#define TIMES_CHANGED 0400

bool layer_is_draft(const struct cache_layer *layer)
{
	return strcmp(layer->stored.chain, layer->exported) != 0;
}

char *layer_path(const struct build_cache *cache, const struct cache_layer *layer, const char *name)
{
	auto_free char *diff = cached_layer_path(cache->store, layer->stored.number);

	return xasprintf("%.*s/%s", (int)(strrchr(diff, '/') - diff), diff, name);
}

static int layer_open(const struct build_cache *cache, const struct cache_layer *layer,
		      struct err *e)
{
	auto_free char *path = layer_path(cache, layer, ".");
	int fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);

	return fd < 0 ? err_sys(e, "cannot open layer %s", layer->stored.diff_id) : fd;
}

/* Finds the exported layer, which has the draft's files. Returns 1, 0 if absent, or -errno. */
static int draft_attach(struct build_cache *cache, struct cache_layer *draft, struct err *e)
{
	int rc = cache_layer_get(cache, draft->exported, &draft->moved_to, e);

	if (rc > 0)
		draft->moved_to->n_drafts++;
	return rc;
}

int draft_load(struct build_cache *cache, struct cache_layer *draft, struct err *e)
{
	auto_free char *times = layer_path(cache, draft, TIMES_NAME);
	auto_free char *moved = layer_path(cache, draft, "diff/" MOVED);
	struct stat st;

	if (stat(times, &st) < 0)
		return errno == ENOENT ? 0 : err_sys(e, "cannot stat %s", times);
	draft->family = st.st_ino;
	draft->has_times = st.st_size > 0;
	if (access(moved, F_OK) < 0)
		return errno == ENOENT ? 1 : err_sys(e, "cannot access %s", moved);
	return draft_attach(cache, draft, e);
}

int draft_mark_moved(const struct build_workspace *w, struct err *e)
{
	auto_free char *path = xasprintf("%s/" MOVED, w->upper);

	return mknod(path, S_IFREG | 0600, 0) < 0 ? err_sys(e, "cannot create %s", path) : 0;
}

/* ---- Using a draft's files ---- */

static bool cache_handle_uses(const struct cache_handle *handle, const struct cache_layer *draft)
{
	LIST_EACH (family, &handle->families)
		if (*family == draft->family)
			return true;
	return false;
}

const struct cache_layer *cache_handle_files(struct cache_handle *handle,
					     const struct cache_layer *layer)
{
	struct build_cache *cache = cache_lock(handle->cache);

	if (layer->moved_to)
		layer = layer->moved_to;
	else if (layer_is_draft(layer) && !cache_handle_uses(handle, layer))
		*LIST_ADD(&handle->families) = layer->family;
	cache_unlock_at(&cache);
	return layer;
}

void cache_handle_steps_done(struct cache_handle *handle)
{
	struct build_cache *cache = cache_lock(handle->cache);
	struct cache_handle_copy *copies = TAKE_PTR(handle->copies.v);
	size_t n = handle->copies.n;

	free(TAKE_PTR(handle->families.v));
	handle->copies.n = handle->families.n = 0;
	cache_unlock_at(&cache);
	for (size_t i = 0; i < n; i++)
		cache_dir_close(copies[i].dir, false);
	free(copies);
}

/* Returns whether any files of the layer may lack their exact times. */
static bool times_are_changed(struct build_cache *cache, const struct cache_layer *layer)
{
	auto_cache_lock *held = cache_lock(cache);
	auto_free char *path = layer_path(held, layer, TIMES_NAME);
	struct stat st;

	return layer->has_times &&
	       (layer->moved_to || stat(path, &st) < 0 || (st.st_mode & 0777) == TIMES_CHANGED);
}

/* ---- Copies with the exact times ---- */

/* Returns whether a mount of `top` has no room for an additional directory above each layer. */
static bool needs_whole_copies(const struct cache_layer *top)
{
	return top && 2 * top->depth > LIMIT_IMAGE_LAYERS;
}

/* Names the link from a draft's directory to its copy, which keeps a mount's options short. */
static const char *copy_link(bool whole)
{
	return whole ? "whole" : "exact";
}

static bool cache_handle_has_copy(struct cache_handle *handle, const struct cache_layer *draft,
				  bool whole)
{
	struct build_cache *cache = cache_lock(handle->cache);
	bool found = false;

	LIST_EACH (copy, &handle->copies)
		found |= copy->draft == draft && copy->whole == whole;
	cache_unlock_at(&cache);
	return found;
}

void cache_handle_lowers(struct cache_handle *handle, const struct cache_layer *top,
			 struct strs *ret)
{
	bool whole = needs_whole_copies(top);
	auto_free char *copy = xasprintf("%s/diff", copy_link(whole));

	for (const struct cache_layer *l = top; l; l = l->parent) {
		bool copied = cache_handle_has_copy(handle, l, whole);

		if (copied)
			*LIST_ADD(ret) = layer_path(handle->cache, l, copy);
		if (!copied || !whole)
			*LIST_ADD(ret) =
				layer_path(handle->cache, cache_handle_files(handle, l), "diff");
	}
}

/* Copies the draft's files into the empty diff/ of the directory `to`. */
static int draft_copy(struct cache_handle *handle, const struct cache_layer *draft, int to,
		      enum layer_copy kind, struct cancel *cancel, int64_t *ret_size, struct err *e)
{
	auto_free char *from = layer_path(handle->cache, cache_handle_files(handle, draft), "diff");
	auto_close int dir = layer_open(handle->cache, draft, e);
	CLEANUP(strs_done) struct strs lowers = {0};

	if (dir < 0)
		return dir;
	cache_handle_lowers(handle, draft->parent, &lowers);
	return layer_copy_files(
		&(struct adopt_job){.layer_dir = to, .lowers = &lowers, .cancel = cancel}, from,
		dir, kind, ret_size, e);
}

/* Links the draft to its copy. A link that it had before a fresh copy leads to an evicted one. */
static int copy_attach(const struct build_cache *cache, const struct cache_handle_copy *copy,
		       struct err *e)
{
	auto_free char *link = layer_path(cache, copy->draft, copy_link(copy->whole));
	auto_free char *target =
		xasprintf("../../build-cache/" CACHE_DIRS "%s", strrchr(copy->dir->path, '/'));

	if ((copy->dir->fresh && unlink(link) < 0 && errno != ENOENT) ||
	    (symlink(target, link) < 0 && errno != EEXIST))
		return err_sys(e, "cannot create %s", link);
	return 0;
}

static int copy_fill(struct cache_handle *handle, const struct cache_handle_copy *copy,
		     struct cancel *cancel, struct err *e)
{
	int rc;

	if (mkdirat(copy->dir->fd, "diff", 0755) < 0 ||
	    fchmodat(copy->dir->fd, "diff", 0755, 0) < 0)
		return err_sys(e, "cannot prepare %s", copy->dir->path);
	rc = draft_copy(handle, copy->draft, copy->dir->fd,
			copy->whole ? LAYER_COPY_EXACT : LAYER_COPY_LISTED, cancel,
			&copy->dir->size, e);
	if (rc == 0)
		cache_dir_ready(copy->dir);
	return rc;
}

static int copy_open(struct cache_handle *handle, struct cache_handle_copy copy,
		     struct cancel *cancel, struct err *e)
{
	const struct cached_layer *stored = &copy.draft->stored;
	/* Each build may stack a draft again, with the same ID and times but a new number. */
	auto_free char *key = xasprintf("%s %s", stored->chain, copy_link(copy.whole));
	auto_free char *description = xasprintf("exact file times for layer %s", stored->diff_id);
	const struct cache_dir_options options = {CACHE_DIR_TIMES, key, description,
						  .sharing = CACHE_SHARED};
	int rc = cache_dir_open(handle, &options, cancel, &copy.dir, e);

	if (rc == 0)
		rc = copy_attach(handle->cache, &copy, e);
	if (rc == 0 && copy.dir->fresh)
		rc = copy_fill(handle, &copy, cancel, e);
	if (rc < 0) {
		cache_dir_close(copy.dir, true);
		return err_wrap(e, "cannot restore the file times of a cached step");
	}
	cache_lock(handle->cache);
	*LIST_ADD(&handle->copies) = copy;
	cache_unlock_at(&handle->cache);
	return 0;
}

int cache_handle_exact_times(struct cache_handle *handle, const struct build_state *state,
			     struct cancel *cancel, struct err *e)
{
	const struct cache_layer *top = cache_handle_layer(handle, state);
	bool whole = needs_whole_copies(top);
	int rc = 0;

	for (const struct cache_layer *l = top; rc == 0 && l && layer_is_draft(l); l = l->parent) {
		(void)cache_handle_files(handle, l); /* from now on, no export changes its times */
		if (times_are_changed(handle->cache, l) && !cache_handle_has_copy(handle, l, whole))
			rc = copy_open(handle, (struct cache_handle_copy){l, whole, NULL}, cancel,
				       e);
	}
	return rc;
}

int drafts_restore_dirs(const struct build_workspace *w, struct err *e)
{
	const struct cache_layer *top = cache_handle_layer(w->handle, &w->parent);
	auto_free char *name = xasprintf("%s/diff", copy_link(needs_whole_copies(top)));
	auto_close int upper = open(w->upper, O_PATH | O_DIRECTORY | O_CLOEXEC);
	int rc = upper < 0 ? err_sys(e, "cannot open directory %s", w->upper) : 0;

	for (const struct cache_layer *l = top; rc == 0 && l; l = l->parent) {
		auto_free char *copy = layer_path(w->handle->cache, l, name);
		auto_close int dir = -1;

		if (!times_are_changed(w->handle->cache, l) || strs_has(&w->lowers, copy))
			continue;
		dir = layer_open(w->handle->cache, l, e);
		rc = dir < 0 ? dir : times_restore_dirs(dir, upper, e);
	}
	return rc;
}

/* ---- Exporting ---- */

/* The caller holds the lock. */
static bool draft_is_movable(const struct build_cache *cache, const struct cache_layer *draft)
{
	for (const struct cache_handle *handle = cache->handles; handle; handle = handle->next)
		if (cache_handle_uses(handle, draft))
			return false;
	return !draft->moved_to;
}

/* Gives the files their tar's times. Returns 1, 0 if they are in use, or -errno. */
static int draft_change_times(struct build_cache *cache, const struct cache_layer *draft, int dir,
			      struct cancel *cancel, struct err *e)
{
	int rc = draft_is_movable(cache_lock(cache), draft);

	if (rc && fchmodat(dir, TIMES_NAME, TIMES_CHANGED, 0) < 0)
		rc = err_sys(e, "cannot mark layer %s", draft->stored.diff_id);
	cache_unlock_at(&cache);
	if (rc <= 0)
		return rc;
	rc = times_apply_tar(dir, cancel, e);
	return rc < 0 ? rc : 1;
}

/* Moves the files into `layer` and publishes it. Returns 1, 0 if they are in use, or -errno. */
static int draft_move(const struct build_workspace *w, struct cache_layer *draft, int dir,
		      struct cached_layer *layer, struct err *e)
{
	auto_free char *path = xasprintf("%s/layer", w->dir);
	auto_cache_lock *held = cache_lock(w->handle->cache);
	int rc;

	if (!draft_is_movable(held, draft))
		return 0;
	rc = draft_mark_moved(w, e);
	if (rc < 0)
		return rc;
	if (renameat2(dir, "diff", AT_FDCWD, w->upper, RENAME_EXCHANGE) < 0)
		return err_sys(e, "cannot move layer %s into place", layer->diff_id);
	rc = cached_layer_add(held->store, path, w->parent.layer, layer, e);
	if (rc < 0) {
		(void)renameat2(dir, "diff", AT_FDCWD, w->upper, RENAME_EXCHANGE);
		return rc;
	}
	rc = draft_attach(held, draft, e);
	cached_layer_unpin(held->store, layer->number);
	return rc ? rc
		  : err_set(e, -EUCLEAN, "the files of layer %s have disappeared", layer->diff_id);
}

/* Creates the exported layer of a draft in the empty workspace `w`, and adds it to the handle. */
static int draft_export(struct build_workspace *w, struct cache_layer *draft, struct cancel *cancel,
			struct build_state *ret, struct err *e)
{
	struct build_cache *cache = w->handle->cache;
	auto_free char *from = layer_path(cache, draft, "diff");
	auto_close int dir = layer_open(cache, draft, e);
	auto_close int to = dir < 0 ? dir : workspace_layer_open(w, e);
	struct cached_layer layer = draft->stored;
	int64_t copied;
	int rc = to < 0 ? to : layer_link_tar(from, w->upper, e);

	if (rc < 0)
		return rc;
	(void)!linkat(dir, CANONICAL, to, CANONICAL, 0); /* without it, stacking is only slower */
	memcpy(layer.chain, draft->exported, sizeof layer.chain);
	pthread_mutex_lock(&cache->exporting);
	rc = draft_change_times(cache, draft, dir, cancel, e);
	if (rc > 0)
		rc = draft_move(w, draft, dir, &layer, e);
	pthread_mutex_unlock(&cache->exporting);
	if (rc >= 0) /* another build may have been faster */
		rc = cache_handle_chain(w->handle, layer.chain, ret, e);
	if (rc != 0)
		return MIN_OF(rc, 0);
	rc = draft_copy(w->handle, draft, to, LAYER_COPY_TAR, cancel, &copied, e);
	return rc < 0 ? rc : workspace_publish(w, &layer, ret, e);
}

static int layer_export(struct cache_handle *handle, struct cache_layer *layer,
			struct cancel *cancel, struct build_state *ret, struct err *e)
{
	struct build_state parent = {0};
	auto_workspace w = {0};
	int rc = cache_handle_chain(handle, layer->exported, ret, e);

	if (rc != 0)
		return MIN_OF(rc, 0);
	if (layer->parent)
		rc = layer_export(handle, layer->parent, cancel, &parent, e);
	if (rc == 0)
		rc = workspace_open(handle, &parent, &w, e);
	return rc != 0 ? rc : draft_export(&w, layer, cancel, ret, e);
}

int cache_handle_export(struct cache_handle *handle, const struct build_state *state,
			struct cancel *cancel, struct build_state *ret, struct err *e)
{
	struct cache_layer *layer = cache_handle_layer(handle, state);
	struct build_state exported = *state;
	int rc = layer ? layer_export(handle, layer, cancel, &exported, e) : 0;

	exported.created_ns = state->created_ns;
	*ret = exported;
	return rc;
}

/* ---- Importing ---- */

/*
 * Writes the list of times for an imported layer. Returns 1 if it has entries, 0 if not, or -errno.
 *
 * Files at the epoch count as written now, as if the step had run. Without an epoch, only those
 * from the second in which the previous step ended can appear older than that step's files.
 */
static int import_times(const struct build_workspace *w, const struct cache_layer *imported,
			const int64_t *epoch_s, struct err *e)
{
	auto_free char *path = layer_path(w->handle->cache, imported, "diff");
	auto_close int dir = workspace_layer_open(w, e), root = -1;
	int64_t now_ns = clock_wall_ns();
	bool limited = epoch_s && *epoch_s <= now_ns / NS_PER_SEC;
	int64_t ns = limited ? now_ns : w->parent.created_ns;
	auto_times list = {0};
	int found = 0, rc = dir < 0 ? dir : times_create(dir, &list, e);

	if (rc < 0)
		return rc;
	root = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
	if (root < 0 || fchmod(fileno(list.file), TIMES_CHANGED) < 0)
		return err_sys(e, "cannot open layer %s", imported->stored.diff_id);
	if (ns > 0)
		found = times_add_matching(&list, root, limited ? *epoch_s : ns / NS_PER_SEC,
					   (struct timespec){ns / NS_PER_SEC, ns % NS_PER_SEC}, e);
	rc = found < 0 ? found : times_finish(&list, e);
	return rc < 0 ? rc : found;
}

int cache_handle_import(struct cache_handle *handle, const struct build_state *parent,
			const struct build_state *imported, const int64_t *epoch_s,
			struct build_state *ret, struct err *e)
{
	const struct cache_layer *top = cache_handle_layer(handle, imported);
	bool same = strcmp(imported->chain, parent->exported) == 0;
	struct build_state state = same ? *parent : *imported;
	auto_workspace w = {0};
	int rc = 0;

	if (!same && top && strcmp(top->stored.parent, parent->exported) == 0) {
		struct cached_layer layer = top->stored;

		id_host(layer.chain + strlen("sha256:"));
		rc = workspace_open(handle, parent, &w, e);
		if (rc == 0)
			rc = draft_mark_moved(&w, e);
		if (rc == 0)
			rc = import_times(&w, top, epoch_s, e);
		if (rc > 0 || (rc == 0 && strcmp(parent->chain, parent->exported) != 0))
			rc = workspace_publish(&w, &layer, &state, e);
	}
	state.created_ns = imported->created_ns;
	*ret = state;
	return rc;
}
