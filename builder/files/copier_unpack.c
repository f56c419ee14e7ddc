/*
 * Extracting the archives of ADD, through the tasks of extract.h. See copier.h.
 */
#include <fcntl.h>

#include "builder/files/copier.h"
#include "builder/files/extract.h"
#include "runtime/image/layer/blob.h"

/* Runs the job over the archive, from its start. */
static int archive_run(const struct blob_source *from, struct unpack_job job, struct err *e)
{
	auto_blob *blob = NULL;
	int rc = blob_open(from, &blob, e);

	job.input = blob_tar_input;
	job.arg = blob;
	job.check = from->check;
	return rc < 0 ? rc : unpack_run(&job, e);
}

/* As in Docker, a file is an archive if its first member can be read, whatever its name. */
static int archive_probe(const struct blob_source *from, struct err *e)
{
	struct err why = ERR_INIT;
	char start[TAR_BLOCK];
	ssize_t n = pread(from->fd, start, sizeof start, 0);
	int rc;

	if (n < 0)
		return err_sys(e, "cannot read the archive");
	if (!tar_detect(start, (size_t)n))
		return 0;
	rc = archive_run(from, (struct unpack_job){.task = &extract_probe_task}, &why);
	if (rc == -EBADMSG || rc == -EMSGSIZE)
		return 0;
	return rc < 0 ? err_set(e, rc, "%s", err_text(&why)) : 1;
}

static int archive_extract(const struct copy_options *o, const struct blob_source *from,
			   struct err *e)
{
	const struct extract_owner owner = {o->owner.set ? (int64_t)o->owner.uid : -1,
					    o->owner.gid};
	auto_free char *path = NULL;
	auto_close int dest = -1;
	int rc = root_resolve(o->root, o->dest, &path, e);

	if (rc == 0)
		rc = root_make_dir(o->root, path, 0755, &o->owner, e);
	if (rc < 0)
		return rc;
	dest = root_open(o->root, path, O_PATH | O_DIRECTORY);
	if (dest < 0)
		return err_code(e, dest, "cannot open directory /%.300s", path);
	return archive_run(from,
			   (struct unpack_job){.task = &extract_add_task,
					       .root = dest,
					       .params = &owner,
					       .params_size = sizeof owner},
			   e);
}

int copier_unpack(const struct copy_options *o, const struct files_match *m, struct err *e)
{
	CLEANUP(unpack_process_done) struct unpack_process decoder = {0};
	struct blob_source from = {.size = (uint64_t)m->st.st_size,
				   .check = {unpack_check_cancel, o->cancel},
				   .process = &decoder};
	auto_close int archive = -1;
	int rc;

	if (!S_ISREG(m->st.st_mode))
		return 0;
	from.fd = archive = root_open(m->root, m->real, O_RDONLY);
	if (archive < 0)
		return err_code(e, archive, "cannot read /%.300s", m->path);
	rc = archive_probe(&from, e);
	if (rc == 0)
		return cancel_check(o->cancel, e);
	if (rc > 0)
		rc = archive_extract(o, &from, e);
	return rc < 0 ? err_wrap(e, "cannot extract /%.200s", m->path) : 1;
}
