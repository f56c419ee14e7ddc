/*
 * `save` and `export`.
 *
 * Both download an archive from the daemon to standard output or to a file.
 */
#include "base/file.h"
#include "base/mem.h"
#include "cli/call.h"
#include "cli/image/archive_file.h"
#include "cli/image/image.h"

static int output_take(const void *p, size_t len, void *data)
{
	return file_write_fd(((struct archive_file *)data)->fd, p, len);
}

static int archive_get(struct cli *c, const struct flags *f, const char *path)
{
	struct archive_file o;
	struct err e = ERR_INIT;
	int rc = archive_file_open(&o, flag_text(f, "output"), &e);

	if (rc == 0)
		rc = call_stream(c, path, output_take, &o, &e);
	rc = archive_file_close(&o, rc, &e);
	return rc < 0 ? cli_fail(c, &e) : 0;
}

int cli_save(struct cli *c, const struct flags *f)
{
	auto_buf path = CALL_PATH;

	path_add(&path, "/images/get");
	for (size_t i = 0; i < f->n_args; i++)
		path_query(&path, "names", f->args[i]);
	platform_add(&path, flag_text(f, "platform"));
	return archive_get(c, f, buf_text(&path));
}

int cli_export(struct cli *c, const struct flags *f)
{
	auto_buf path = CALL_PATH;

	path_add(&path, "/containers/%/export", f->args[0]);
	return archive_get(c, f, buf_text(&path));
}
