/*
 * `save` and `export`.
 *
 * Both download an archive from the daemon to standard output or to a file. The file is renamed
 * into place only when it is complete.
 */
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/mem.h"
#include "cli/call.h"
#include "cli/image/image.h"

struct output {
	const char *path; /* NULL for standard output */
	char *part;       /* temporary file, renamed to `path` on success */
	int fd;
};

static int output_take(const void *p, size_t len, void *data)
{
	return file_write_fd(((struct output *)data)->fd, p, len);
}

/* Opens the output. A special file, such as /dev/null or a pipe, is written directly. */
static int output_open(struct output *o, struct err *e)
{
	struct stat st;

	if (!o->path && isatty(STDOUT_FILENO))
		return err_set(e, -EINVAL,
			       "cowardly refusing to save to a terminal. Use the -o flag or "
			       "redirect");
	if (!o->path) {
		o->fd = dup(STDOUT_FILENO);
	} else if (stat(o->path, &st) == 0 && !S_ISREG(st.st_mode)) {
		o->fd = open(o->path, O_WRONLY | O_CLOEXEC);
	} else {
		o->part = xasprintf("%s.part-%d", o->path, (int)getpid());
		o->fd = open(o->part, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);
	}
	return o->fd < 0 ? err_sys(e, "cannot write %s", o->path ? o->path : "standard output") : 0;
}

static int output_close(struct output *o, int rc, struct err *e)
{
	if (o->fd >= 0 && close(o->fd) < 0 && rc == 0)
		rc = err_sys(e, "cannot write %s", o->path ? o->path : "standard output");
	if (o->part && rc == 0 && rename(o->part, o->path) < 0)
		rc = err_sys(e, "cannot create %s", o->path);
	if (o->part && o->fd >= 0 && rc < 0)
		(void)unlink(o->part);
	free(o->part);
	return rc;
}

static int archive_call(struct cli *c, const char *path, struct output *o, struct err *e)
{
	struct http_call call = {.method = "GET", .path = path, .sink = output_take, .data = o};
	struct http_client *http;
	struct http_answer answer;
	int rc = call_client(c, &http, e);

	if (rc == 0)
		rc = http_client_call(http, &call, &answer, e);
	if (rc < 0)
		return rc;
	rc = call_refusal(&answer, e);
	http_answer_done(&answer);
	return rc;
}

static int archive_get(struct cli *c, const struct flags *f, const char *path)
{
	struct output o = {.path = flag_text(f, "output"), .fd = -1};
	struct err e = ERR_INIT;
	int rc = output_open(&o, &e);

	if (rc == 0)
		rc = archive_call(c, path, &o, &e);
	rc = output_close(&o, rc, &e);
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
