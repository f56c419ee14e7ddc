/*
 * The local inputs of a build. See inputs.h.
 */
#include "cli/build/inputs.h"

#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/id.h"
#include "base/limits/build/client.h"
#include "base/tar/tar.h"
#include "base/tar/tar_detect.h"

#define DOCKERFILE "Dockerfile"
#define CANCEL_CHECK_MS 100

static bool is_stdin(const char *path)
{
	return path && strcmp(path, "-") == 0;
}

ssize_t build_stdin_read(void *p, size_t n, struct cancel *cancel, struct err *e)
{
	for (;;) {
		struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
		ssize_t got;

		if (cancel_check(cancel, e) < 0)
			return -ECANCELED;
		if (poll(&input, 1, CANCEL_CHECK_MS) <= 0)
			continue;
		got = read(STDIN_FILENO, p, n);
		if (got >= 0)
			return got;
		if (errno != EINTR && errno != EAGAIN)
			return err_sys(e, "cannot read standard input");
	}
}

static int too_large(const char *what, struct err *e)
{
	return err_set(e, -EMSGSIZE, "failed to read dockerfile: %s is larger than %u MiB", what,
		       LIMIT_CLIENT_DOCKERFILE >> 20);
}

/* Reads standard input until it ends or `ret` has at least `enough` bytes. */
static int stdin_fill(struct buf *ret, size_t enough, struct cancel *cancel, struct err *e)
{
	char chunk[16 << 10];
	ssize_t n = 1;

	while (ret->len < enough && (n = build_stdin_read(chunk, sizeof chunk, cancel, e)) > 0)
		if (buf_add(ret, chunk, (size_t)n) < 0)
			return too_large("standard input", e);
	return n < 0 ? (int)n : 0;
}

/* Returns the directory's descriptor, which `in` owns, or -errno. */
static int directory_add(struct build_inputs *in, const char *name, const char *path, struct err *e)
{
	int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0 && errno == ENOENT)
		return err_set(e, -ENOENT, "unable to prepare context: path \"%s\" not found",
			       path);
	if (fd < 0)
		return err_sys(e, "unable to prepare context: cannot open %s", path);
	*LIST_ADD(&in->directories) = (struct build_directory){xstrdup(name), fd};
	return fd;
}

/* Like directory_add(), for a new private directory. */
static int scratch_add(struct build_inputs *in, const char *name, struct err *e)
{
	const char *tmp = str_is_set(getenv("TMPDIR")) ? getenv("TMPDIR") : "/tmp";
	auto_free char *path = NULL;

	if (!in->scratch) {
		auto_free char *pattern = xasprintf("%s/shoal-build-XXXXXX", tmp);

		if (!mkdtemp(pattern))
			return err_sys(e, "cannot create a temporary directory in %s", tmp);
		in->scratch = TAKE_PTR(pattern);
	}
	path = xasprintf("%s/%s", in->scratch, name);
	if (mkdir(path, 0700) < 0)
		return err_sys(e, "cannot create %s", path);
	return directory_add(in, name, path, e);
}

static int scratch_write(int dir, const char *name, const struct buf *text, struct err *e)
{
	int rc = file_write_unsynced(dir, name, buf_text(text), text->len, 0600);

	return rc < 0 ? err_code(e, rc, "cannot create a temporary copy of %s", name) : 0;
}

/* Offers `text` as the Dockerfile. Returns the descriptor of its directory, or -errno. */
static int dockerfile_offer(struct build_inputs *in, struct build_spec *s, const char *name,
			    const struct buf *text, struct err *e)
{
	int dir = scratch_add(in, "dockerfile", e);

	if (dir < 0 || scratch_write(dir, name, text, e) < 0)
		return e->code;
	bk_attr_set(&s->request, "", "filename", name);
	bk_attr_set(&s->request, "", "dockerfilekey", "dockerfile");
	return dir;
}

static int read_failed(int rc, const char *path, struct err *e)
{
	if (rc == -EMSGSIZE)
		return too_large(path, e);
	if (rc == -ENOENT)
		return err_set(e, rc,
			       "failed to read dockerfile: open %s: no such file or directory",
			       path);
	return err_code(e, rc, "failed to read dockerfile: open %s", path);
}

/* Offers the file at `path`, and its own ignore file if it has one. */
static int dockerfile_copy(struct build_inputs *in, struct build_spec *s, const char *path,
			   struct err *e)
{
	auto_free char *ignore_path = xasprintf("%s.dockerignore", path);
	auto_buf text = BUF_INIT(LIMIT_CLIENT_DOCKERFILE);
	int dir, rc = file_read_at(AT_FDCWD, path, &text);

	if (rc < 0)
		return read_failed(rc, path, e);
	dir = dockerfile_offer(in, s, basename(path), &text, e);
	if (dir < 0)
		return dir;
	buf_reset(&text);
	rc = file_read_at(AT_FDCWD, ignore_path, &text);
	if (rc < 0)
		return rc == -ENOENT ? 0 : read_failed(rc, ignore_path, e);
	return scratch_write(dir, basename(ignore_path), &text, e);
}

/* Finds the Dockerfile. With a context that is not `local`, a relative path lies within it. */
static int dockerfile_open(struct build_inputs *in, struct build_spec *s, bool local,
			   struct cancel *cancel, struct err *e)
{
	auto_buf text = BUF_INIT(LIMIT_CLIENT_DOCKERFILE);
	auto_free char *usual = NULL, *lower = NULL;

	if (s->dockerfile_text || is_stdin(s->dockerfile)) {
		if (s->dockerfile_text)
			(void)buf_adds(&text, s->dockerfile_text);
		else if (stdin_fill(&text, SIZE_MAX, cancel, e) < 0)
			return e->code;
		return dockerfile_offer(in, s, DOCKERFILE, &text, e) < 0 ? e->code : 0;
	}
	if (s->dockerfile && build_context_is_remote(s->dockerfile))
		return err_set(e, -ENOSYS,
			       "a URL as the Dockerfile is not supported; download it, or pipe it "
			       "to --file -");
	if (s->dockerfile && (local || s->dockerfile[0] == '/'))
		return dockerfile_copy(in, s, s->dockerfile, e);
	if (!local) {
		bk_attr_set(&s->request, "", "filename", s->dockerfile);
		return 0;
	}
	usual = xasprintf("%s/" DOCKERFILE, s->context);
	lower = xasprintf("%s/dockerfile", s->context);
	return dockerfile_copy(
		in, s, access(usual, F_OK) < 0 && access(lower, F_OK) == 0 ? lower : usual, e);
}

/* Standard input is either an archive of the context, or a Dockerfile that has none. */
static int stdin_open(struct build_inputs *in, struct build_spec *s, struct cancel *cancel,
		      struct err *e)
{
	struct buf *head = &in->upload_head;
	char id[ID_CLUSTER_LEN + 1];
	auto_free char *url = NULL;

	if (is_stdin(s->dockerfile))
		return err_set(e, -EINVAL,
			       "invalid argument: can't use stdin for both build context and "
			       "dockerfile");
	if (stdin_fill(head, TAR_BLOCK, cancel, e) < 0)
		return e->code;
	if (tar_detect(buf_text(head), head->len)) {
		id_cluster(id);
		in->upload_path = xasprintf("/%s", id);
		url = xasprintf("http://buildkit-session%s", in->upload_path);
		bk_attr_set(&s->request, "", "context", url);
		return dockerfile_open(in, s, false, cancel, e);
	}
	if (s->dockerfile)
		return err_set(e, -EINVAL,
			       "ambiguous Dockerfile source: both stdin and flag correspond to "
			       "Dockerfiles");
	if (stdin_fill(head, SIZE_MAX, cancel, e) < 0 || scratch_add(in, "context", e) < 0 ||
	    dockerfile_offer(in, s, DOCKERFILE, head, e) < 0)
		return e->code;
	return 0;
}

int build_inputs_open(struct build_inputs *in, struct build_spec *s, struct cancel *cancel,
		      struct err *e)
{
	bool remote = build_context_is_remote(s->context);

	*in = (struct build_inputs){.upload_head = BUF_INIT(LIMIT_CLIENT_DOCKERFILE)};
	build_context_key(s->context, in->key);
	LIST_EACH (named, &s->contexts)
		if (directory_add(in, named->key, named->value, e) < 0)
			return e->code;
	if (is_stdin(s->context))
		return stdin_open(in, s, cancel, e);
	if (remote)
		bk_attr_set(&s->request, "", "context", s->context);
	else if (directory_add(in, "context", s->context, e) < 0)
		return e->code;
	return dockerfile_open(in, s, !remote, cancel, e);
}

void build_inputs_close(struct build_inputs *in)
{
	LIST_EACH (d, &in->directories) {
		free(d->name);
		close(d->fd);
	}
	free(in->directories.v);
	if (in->scratch)
		(void)dir_remove(AT_FDCWD, in->scratch, NULL);
	free(in->scratch);
	free(in->upload_path);
	buf_done(&in->upload_head);
}
