/*
 * Sends a file or directory of a snapshot. See file.h.
 *
 * The response begins with restic's first byte, so that earlier errors have a message. It ends
 * regularly only once restic has succeeded, and is cut off otherwise.
 *
 * A prune can make restic start again. Its output is then the same, so the bytes that have been
 * sent are skipped. The exception is the end marker of an archive, which restic also writes when it
 * ends early. The last bytes are therefore held back until restic has succeeded.
 */
#include "api/backup/file.h"

#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <sys/stat.h>

#include "agent/engine/engine.h"
#include "api/backup/routes.h"
#include "api/cluster/volumes/slots.h"
#include "api/error.h"
#include "base/clock.h"
#include "base/limits/daemon.h"
#include "base/limits/swarm/backup_file.h"
#include "base/log.h"
#include "base/path/path_pattern.h"
#include "base/str.h"
#include "base/text/base64.h"
#include "model/host/path_stat.h"
#include "model/wire/backup/backup_file.h"

#define PIPE_BYTES (1 << 20) /* restic writes blobs of about this size */
#define HELD_BYTES 1024u     /* the end marker of a tar archive */

struct backup_download {
	struct backup_request *b;
	char *path; /* in the container */
	char *name; /* in the snapshot, or NULL if it has only mounts below the path */
	char *type; /* as restic names it, or NULL if it was not found */
	struct backup_file file;

	int pipe; /* from restic, or -1 */
	uv_poll_t poll;
	bool drained; /* nothing more is read from the pipe */
	char *piece;
	size_t pending; /* bytes of `piece` that the stream has not taken */
	size_t held;    /* bytes after those, which are held back */
	uint64_t bytes; /* that the stream has taken, or that are pending */
	uint64_t skip;  /* bytes that a restarted restic has yet to repeat */
	struct http_stream *stream;
};

static void download_on_closed(uv_handle_t *handle)
{
	struct backup_download *d = handle->data;

	fd_close_at(&d->pipe);
	free(d);
}

void backup_download_free(struct backup_download *d)
{
	free(d->path);
	free(d->name);
	free(d->type);
	free(d->piece);
	table_done(&backup_file_table, &d->file);
	if (d->pipe >= 0)
		uv_close((uv_handle_t *)&d->poll, download_on_closed);
	else
		free(d);
}

/* ---- The content ---- */

static void download_on_drain(struct http_stream *stream, void *data);

static void response_begin(struct backup_download *d)
{
	struct http_req *http = d->b->r->http;
	auto_buf json = BUF_INIT(LIMIT_HTTP_ANSWER);
	auto_free char *value = NULL;

	(void)json_write(&backup_file_table, &d->file, &json);
	value = base64_encode(json.p, json.len);
	http_reply_header(http, BACKUP_FILE_HEADER, value);
	http_reply_header(http, "Cache-Control", "no-store");
	http_reply_header(http, "Content-Disposition", "attachment"); /* the web UI's origin */
	d->stream = http_reply_stream(
		http, 200, d->file.directory ? "application/x-tar" : "application/octet-stream", 0);
	http_stream_on_drain(d->stream, download_on_drain, d);
}

/* Ends the response, which frees `d`, once restic has exited and its output has been passed on. */
static void download_finish(struct backup_download *d)
{
	struct api_req *r = d->b->r;

	if (d->b->restic || !d->drained)
		return;
	if (!r->err.code && !d->file.directory && d->bytes != d->file.size)
		(void)err_set(&r->err, -EIO,
			      "restic has sent %" PRIu64 " of its %" PRIu64
			      " bytes; run `shoal backup check`",
			      d->bytes, d->file.size);
	if (r->err.code)
		(void)err_wrap(&r->err, "cannot read the file from snapshot %.8s",
			       d->file.snapshot);
	if (!r->err.code && !d->stream)
		response_begin(d);
	if (!d->stream)
		api_reply_error(r, &r->err);
	else if (r->err.code)
		http_stream_fail(d->stream);
	else
		http_stream_end(d->stream);
}

static void download_stop(struct backup_download *d, int code)
{
	(void)uv_poll_stop(&d->poll);
	d->drained = true;
	if (code && !d->b->r->err.code)
		(void)err_code(&d->b->r->err, code, "cannot pass on restic's output");
	if (code && d->b->restic)
		engine_restic_cancel(d->b->restic);
	download_finish(d);
}

void backup_download_cancel(struct backup_download *d)
{
	if (d->pipe >= 0 && !d->drained)
		download_stop(d, -ECANCELED);
}

static void download_on_readable(uv_poll_t *poll, int status, int events);

/* Queues the piece. Nothing is read while the client's queue is full. */
static void piece_send(struct backup_download *d)
{
	int rc = http_stream_write(d->stream, d->piece, d->pending);

	if (rc == 0) {
		memmove(d->piece, d->piece + d->pending, d->held);
		d->pending = 0;
	} else if (rc == -ENOBUFS) {
		(void)uv_poll_stop(&d->poll);
	} else {
		download_stop(d, rc);
	}
}

static void download_on_drain(struct http_stream *stream, void *data)
{
	struct backup_download *d = data;

	if (d->drained || !d->pending)
		return;
	(void)uv_poll_start(&d->poll, UV_READABLE, download_on_readable);
	piece_send(d);
}

static void download_on_readable(uv_poll_t *poll, int status, int events)
{
	struct backup_download *d = poll->data;
	const size_t space = LIMIT_HTTP_PIECE - d->held;
	ssize_t n = read(d->pipe, d->piece + d->held, d->skip ? MIN_OF(d->skip, space) : space);
	size_t length;

	if (n < 0 && (errno == EAGAIN || errno == EINTR) && status == 0)
		return;
	/* The run keeps the pipe open until it has reported its result. */
	if (n < 0 || (n == 0 && (!d->held || d->b->r->err.code))) {
		download_stop(d, n < 0 ? -errno : 0);
		return;
	}
	if (d->skip) {
		d->skip -= (uint64_t)n;
		return;
	}
	if (!d->stream)
		response_begin(d);
	length = d->held + (size_t)n;
	d->held = n ? MIN_OF(length, (size_t)HELD_BYTES) : 0;
	d->pending = length - d->held;
	d->bytes += d->pending;
	if (d->pending)
		piece_send(d);
}

/* Discards the output of the previous restic that has not been sent. */
static void dump_on_restart(void *arg)
{
	struct backup_download *d = ((struct backup_request *)arg)->download;
	char discarded[PIPE_BUF];

	while (read(d->pipe, discarded, sizeof discarded) > 0)
		continue;
	d->held = 0;
	d->skip = d->bytes;
}

static void dump_on_done(void *arg, int status, struct buf *output, const struct err *e)
{
	struct backup_request *b = arg;

	b->restic = NULL;
	if (status < 0 && !b->r->err.code) {
		/* A response that has begun cannot have the reason. */
		log_warn("cannot read a file from snapshot %.8s: %s", b->download->file.snapshot,
			 err_text(e));
		backup_failure_explain(b, e, &b->r->err);
	}
	download_finish(b->download);
}

/* Opens the pipe. Returns restic's end, which blocks and which the caller closes, or -errno. */
static int pipe_open(struct backup_download *d, struct err *e)
{
	auto_close int ours = -1, theirs = -1;
	int ends[2], rc;

	if (pipe2(ends, O_CLOEXEC) < 0)
		return err_sys(e, "cannot start restic");
	ours = ends[0];
	theirs = ends[1];
	(void)fcntl(ours, F_SETPIPE_SZ, PIPE_BYTES);
	rc = uv_poll_init(engine_loop(d->b->swarm->engine), &d->poll, ours);
	if (rc < 0)
		return err_code(e, rc, "cannot start restic");
	d->poll.data = d;
	d->pipe = TAKE_FD(ours);
	d->piece = xmalloc(LIMIT_HTTP_PIECE);
	(void)uv_poll_start(&d->poll, UV_READABLE, download_on_readable);
	return TAKE_FD(theirs);
}

static void dump_start(struct backup_request *b)
{
	struct backup_download *d = b->download;
	auto_close int output = -1;

	if (!d->type)
		(void)err_set(&b->r->err, -ENOENT,
			      "snapshot %.8s has no %.200s, unless that is behind a symbolic link; "
			      "`shoal backup ls` lists the other snapshots",
			      d->file.snapshot, d->path);
	else if (!d->file.directory && !str_same(d->type, "file"))
		(void)err_set(&b->r->err, -EINVAL, "%.200s is a %s in snapshot %.8s; copy %s",
			      d->path,
			      str_same(d->type, "symlink") ? "symbolic link" : "special file",
			      d->file.snapshot, "a regular file or a directory");
	else
		output = pipe_open(d, &b->r->err);
	if (output < 0) {
		api_reply_error(b->r, &b->r->err);
		return;
	}
	b->restic = engine_restic_run(b->swarm->engine,
				      &(struct restic_command){.repository = &b->access.repository,
							       .op = RESTIC_DUMP,
							       .id = d->file.snapshot,
							       .file = d->name + 1,
							       .output_fd = &output,
							       .restarts = dump_on_restart,
							       .done = dump_on_done,
							       .arg = b});
}

/* ---- The description ---- */

static uint32_t path_depth(const char *path)
{
	uint32_t ret = 0;

	for (; *path; path++)
		ret += *path == '/';
	return ret;
}

static const char *node_text(const json_t *node, const char *key)
{
	return str_or_empty(json_string_value(json_object_get(node, key)));
}

static json_int_t node_number(const json_t *node, const char *key)
{
	return json_integer_value(json_object_get(node, key));
}

/* Describes the path itself. A command that is repeated starts the count again. */
static void top_read(struct backup_download *d, const json_t *node)
{
	const uint32_t mode = (uint32_t)node_number(node, "mode"); /* Go's fs.FileMode */
	struct backup_file *f = &d->file;

	str_set(&d->type, node_text(node, "type"));
	f->directory = str_same(d->type, "dir");
	f->mode = (mode & 0777) | (mode & PATH_MODE_SETUID ? S_ISUID : 0) |
		  (mode & PATH_MODE_SETGID ? S_ISGID : 0) | (mode & PATH_MODE_STICKY ? S_ISVTX : 0);
	f->uid = node_number(node, "uid");
	f->gid = node_number(node, "gid");
	f->size = (uint64_t)node_number(node, "size");
	(void)time_parse(node_text(node, "mtime"), &f->mtime);
	f->members = 0;
	strs_done(&f->special);
}

/* Counts what `restic dump` will send. Names that are not UTF-8 are altered in this JSON. */
static void listing_on_line(void *arg, const char *line)
{
	static const char *const archived[] = {"file", "dir", "symlink", NULL};
	struct backup_download *d = ((struct backup_request *)arg)->download;
	json_auto_t *node = json_loads(line, 0, NULL);
	const uint32_t depth = path_depth(node_text(node, "path"));
	const bool special = !str_is_one_of(node_text(node, "type"), archived);

	if (depth == d->file.depth)
		top_read(d, node);
	if (depth <= d->file.depth || (special && depth > d->file.depth + 1))
		return;
	d->file.members++;
	if (special && d->file.special.n < LIMIT_BACKUP_FILE_SPECIAL)
		strs_add(&d->file.special, node_text(node, "name"));
}

/* ---- The request ---- */

/* Files are as sensitive as a shell in the service's tasks, and need the same rights. */
static int reader_check(const struct api_req *r, const struct store *store,
			const struct service *svc, struct err *e)
{
	const struct task next = {.o.id = (char *)"",
				  .service = svc->o.id,
				  .template_version = svc->template_version};

	if (access_exec_check(r->token, store, &next, NULL) == 0)
		return 0;
	return err_set(e, -EACCES,
		       "permission denied: the backups of %s can be read only by a token that may "
		       "run a command in its tasks, which needs the grant exec",
		       svc->spec.name);
}

static void file_find(struct backup_request *b)
{
	struct backup_download *d = b->download;
	struct api_req *r = b->r;
	struct manager *m = api_manager(r);
	const struct service *svc = m ? api_find(r, m, KIND_SERVICE) : NULL;
	const struct restic_snapshot *chosen = NULL;
	uint64_t slot;

	if (!svc)
		return;
	(void)api_slot_arg(r, &slot);
	if (reader_check(r, manager_store(m), svc, &r->err) == 0)
		chosen = backup_slot_snapshot_choose(b, manager_store(m), svc, slot);
	if (!chosen || snapshot_file_find(chosen, svc, slot, d->path, &d->name, &d->file.mounts,
					  &r->err) < 0) {
		api_reply_error(r, &r->err);
		return;
	}
	d->file.snapshot = xstrdup(chosen->id);
	d->file.taken = chosen->time;
	if (!d->name) {
		d->file.directory = d->drained = true;
		d->file.mode = 0755;
		d->file.mtime = chosen->time;
		download_finish(d);
		return;
	}
	d->file.depth = path_depth(d->name);
	backup_command(b,
		       &(struct restic_command){.op = RESTIC_LS,
						.id = d->file.snapshot,
						.file = d->name + 1,
						.line = listing_on_line},
		       0, dump_start);
}

void backup_file_ready(struct api_req *r, struct manager *m)
{
	const char *path = str_or_empty(http_req_arg(r->http, "path"));
	auto_free char *absolute = xasprintf("/%s", path);
	const struct service *svc = api_find(r, m, KIND_SERVICE);
	struct backup_request *b;

	if (!svc)
		return;
	if (!*path || strlen(path) >= PATH_MAX) {
		api_reply_fail(r, -EINVAL, "invalid path: it must have 1 to %d bytes",
			       PATH_MAX - 1);
	} else if (api_slot_arg(r, &(uint64_t){0}) < 0 ||
		   reader_check(r, manager_store(m), svc, &r->err) < 0) {
		api_reply_error(r, &r->err);
	} else if ((b = backup_download_request_new(r, m))) {
		b->download = xmalloc(sizeof *b->download);
		*b->download = (struct backup_download){
			.b = b, .path = path_normalize(absolute), .pipe = -1};
		backup_list_readable(b, file_find);
	}
}
