/*
 * Deciding whether a COPY --link can keep its independent layer. See files.h.
 *
 * Such a layer knows nothing of the files below it. Stacked, it would reset the mode of /tmp, give
 * /usr to the user of --chown, or replace the link /bin with a directory. These checks are
 * conservative, because the ordinary copy that takes its place is always right.
 */
#include <fcntl.h>
#include <string.h>

#include "base/fs/below.h"
#include "base/limits/copy.h"
#include "builder/files/chmod.h"
#include "builder/files/files.h"
#include "builder/files/root.h"
#include "builder/files/walk.h"

static bool has_no_xattrs(const struct files_entry *f)
{
	CLEANUP(xattrs_done) struct xattrs x = {0};

	return files_entry_xattrs(f, &x, NULL) == 0 && x.n == 0;
}

/* Returns whether the file `file` can hide `old` with the same result as being copied onto it. */
static bool can_hide(const struct stat *file, const struct files_entry *old)
{
	if (!S_ISDIR(file->st_mode))
		return !S_ISDIR(old->st.st_mode) && !S_ISLNK(old->st.st_mode);
	return file->st_mode == old->st.st_mode && file->st_uid == old->st.st_uid &&
	       file->st_gid == old->st.st_gid && !(file->st_mode & S_ISGID) && has_no_xattrs(old);
}

/* Checks the directories that the layer will have on the way to the destination. */
static bool dest_fits(const struct plan_copy *copy, int below)
{
	auto_free char *names = root_clean(copy->dest);
	auto_close int dir = root_open(below, "", O_PATH);
	bool into = copy->dest[strlen(copy->dest) - 1] == '/';
	struct files_owner owner;
	char *rest = NULL;

	if (root_owner(below, copy->chown, &owner, NULL) < 0)
		return false;
	const struct stat created = {.st_mode = S_IFDIR | chmod_new_directory(copy->chmod),
				     .st_uid = owner.uid,
				     .st_gid = owner.gid};

	for (const char *name = strtok_r(names, "/", &rest); name;
	     name = strtok_r(NULL, "/", &rest)) {
		auto_close int parent = TAKE_FD(dir);
		struct files_entry old = {.dir = parent, .name = name, .path = name};
		bool may_be_file = !*rest && !into;

		if (fstatat(parent, name, &old.st, AT_SYMLINK_NOFOLLOW) < 0)
			return errno == ENOENT;
		if (may_be_file && S_ISREG(old.st.st_mode))
			return true;
		if (!can_hide(&created, &old))
			return false;
		/* Without the directory, a first match could become a file and fail the second. */
		if (may_be_file &&
		    (copy->items.n > 1 || path_has_wildcards(str_or_empty(copy->items.v->path))))
			return false;
		dir = root_open(parent, name, O_PATH | O_DIRECTORY);
	}
	return true;
}

/* Compares the directories that both trees have. Their depth is limited as in any layer. */
static bool dir_fits(int layer, int below, struct cancel *cancel)
{
	auto_dir_names names = {0};
	bool fits = dir_names_read(layer, LIMIT_COPY_NAMES, &names) == 0;

	for (size_t i = 0; fits && i < names.n; i++) {
		struct files_entry old = {.dir = below, .name = names.v[i], .path = names.v[i]};
		struct stat new;

		if (fstatat(below, old.name, &old.st, AT_SYMLINK_NOFOLLOW) < 0) {
			fits = errno == ENOENT;
			continue;
		}
		fits = !cancel_is_signaled(cancel) &&
		       fstatat(layer, old.name, &new, AT_SYMLINK_NOFOLLOW) == 0 &&
		       can_hide(&new, &old);
		if (fits && S_ISDIR(new.st_mode)) {
			auto_close int upper = root_open(layer, old.name, O_PATH | O_DIRECTORY);
			auto_close int lower = root_open(below, old.name, O_PATH | O_DIRECTORY);

			fits = dir_fits(upper, lower, cancel);
		}
	}
	return fits;
}

int files_can_link(const struct build_job *job, const struct plan_copy *copy,
		   const struct build_state *parent, const struct build_state *layer, struct err *e)
{
	const char *owner = str_or_empty(copy->chown);
	auto_close int below = -1, above = -1;
	int rc;

	/* The names of users and groups come from the parent. */
	if (!copy->link || owner[strspn(owner, "0123456789:")])
		return 0;
	if (!parent->chain[0])
		return 1;
	rc = cache_handle_mount(job->handle, parent, &below, NULL, e);
	if (rc == 0 && layer)
		rc = cache_handle_mount(job->handle, layer, &above, NULL, e);
	if (rc < 0)
		return rc;
	if (layer ? dir_fits(above, below, job->cancel) : dest_fits(copy, below))
		return 1;
	return cancel_check(job->cancel, e);
}
