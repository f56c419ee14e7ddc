/*
 * The directory of one checkout. See checkout.h.
 */
#include "agent/git/checkout.h"

#include <dirent.h>
#include <fcntl.h>
#include <string.h>

#include "base/file.h"
#include "base/id.h"
#include "base/log.h"
#include "runtime/container/jail/jail_tool.h"

#define CHECKOUTS "git"
/* These overrule the repository's attributes. Both could multiply the size of a file. */
#define ATTRIBUTES "* -ident -working-tree-encoding\n"

struct checkout *checkout_new(struct engine *engine)
{
	struct checkout *c = xcalloc(1, sizeof *c);
	uint64_t id;

	random_bytes(&id, sizeof id);
	c->engine = engine;
	c->root = xasprintf("%s/" CHECKOUTS "/%016llx", engine->config.data_root,
			    (unsigned long long)id);
	c->repository = xasprintf("%s/git", c->root);
	c->shown = (struct git_checkout){.dir = -1, .path = xasprintf("%s/tree", c->root)};
	engine_hold(engine);
	return c;
}

int checkout_create(struct checkout *c, struct err *e)
{
	auto_free char *info = xasprintf("%s/info", c->repository);
	auto_free char *attributes = xasprintf("%s/attributes", info);
	const char *const owned[] = {c->repository, c->shown.path, info, attributes};
	const uid_t uid = jail_tool_uid();
	int rc;

	if (dir_make(c->root, 0700, e) < 0 || dir_make(info, 0700, e) < 0 ||
	    dir_make(c->shown.path, 0755, e) < 0)
		return e->code;
	rc = file_write_unsynced(AT_FDCWD, attributes, ATTRIBUTES, strlen(ATTRIBUTES), 0600);
	if (rc < 0)
		return err_code(e, rc, "cannot write %s", attributes);
	for (size_t i = 0; i < ARRAY_LEN(owned); i++)
		if (chown(owned[i], uid, uid) < 0)
			return err_sys(e, "cannot change the owner of %s", owned[i]);
	c->shown.dir = open(c->shown.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	return c->shown.dir < 0 ? err_sys(e, "cannot open %s", c->shown.path) : 0;
}

static void checkout_remove(struct job *j)
{
	j->status = dir_remove(AT_FDCWD, container_of(j, struct checkout, removal)->root, &j->err);
}

static void checkout_on_removed(struct job *j)
{
	auto_free struct checkout *c = container_of(j, struct checkout, removal);

	if (j->status < 0)
		log_warn("cannot remove the checkout %s: %s", c->root, err_text(&j->err));
	free(c->shown.path);
	free(c->shown.subject);
	free(c->root);
	free(c->repository);
	engine_release(c->engine);
}

void engine_git_release(struct git_checkout *checkout)
{
	struct checkout *c;

	if (!checkout)
		return;
	c = container_of(checkout, struct checkout, shown);
	fd_close_at(&checkout->dir);
	c->removal = (struct job){.run = checkout_remove, .done = checkout_on_removed};
	engine_job_start(c->engine, &c->removal, JOB_LONG);
}

void checkouts_left_find(const struct engine *engine, struct strs *ret)
{
	auto_free char *path = xasprintf("%s/" CHECKOUTS, engine->config.data_root);
	DIR *dir = opendir(path);

	if (!dir)
		return;
	for (const struct dirent *d; (d = readdir(dir));)
		if (*d->d_name != '.')
			*LIST_ADD(ret) = xasprintf("%s/%s", path, d->d_name);
	closedir(dir);
}
