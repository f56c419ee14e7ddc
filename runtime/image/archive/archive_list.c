/*
 * Listing the members of an image archive. See archive_list.h.
 */
#include "runtime/image/archive/archive_list.h"

#include <limits.h>
#include <string.h>

static int member_report(const struct unpack_io *io, struct tar_reader *tar,
			 const struct tar_member *m, struct err *e)
{
	const struct unpack_report report = {.type = m->type,
					     .offset = tar_reader_offset(tar),
					     .size = (uint64_t)m->size,
					     .name = m->name,
					     .link = strlen(m->link) < PATH_MAX ? m->link : ""};

	if (strlen(m->name) >= PATH_MAX)
		return err_set(e, -EINVAL, "the name of an archive member is too long");
	if (m->type != TAR_FILE && m->type != TAR_HARDLINK && m->type != TAR_SYMLINK)
		return 0;
	if (tar_reader_is_sparse(tar))
		return err_set(e, -EINVAL,
			       "archive member %.200s is a sparse file, which is not supported",
			       m->name);
	(void)tar_reader_skip(tar);
	return io->report(io->arg, &report, e);
}

static int archive_list(const struct unpack_io *io, struct err *e)
{
	struct tar_reader *tar = tar_reader_new(io->input, io->arg);
	const struct tar_member *m;
	int rc = 0;

	while (rc == 0 && (rc = tar_reader_next(tar, &m, e)) > 0)
		rc = member_report(io, tar, m, e);
	tar_reader_free(tar);
	return rc;
}

const struct unpack_task archive_list_task = {"list", UNPACK_NO_FILES, archive_list};
