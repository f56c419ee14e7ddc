/*
 * The files of a whole configuration.
 *
 * The rules are the same for all routes, and take what differs from maps. No label value appears in
 * haproxy.cfg. README.md has the format of the maps and the reasons for the rules.
 */
#include <string.h>

#include "agent/proxy/config/rules.h"
#include "base/limits/network/proxy_config.h"

#define FILE_BYTES (1u << 30)

/* clang-format off */
static const char tls_settings[] =
	" ssl-load-extra-files none\n"
	" ssl-default-bind-options ssl-min-ver TLSv1.2 no-tls-tickets\n"
	" ssl-default-bind-ciphers ECDHE+AESGCM:ECDHE+CHACHA20\n";

static const char client_settings[] =
	" option idle-close-on-response\n"
	" option http-ignore-probes\n"
	" option clitcpka\n"
	" clitcpka-idle 60s\n"
	" timeout client 1h\n"
	" timeout client-fin 30s\n"
	" timeout http-request 30s\n"
	" timeout http-keep-alive 2m\n";
/* clang-format on */

size_t proxy_backend_count(const struct proxy_config *c)
{
	return c->backends.n + MAX_OF(c->backends.n / 2, LIMIT_PROXY_SPARE_BACKENDS);
}

static void main_render(struct buf *b, const struct proxy_config *c, const struct proxy_layout *l)
{
	(void)buf_addf(b, "global\n%s%s", l->global, tls_settings);
	(void)buf_addf(b,
		       " tune.bufsize %u\n tune.http.maxhdr %u\n tune.h2.initial-window-size %u\n",
		       LIMIT_PROXY_HEADER_BYTES, LIMIT_PROXY_HEADERS, LIMIT_PROXY_H2_WINDOW);
	(void)buf_addf(b, "defaults common\n mode http\n%s", str_or_empty(l->defaults));
	(void)buf_addf(b, "defaults clients from common\n%s", client_settings);
	proxy_task_defaults_render(b, c);
	(void)buf_adds(b, "defaults internal from common\n"
			  " http-reuse never\n"
			  " timeout connect 10s\n"
			  " timeout server 1d\n"
			  " timeout tunnel 1d\n");
	proxy_frontend_render(b, l, false);
	proxy_frontend_render(b, l, true);
	proxy_login_tables_render(b);
	/*
	 * A silent stream must not keep its slot after its client has left. HAProxy 2.6 notices
	 * that only for HTTP/2, so the timeout covers HTTP/1.1.
	 */
	(void)buf_adds(b, "backend ui from internal\n retries 0\n option abortonclose\n"
			  " timeout server 15m\n");
	if (l->ui_socket)
		(void)buf_addf(b, " server ui unix@%s send-proxy maxconn 128\n", l->ui_socket);
	for (size_t i = 0; i < proxy_backend_count(c); i++)
		proxy_backend_render(b, i + 1, i < c->backends.n ? c->backends.v[i] : NULL);
}

/* Writes the buffer as a file, and empties it. */
static int file_flush(struct buf *b, const char *name, proxy_file_fn *write_file, void *arg,
		      struct err *e)
{
	int r = b->failed ? err_code(e, -EFBIG, "cannot render %s", name)
			  : write_file(arg, name, buf_text(b), b->len, e);

	buf_reset(b);
	return r;
}

int proxy_files_render(const struct proxy_config *c, const struct proxy_layout *layout,
		       proxy_file_fn *write_file, void *arg, struct err *e)
{
	auto_buf b = BUF_SECRET(FILE_BYTES);
	int r;

	for (const struct entry *x = c->entries[ENTRY_CERTIFICATE]; x; x = x->hh.next) {
		char digest[DIGEST_TEXT];
		auto_free char *name = NULL;

		if (!x->desired)
			continue;
		name = xasprintf("%s.pem", proxy_digest(x->key, strlen(x->key), digest));
		r = write_file(arg, name, x->pem.p, x->pem.n, e);
		if (r < 0)
			return r;
		(void)buf_addf(&b, "%s %s\n", name, x->key);
	}
	r = file_flush(&b, CERTIFICATE_LIST, write_file, arg, e);
	for (size_t kind = 0; r >= 0 && kind < ENTRY_MAPS; kind++) {
		for (const struct entry *x = c->entries[kind]; x; x = x->hh.next)
			if (x->desired)
				(void)buf_addf(&b, "%s %s\n", x->key, x->desired);
		r = file_flush(&b, proxy_map_files[kind], write_file, arg, e);
	}
	if (r < 0)
		return r;
	main_render(&b, c, layout);
	return file_flush(&b, PROXY_CONFIG_FILE, write_file, arg, e);
}
