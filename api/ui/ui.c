/*
 * Serves the files of the web UI. See ui.h.
 */
#include "api/ui/ui.h"

#define ZLIB_CONST
#include <string.h>
#include <zlib.h>

#include "api/error.h"
#include "api/ui/ui_files.h"
#include "base/http/http_peer.h"
#include "base/mem.h"

#define UI_PREFIX "/ui/"
#define UI_INDEX "index.html"
#define GZIP_WINDOW (MAX_WBITS + 16)
#define POLICY_BASE                                                                   \
	"default-src 'none'; script-src 'self'; connect-src 'self'; img-src 'self'; " \
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; style-src 'self'"

static const char *ui_file_type(const char *name)
{
	const char *extension = strrchr(name, '.');

	if (strcmp(extension, ".js") == 0)
		return "text/javascript; charset=utf-8";
	if (strcmp(extension, ".css") == 0)
		return "text/css; charset=utf-8";
	return strcmp(extension, ".svg") == 0 ? "image/svg+xml" : "text/html; charset=utf-8";
}

/* Finds the page, or "VERSION/NAME". */
static const struct ui_file *ui_file_find(const char *path)
{
	size_t n = strlen(ui_version);

	if (strncmp(path, ui_version, n) == 0 && path[n] == '/')
		path += n + 1;
	else if (strcmp(path, UI_INDEX) != 0)
		return NULL;
	for (const struct ui_file *f = ui_files; f->name; f++)
		if (strcmp(f->name, path) == 0)
			return f;
	return NULL;
}

/* This is for clients other than browsers, which all accept gzip. */
static void ui_file_inflate(const struct ui_file *f, struct buf *ret)
{
	auto_free unsigned char *text = xmalloc(f->len);
	z_stream z = {.next_in = f->gzip,
		      .avail_in = (uInt)f->gzip_len,
		      .next_out = text,
		      .avail_out = (uInt)f->len};

	if (inflateInit2(&z, GZIP_WINDOW) != Z_OK || inflate(&z, Z_FINISH) != Z_STREAM_END)
		abort(); /* out of memory, since the build has compressed the file */
	(void)inflateEnd(&z);
	(void)buf_add(ret, text, f->len);
}

static void ui_file_reply(struct http_req *req, const struct ui_file *f)
{
	struct buf body = BUF_INIT(f->len + f->gzip_len);

	if (strstr(str_or_empty(http_req_header(req, "Accept-Encoding")), "gzip")) {
		http_reply_header(req, "Content-Encoding", "gzip");
		(void)buf_add(&body, f->gzip, f->gzip_len);
	} else {
		ui_file_inflate(f, &body);
	}
	http_reply_header(req, "Vary", "Accept-Encoding");
	http_reply_header(req, "Cache-Control",
			  strcmp(f->name, UI_INDEX) == 0 ? "no-cache"
							 : "max-age=31536000, immutable");
	http_reply_header(req, "Content-Security-Policy",
			  ui_needs_inline_styles ? POLICY_BASE " 'unsafe-inline'" : POLICY_BASE);
	http_reply_header(req, "Cross-Origin-Opener-Policy", "same-origin");
	http_reply_header(req, "X-Content-Type-Options", "nosniff");
	http_reply(req, 200, ui_file_type(f->name), &body);
}

static void ui_file_handler(struct api_req *r)
{
	const struct ui_file *f = ui_file_find(r->vars[0]);

	if (f)
		ui_file_reply(r->http, f);
	else
		api_reply_fail(
			r, -ENOENT,
			"the web UI has no such file; reload the page if shoald was upgraded");
}

static const struct api_route routes[] = {
	{"GET", "/ui/{name:.*}", ui_file_handler, API_BODY_NONE, NULL},
};

void api_ui_add(struct api_router *r)
{
	api_router_add(r, routes, ARRAY_LEN(routes), NULL);
}

void api_ui_request(struct http_req *req, void *router)
{
	bool get = http_req_peer(req)->transport == HTTP_TLS &&
		   strcmp(http_req_method(req), "GET") == 0;
	const char *path = http_req_path(req);
	const struct ui_file *f = NULL;

	if (get && strncmp(path, UI_PREFIX, strlen(UI_PREFIX)) == 0)
		f = ui_file_find(path[strlen(UI_PREFIX)] ? path + strlen(UI_PREFIX) : UI_INDEX);
	if (f) {
		ui_file_reply(req, f);
	} else if (get && (strcmp(path, "/") == 0 || strcmp(path, "/ui") == 0)) {
		http_reply_header(req, "Location", UI_PREFIX);
		http_reply(req, 302, NULL, NULL);
	} else {
		api_router_request(req, router);
	}
}

void api_ui_request_proxied(struct http_req *req, void *router)
{
	if (http_req_peer(req)->proxied)
		api_ui_request(req, router);
	else
		api_router_request(req, router);
}
