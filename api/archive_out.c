/*
 * Streaming of archive responses. See archive_out.h.
 */
#include "api/archive_out.h"

#include "api/error.h"
#include "api/router.h"
#include "base/limits/daemon.h"
#include "base/log.h"

struct archive_out {
	struct engine_archive *archive;
	struct http_stream *stream; /* NULL once it has ended */
	struct buf waiting;         /* a chunk that did not fit into the client's queue */
};

static void archive_out_free(void *state)
{
	struct archive_out *g = state;

	buf_done(&g->waiting);
	free(g);
}

static void archive_out_end(struct archive_out *g, bool whole)
{
	struct http_stream *stream = TAKE_PTR(g->stream);

	engine_archive_close(TAKE_PTR(g->archive));
	if (whole)
		http_stream_end(stream);
	else
		http_stream_abort(stream);
}

static void archive_out_gone(struct api_req *r)
{
	struct archive_out *g = api_req_state(r);

	if (g->stream)
		archive_out_end(g, false);
}

static void on_piece(void *arg, int status, const struct buf *piece, const struct err *e)
{
	struct archive_out *g = arg;
	int rc;

	if (status < 0)
		log_warn("cannot send the rest of an archive: %s", err_text(e));
	if (status <= 0) {
		archive_out_end(g, status == 0);
		return;
	}
	rc = http_stream_write(g->stream, piece->p, piece->len);
	if (rc == -ENOBUFS)
		(void)buf_join(&g->waiting, piece);
	else if (rc == 0)
		engine_archive_next(g->archive, on_piece, g);
	else
		archive_out_end(g, false);
}

static void on_drain(struct http_stream *st, void *data)
{
	struct archive_out *g = data;

	if (g->waiting.len == 0 || http_stream_write(st, g->waiting.p, g->waiting.len) < 0)
		return;
	buf_reset(&g->waiting);
	engine_archive_next(g->archive, on_piece, g);
}

void api_reply_archive(void *arg, int status, struct engine_archive *a, const struct err *e)
{
	struct api_req *r = arg;
	struct archive_out *g;

	if (status < 0) {
		api_reply_error(r, e);
		return;
	}
	if (http_req_is_gone(r->http)) {
		engine_archive_close(a);
		api_reply_fail(r, -ECONNRESET, "the client disconnected");
		return;
	}
	g = xcalloc(1, sizeof *g);
	g->archive = a;
	buf_init(&g->waiting, LIMIT_HTTP_STREAM);
	api_req_own(r, g, archive_out_gone, archive_out_free);
	g->stream = http_reply_stream(r->http, 200, "application/x-tar", 0);
	http_stream_on_drain(g->stream, on_drain, g);
	engine_archive_next(a, on_piece, g);
}
