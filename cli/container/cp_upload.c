/*
 * `cp` into a container. See cp.h.
 */
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/tar/tar_pack.h"
#include "cli/container/cp.h"

struct cp_sender {
	struct cp *cp;
	struct tar_pack *pack;  /* NULL if the archive comes from standard input */
	struct tar_piece piece; /* what is left of the current piece */
	struct err *e;
};

static ssize_t sender_read_file(struct cp_sender *s, void *p, size_t len)
{
	ssize_t n;

	len = (size_t)MIN_OF((uint64_t)len, s->piece.file_len);
	n = read(s->piece.file, p, len);
	if (n < 0)
		return err_sys(s->e, "cannot read a file of %s", s->cp->source);
	if (n == 0) { /* the file has shrunk */
		memset(p, 0, len);
		n = (ssize_t)len;
	}
	s->piece.file_len -= (uint64_t)n;
	return n;
}

static ssize_t sender_read_pack(struct cp_sender *s, void *p, size_t len)
{
	while (!s->piece.len && !s->piece.file_len) {
		int rc = tar_pack_next(s->pack, &s->piece, s->e);

		if (rc <= 0)
			return rc;
	}
	if (!s->piece.len)
		return sender_read_file(s, p, len);
	len = MIN_OF(len, s->piece.len);
	memcpy(p, s->piece.p, len);
	s->piece.p += len;
	s->piece.len -= len;
	return (ssize_t)len;
}

static ssize_t sender_read(void *p, size_t len, void *data)
{
	struct cp_sender *s = data;
	ssize_t n = s->pack ? sender_read_pack(s, p, len) : read(STDIN_FILENO, p, len);

	if (n < 0)
		return s->pack ? n : err_sys(s->e, "cannot read standard input");
	cp_progress(s->cp, (size_t)n);
	return n;
}

static int sender_run(struct cp *cp, const char *dir, struct tar_pack *pack, struct err *e)
{
	struct cp_sender s = {.cp = cp, .pack = pack, .e = e};
	auto_buf path = CALL_PATH;

	cp_path_add(cp, dir, &path);
	path_query(&path, "noOverwriteDirNonDir", "true");
	if (cp->archive)
		path_query(&path, "copyUIDGID", "true");
	return cp_call(cp,
		       &(struct http_call){.method = "PUT",
					   .path = buf_text(&path),
					   .source = sender_read,
					   .data = &s},
		       e);
}

/* Follows a link at the destination, and replaces `*path`. Returns an enum cp_kind or -errno. */
static int remote_destination_find(const struct cp *cp, char **path, struct err *e)
{
	const uint32_t special = PATH_MODE_DEVICE | PATH_MODE_FIFO | PATH_MODE_SOCKET;
	struct path_stat st = {0};
	int rc = cp_stat(cp, *path, &st, e);
	uint32_t mode;

	if (rc == 1 && st.mode & PATH_MODE_SYMLINK && str_is_set(st.link_target)) {
		str_set(path, st.link_target);
		table_done(&path_stat_table, &st);
		st = (struct path_stat){0};
		rc = cp_stat(cp, *path, &st, e);
	}
	mode = st.mode;
	table_done(&path_stat_table, &st);
	if (rc <= 0)
		return rc < 0 ? rc : CP_MISSING;
	if (mode & special)
		return err_set(e, -EINVAL,
			       "destination \"%s:%s\" must be a directory or a regular file",
			       cp->container, cp->destination);
	return mode & PATH_MODE_DIR ? CP_DIRECTORY : CP_FILE;
}

static int upload_tree(struct cp *cp, const char *destination, enum cp_kind kind, struct err *e)
{
	auto_close int fd = open(cp->source, O_PATH | O_CLOEXEC | (cp->follow ? 0 : O_NOFOLLOW));
	CLEANUP(cp_plan_done) struct cp_plan plan = {0};
	auto_free char *cwd = NULL, *absolute = NULL, *name = NULL;
	struct tar_pack *pack;
	struct stat st;
	int rc;

	if (fd < 0 || fstat(fd, &st) < 0)
		return err_sys(e, "cannot open %s", cp->source);
	cwd = *cp->source == '/' ? NULL : getcwd(NULL, 0); /* gives ".." a name */
	absolute = xasprintf("%s/%s", str_or_empty(cwd), cp->source);
	name = cp_source_name(absolute);
	rc = cp_plan_make(name, S_ISDIR(st.st_mode), destination, kind, &plan, e);
	if (rc < 0)
		return rc;
	pack = tar_pack_new(TAKE_FD(fd), plan.name, 0);
	rc = sender_run(cp, plan.dir, pack, e);
	tar_pack_free(pack);
	return rc;
}

int cp_upload(struct cp *cp, struct err *e)
{
	auto_free char *destination = NULL;
	int kind;

	/* The daemon checks that the destination of an archive is a directory. */
	if (strcmp(cp->source, "-") == 0)
		return sender_run(cp, cp->destination, NULL, e);
	destination = xstrdup(cp->destination);
	kind = remote_destination_find(cp, &destination, e);
	return kind < 0 ? kind : upload_tree(cp, destination, (enum cp_kind)kind, e);
}
