/*
 * COPY, ADD and WORKDIR as steps: each mounts one workspace, changes it and commits it. See
 * files.h.
 */
#include "builder/files/files.h"

#include <fcntl.h>

#include "builder/files/chmod.h"
#include "builder/files/copier.h"
#include "runtime/container/root/path.h"

/* A COPY or ADD that is running. */
struct copy_step {
	const struct build_job *job;
	const struct plan_copy *copy;
	struct copy_options options;
	size_t matches; /* of all items so far */
	bool unpack;    /* the current item may be an archive */
};

static int copy_match(void *arg, const struct files_match *m, struct err *e)
{
	struct copy_step *s = arg;
	int rc = s->unpack ? copier_unpack(&s->options, m, e) : 0;

	s->matches++;
	if (rc > 0 && (s->options.chmod || s->copy->exclude.n))
		return err_set(
			e, -EINVAL,
			"cannot apply %s to the members of the archive /%.200s; remove the "
			"option, or extract the archive in another stage and use COPY --from",
			s->options.chmod ? "--chmod" : "--exclude", m->path);
	return rc == 0 ? copier_match(&s->options, m, e) : MIN_OF(rc, 0);
}

static int copy_item(struct copy_step *s, const struct plan_copy_item *item,
		     const struct build_tree *tree, struct err *e)
{
	if (!tree) {
		s->matches++;
		return copier_document(&s->options, &item->file, e);
	}
	s->unpack = item->unpack;
	return files_select(&(struct files_selection){.root = tree->root,
						      .path = item->path,
						      .copy = s->copy,
						      .cancel = s->job->cancel,
						      .each = copy_match,
						      .arg = s},
			    e);
}

/* Resolves --chown. Unlike in BuildKit, which takes root, an unknown name is an error. */
static int copy_owner(struct copy_step *s, struct err *e)
{
	const char *chown = s->copy->chown;
	auto_free char *both = s->copy->same_group ? xasprintf("%s:%s", chown, chown) : NULL;
	int rc = root_owner(s->options.root, both ? both : chown, &s->options.owner, e);

	if (rc == 0 && both && s->options.owner.unknown) /* the user's primary group will do */
		rc = root_owner(s->options.root, chown, &s->options.owner, e);
	if (rc < 0 || !s->options.owner.unknown)
		return rc;
	return err_set(e, -EINVAL,
		       "--chown=%.100s names a user or group that the image lacks; create it in an "
		       "earlier step, or use a number",
		       chown);
}

/* Unlike BuildKit, the classic builder fails if there is no source, or one overwrites another. */
static int copy_check_classic(const struct copy_step *s, struct err *e)
{
	auto_close int dest = path_open(s->options.root, s->copy->dest, O_PATH | O_DIRECTORY, 0);

	if (s->matches == 0)
		return err_set(e, -ENOENT,
			       "no source files were specified: nothing matches %.200s; check the "
			       "pattern and .dockerignore",
			       s->copy->items.v[0].path);
	if (s->matches > 1 && dest < 0)
		return err_set(e, -ENOTDIR,
			       "cannot copy %zu sources to %.200s: with more than one source file, "
			       "the destination must be a directory and end with a /",
			       s->matches, s->copy->dest);
	return 0;
}

static int copy_items(struct copy_step *s, const struct build_tree *const *trees,
		      struct build_workspace *w, struct err *e)
{
	const struct plan_copy *copy = s->copy;
	auto_close int root = -1, upper = open(w->upper, O_PATH | O_DIRECTORY | O_CLOEXEC);
	int rc = workspace_mount(w, &root, e);

	s->options = (struct copy_options){.root = root,
					   .upper = upper,
					   .dest = copy->dest,
					   .classic = copy->classic,
					   .chmod = str_is_set(copy->chmod) ? copy->chmod : NULL,
					   .cancel = s->job->cancel};
	if (rc == 0)
		rc = copy_owner(s, e);
	for (size_t i = 0; rc == 0 && i < copy->items.n; i++)
		rc = copy_item(s, &copy->items.v[i], trees[i], e);
	if (rc == 0 && copy->classic)
		rc = copy_check_classic(s, e);
	return rc;
}

int files_copy(const struct build_job *job, const struct plan_copy *copy,
	       const struct build_tree *const *trees, const struct build_state *parent,
	       struct build_state *ret, struct err *e)
{
	static const struct build_state empty;
	struct copy_step step = {.job = job, .copy = copy};
	auto_workspace w = {0};
	int rc;

	if (str_is_set(copy->chmod) && !chmod_apply(copy->chmod, &(mode_t){0}))
		return err_set(e, -EINVAL,
			       "invalid chmod parameter: '%.100s'; use an octal number up to 7777, "
			       "or clauses such as u+x,go=rX",
			       copy->chmod);
	rc = workspace_open(job->handle, copy->link ? &empty : parent, &w, e);
	if (rc == 0)
		rc = copy_items(&step, trees, &w, e);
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
	return rc != 0 ? rc : root_make_dir(root, real, 0755, &owner, e);
}

int files_mkdir(const struct build_job *job, const struct plan_mkdir *mkdir,
		const struct build_state *parent, struct build_state *ret, struct err *e)
{
	auto_workspace w = {0};
	int rc = workspace_open(job->handle, parent, &w, e);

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
