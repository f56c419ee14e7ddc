/*
 * COPY, ADD and WORKDIR as steps: each mounts one workspace, changes it and commits it. See
 * files.h.
 */
#include "builder/files/files.h"

#include <fcntl.h>

#include "builder/files/chmod.h"
#include "builder/files/copier.h"

static int item_copy_match(void *arg, const struct files_match *m, struct err *e)
{
	return copier_match(arg, m, e);
}

static int item_add_match(void *arg, const struct files_match *m, struct err *e)
{
	int rc = copier_unpack(arg, m, e);

	return rc == 0 ? copier_match(arg, m, e) : MIN_OF(rc, 0);
}

static int item_copy(struct copy_options *o, const struct plan_copy *copy,
		     const struct plan_copy_item *item, const struct build_tree *tree,
		     struct err *e)
{
	if (!tree)
		return copier_document(o, &item->file, e);
	return files_select(
		&(struct files_selection){.root = tree->root,
					  .path = item->path,
					  .copy = copy,
					  .cancel = o->cancel,
					  .each = item->unpack ? item_add_match : item_copy_match,
					  .arg = o},
		e);
}

/* Resolves --chown in `root`, or in `parent` if the copy is made on top of nothing. */
static int copy_owner(const struct build_job *job, const struct plan_copy *copy,
		      const struct build_state *parent, int root, struct files_owner *ret,
		      struct err *e)
{
	auto_close int mounted = -1;
	int rc = 0;

	if (copy->link && root_owner_has_names(copy->chown))
		rc = lease_mount(job->lease, parent, &mounted, NULL, e);
	return rc < 0 ? rc : root_owner(mounted >= 0 ? mounted : root, copy->chown, ret, e);
}

static int copy_items(const struct build_job *job, const struct plan_copy *copy,
		      const struct build_tree *const *trees, const struct build_state *parent,
		      struct build_workspace *w, struct err *e)
{
	auto_close int root = -1, upper = open(w->upper, O_PATH | O_DIRECTORY | O_CLOEXEC);
	int rc = workspace_mount(w, &root, e);
	struct copy_options o = {.root = root,
				 .upper = upper,
				 .dest = copy->dest,
				 .chmod = str_is_set(copy->chmod) ? copy->chmod : NULL,
				 .cancel = job->cancel};

	if (rc == 0)
		rc = copy_owner(job, copy, parent, root, &o.owner, e);
	for (size_t i = 0; rc == 0 && i < copy->items.n; i++)
		rc = item_copy(&o, copy, &copy->items.v[i], trees[i], e);
	return rc;
}

int files_copy(const struct build_job *job, const struct plan_copy *copy,
	       const struct build_tree *const *trees, const struct build_state *parent,
	       struct build_state *ret, struct err *e)
{
	static const struct build_state empty;
	auto_workspace w = {0};
	int rc;

	if (str_is_set(copy->chmod) && !chmod_apply(copy->chmod, &(mode_t){0}))
		return err_set(e, -EINVAL,
			       "invalid chmod parameter: '%.100s'; use an octal number up to 7777, "
			       "or clauses such as u+x,go=rX",
			       copy->chmod);
	rc = workspace_open(job->lease, copy->link ? &empty : parent, &w, e);
	if (rc == 0)
		rc = copy_items(job, copy, trees, parent, &w, e);
	return rc < 0 ? rc : workspace_commit(&w, job->request->epoch_s, job->cancel, ret, e);
}

static int mkdir_in(struct build_workspace *w, const struct plan_mkdir *mkdir, struct err *e)
{
	auto_close int root = -1;
	auto_free char *real = NULL;
	struct files_owner owner;
	int rc = workspace_mount(w, &root, e);

	if (rc == 0)
		rc = root_owner(root, mkdir->user, &owner, e);
	if (rc == 0)
		rc = root_resolve(root, mkdir->path, &real, e);
	return rc != 0 ? rc : root_make_dir(root, real, &owner, e);
}

int files_mkdir(const struct build_job *job, const struct plan_mkdir *mkdir,
		const struct build_state *parent, struct build_state *ret, struct err *e)
{
	auto_workspace w = {0};
	int rc = workspace_open(job->lease, parent, &w, e);

	if (rc == 0)
		rc = mkdir_in(&w, mkdir, e);
	return rc < 0 ? rc : workspace_commit(&w, job->request->epoch_s, job->cancel, ret, e);
}

static int dir_copy_match(void *arg, const struct files_match *m, struct err *e)
{
	if (!S_ISDIR(m->st.st_mode))
		return err_set(e, -ENOTDIR, "/%.300s is not a directory", m->path);
	return copier_match(arg, m, e);
}

int files_copy_dir(const struct build_tree *tree, const char *path, int dir, struct cancel *cancel,
		   struct err *e)
{
	struct copy_options o = {
		.root = dir, .upper = -1, .dest = "/", .with_top = true, .cancel = cancel};
	const struct files_selection selection = {.root = tree->root,
						  .path = path,
						  .cancel = cancel,
						  .each = dir_copy_match,
						  .arg = &o};

	return files_select(&selection, e);
}
