/*
 * The files of a whole configuration.
 *
 * The rules are the same for all routes, and take what differs from maps. No label value appears in
 * haproxy.cfg. README.md has the format of the maps and the reasons for the rules.
 */
#include <string.h>

#include "agent/proxy/config/config_impl.h"
#include "base/limits/network/proxy_config.h"
#include "model/proxy/users.h"

#define FILE_BYTES (1u << 30)
#define COOKIE "shoal_task"
#define FIELD(n) "var(txn.route),field(" #n ",:)"
#define FLAG(letter) "{ var(txn.flags) -m sub " letter " }"
#define REPLY(status, text) \
	" http-request return status " #status " content-type text/plain string \"" text "\\n\""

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

static const char task_settings[] =
	" balance roundrobin\n"
	" option allbackups\n"
	" timeout connect 2s\n"
	" timeout check 2s\n"
	" retries 3\n"
	" option redispatch 1\n"
	" retry-on conn-failure empty-response\n"
	" http-request disable-l7-retry unless { http_first_req } { method GET HEAD OPTIONS }\n"
	" http-request set-timeout server " FIELD(6) " if " FLAG("T") "\n"
	" http-request set-timeout tunnel " FIELD(7) " if " FLAG("T") "\n";

/* IPv4-mapped addresses are converted as text, because ipmask() also converts 6to4 addresses. */
static const char connection_rules[] =
	" tcp-request session set-var(sess.ip) 'src,regsub(\"^::ffff:(?=.*[.])\",)'\n"
	" tcp-request session set-var(sess.for) var(sess.ip)\n"
	" tcp-request session set-var-fmt(sess.for) '\"[%[var(sess.ip)]]\"'"
	" if { var(sess.ip) -m sub : }\n";

/* CGI makes no difference between "-" and "_". An upgrade to h2c would bypass all later rules. */
static const char header_rules[] =
	" http-request del-header forwarded -m sub\n"
	" http-request del-header real-ip -m end\n"
	" http-request del-header real_ip -m end\n"
	" http-request del-header upgrade if { req.hdr(upgrade) -i -m beg h2 }\n"
	" http-request add-header x-forwarded-for %[var(sess.ip)]\n"
	" http-request add-header x-real-ip %[var(sess.ip)]\n"
	" http-request add-header x-forwarded-host %[req.fhdr(host)]\n";

static const char request_acls[] =
	" acl plain_path path -m reg '^(?!.*([%;#\\\\]|/[/.]))/'\n"
	" acl plain_host req.fhdr(host) -m reg '^[^/,]+$'\n"
	" acl valid_host req.fhdr(host) -m reg '^([\\w.-]+|\\[[\\w:.]+\\])(:\\d*)?$'\n"
	" acl exact_host var(req.host),map_str(hosts.map) -m found\n"
	" acl routed var(txn.route) -m found\n";

static const char challenge_rules[] =
	" http-request set-var(req.challenge) path,field(4,/,0),map_str(challenges.map)"
	" if { path_beg /.well-known/acme-challenge/ }\n"
	" http-request return status 200 content-type application/octet-stream"
	" lf-string %[var(req.challenge)] if { var(req.challenge) -m found }\n";

/* req.decoded is the path as the most lenient of servers would read it. */
static const char name_rules[] =
	REPLY(400, "The host name is not valid.") " unless valid_host\n"
	" http-request set-var(req.host) req.fhdr(host),field(1,:),lower,rtrim(.)\n"
	" http-request set-var(req.path) path\n"
	" http-request set-var(req.decoded) 'path,url_dec,regsub(\"\\x5c\",/,g),regsub(\"[;#][^/]*\",,g),"
	"regsub(\"/(\\.?/)+\",/,g)' if !plain_path !{ path -m sub %00 }\n"
	REPLY(400, "The path is not valid.")
	" unless plain_path || { var(req.decoded) -m reg '(?s)^(?!.*/\\.\\.(/|$))/' }\n";

static const char route_rules[] =
	REPLY(404, "No route matches this host and path.") " if !routed || { var(txn.route) -m str :N }\n"
	REPLY(400, "The path is ambiguous.")
	" unless plain_path || { var(req.other),strcmp(txn.route) eq 0 }\n"
	" http-request allow if { var(txn.route) -m beg b }\n"
	" http-request set-var(txn.flags) " FIELD(2) "\n"
	" http-request set-var(req.host) " FIELD(3) " if " FLAG("R r") " !{ " FIELD(3) " -m str -- - }\n";

static const char option_rules[] =
	" http-request auth realm Restricted if " FLAG("U") "\n"
	" http-request set-var(req.digits) src,hex,regsub(^0{20}FFFF,),set-var(req.ip),length"
	" if " FLAG("A") "\n"
	REPLY(403, "Your address is not allowed.") " if " FLAG("A")
	" !{ " FIELD(5) ",concat(/,req.digits),concat(/,req.ip),map_beg(allow.map) -m found }\n"
	" http-request add-header x-forwarded-prefix %[" FIELD(4) "] if " FLAG("P") "\n"
	" http-request set-path '%[" FIELD(4) ",concat(:,req.path),regsub(\"^(.+?):\\1/?\",/)]'"
	" if " FLAG("P") "\n"
	/* Of several cookies, the first has the longest path (RFC 6265, section 5.4). */
	" http-request set-var(txn.task) 'req.fhdr(cookie),regsub(\"^.*?\\b" COOKIE "=(\\w+).*\",\\1)'"
	" if " FLAG("C") "\n"
	" http-request set-var(txn.secure) 'str(; Secure)' if " FLAG("S") "\n"
	" http-response add-header set-cookie '" COOKIE "=%[srv_name]; Path=%[" FIELD(4) "];"
	" HttpOnly; SameSite=Lax%[var(txn.secure)]'"
	" if " FLAG("C") " !{ srv_name,strcmp(txn.task) eq 0 }\n"
	" use_backend %[" FIELD(3) "] if { var(txn.flags) -m found }\n"
	" use_backend %[var(txn.route)]\n";

static const char login_tables[] =
	"backend logins from internal\n"
	" stick-table type binary len 32 size 100k expire 10m\n"
	"backend attempts from internal\n"
	" stick-table type string len 64 size 100k expire 20s store gpc0_rate(10s)\n";

/* These come before the limit on attempts, and the next ones after it. */
static const char login_lookup_rules[] =
	" http-request auth realm Restricted unless { http_auth_user -m found }\n"
	" http-request set-var-fmt(req.login) %[be_name]:%[req.fhdr(authorization,1)]\n"
	" http-request set-var(req.known) var(req.login),sha2(256),in_table(logins)\n"
	" acl known var(req.known) -m bool\n"
	" http-request set-var(req.client) src,ipmask(32,64) unless known\n"
	" http-request track-sc0 be_name table attempts unless known\n"
	" http-request track-sc1 be_name,concat(:,req.client) table attempts unless known\n";

static const char login_success_rules[] =
	" http-request track-sc2 var(req.login),sha2(256) table logins\n"
	" http-request add-header x-forwarded-user %[http_auth_user]\n"
	" http-request del-header authorization\n";

/* clang-format on */

size_t proxy_backend_count(const struct proxy_config *c)
{
	return c->backends.n + MAX_OF(c->backends.n / 2, LIMIT_PROXY_SPARE_BACKENDS);
}

/* Sets the variable `result` to the route of the variable `path`, by exact name or by wildcard. */
static void lookup_render(struct buf *b, const char *map, const char *path, const char *result)
{
	static const char *const hosts[] = {"var(req.host)", "var(req.host),regsub(^[^.]+,*)"};

	for (size_t i = 0; i < ARRAY_LEN(hosts); i++)
		(void)buf_addf(b,
			       " http-request set-var(%s) %s,concat(,%s,/),map_beg(%s)"
			       " if { var(%s) -m found } !{ var(%s) -m found }%s\n",
			       result, hosts[i], path, map, path, result, i ? " !exact_host" : "");
}

static void redirect_render(struct buf *b, bool tls, unsigned port)
{
	(void)buf_addf(b, " http-request redirect code 308 location %s://%%[var(req.host)]",
		       tls ? "https" : "http");
	if (port != (tls ? 443 : 80))
		(void)buf_addf(b, ":%u", port);
	(void)buf_addf(b, "%%[pathq] if %s\n", tls ? FLAG("R") : FLAG("r"));
}

static void frontend_render(struct buf *b, const struct proxy_layout *l, bool tls)
{
	const char *scheme = tls ? "https" : "http";
	const char *map = proxy_map_files[tls ? ENTRY_HTTPS : ENTRY_HTTP];

	(void)buf_addf(b, "frontend %s from clients\n bind %s%s\n", scheme,
		       tls ? l->https_bind : l->http_bind,
		       tls ? " ssl crt-list " CERTIFICATE_LIST " strict-sni alpn h2,http/1.1" : "");
	(void)buf_addf(b, " bind unix@%s/%s.sock mode 600 accept-proxy\n", l->socket_dir, scheme);
	(void)buf_adds(b, connection_rules);
	(void)buf_adds(b, request_acls);
	(void)buf_adds(b, " http-request allow if { stopping }\n");
	(void)buf_adds(b, header_rules);
	(void)buf_addf(b,
		       " http-request add-header x-forwarded-proto %s\n"
		       " http-request add-header x-forwarded-port %u\n"
		       " http-request add-header forwarded for=%%[var(sess.for)];proto=%s\n",
		       scheme, tls ? l->https_port : l->http_port, scheme);
	/* Most requests leave the frontend here. */
	(void)buf_addf(b,
		       " http-request allow if plain_path plain_host"
		       " { base,concat(/),map_beg(%s),set-var(txn.route) -m beg b }\n",
		       map);
	if (!tls)
		(void)buf_adds(b, challenge_rules);
	(void)buf_adds(b, name_rules);
	lookup_render(b, map, "req.path", "txn.route");
	lookup_render(b, map, "req.decoded", "req.other");
	(void)buf_adds(b, route_rules);
	redirect_render(b, true, l->https_port);
	redirect_render(b, false, l->http_port);
	(void)buf_adds(b, option_rules);
	(void)buf_addf(b,
		       " default_backend successor_%s\n"
		       "backend successor_%s from internal\n"
		       " http-request deny deny_status 503 unless { stopping }\n"
		       " server successor unix@%s/%s.sock send-proxy-v2\n",
		       scheme, scheme, l->socket_dir, scheme);
}

static void login_rules_render(struct buf *b, size_t backend, const struct bytes *users)
{
	unsigned weight = route_users_weight(users);

	(void)buf_adds(b, login_lookup_rules);
	(void)buf_addf(
		b,
		REPLY(429, "There were too many login attempts.") " hdr retry-after 10"
								  " if { sc0_gpc0_rate ge %u } || "
								  "{ sc1_gpc0_rate ge %u }\n"
								  " http-request sc-inc-gpc0(0)\n"
								  " http-request sc-inc-gpc0(1)\n"
								  " http-request auth realm "
								  "Restricted unless known || { "
								  "http_auth(b%zu) }\n",
		LIMIT_PROXY_ROUTE_LOGINS / weight, LIMIT_PROXY_CLIENT_LOGINS / weight, backend);
	(void)buf_adds(b, login_success_rules);
}

static void users_render(struct buf *b, size_t backend, const struct bytes *users)
{
	bool first = true;

	(void)buf_addf(b, "userlist b%zu\n", backend);
	for (size_t i = 0; i < users->n; i++) {
		if (first)
			(void)buf_adds(b, " user ");
		if (users->p[i] == ':')
			(void)buf_adds(b, " password ");
		else
			(void)buf_add(b, &users->p[i], 1);
		first = users->p[i] == '\n';
	}
}

static void backend_render(struct buf *b, size_t backend, const struct proxy_service *s)
{
	(void)buf_addf(b, "backend b%zu from tasks\n", backend);
	if (s && s->route && s->route->users.n)
		login_rules_render(b, backend, &s->route->users);
	(void)buf_adds(b, " use-server %[var(txn.task)] if { var(txn.task) -m found }\n");
	if (!s || !s->route)
		return;
	if (s->tasks.method == BALANCE_BY_SOURCE)
		(void)buf_adds(b, " balance hash var(sess.ip)\n hash-type consistent\n");
	else if (s->tasks.method == BALANCE_LEAST_USED)
		(void)buf_adds(b, " balance leastconn\n");
	for (const struct entry *x = s->servers; x; x = x->owner_next)
		if (x->desired)
			(void)buf_addf(b, " server %s %s weight %s\n",
				       x->key + strcspn(x->key, "/") + 1, x->options, x->desired);
	if (s->route->users.n)
		users_render(b, backend, &s->route->users);
}

static void main_render(struct buf *b, const struct proxy_config *c, const struct proxy_layout *l)
{
	(void)buf_addf(b, "global\n%s%s", l->global, tls_settings);
	(void)buf_addf(b,
		       " tune.bufsize %u\n tune.http.maxhdr %u\n tune.h2.initial-window-size %u\n",
		       LIMIT_PROXY_HEADER_BYTES, LIMIT_PROXY_HEADERS, LIMIT_PROXY_H2_WINDOW);
	(void)buf_addf(b, "defaults common\n mode http\n%s", str_or_empty(l->defaults));
	(void)buf_addf(b, "defaults clients from common\n%s", client_settings);
	(void)buf_addf(b, "defaults tasks from common\n timeout server %u\n timeout tunnel %u\n%s",
		       c->timeout_ms, c->idle_timeout_ms, task_settings);
	(void)buf_adds(b, "defaults internal from common\n"
			  " http-reuse never\n"
			  " timeout connect 10s\n"
			  " timeout server 1d\n"
			  " timeout tunnel 1d\n");
	frontend_render(b, l, false);
	frontend_render(b, l, true);
	(void)buf_adds(b, login_tables);
	/*
	 * A silent stream must not keep its slot after its client has left. HAProxy 2.6 notices
	 * that only for HTTP/2, so the timeout covers HTTP/1.1.
	 */
	(void)buf_adds(b, "backend ui from internal\n retries 0\n option abortonclose\n"
			  " timeout server 15m\n");
	if (l->ui_socket)
		(void)buf_addf(b, " server ui unix@%s send-proxy maxconn 128\n", l->ui_socket);
	for (size_t i = 0; i < proxy_backend_count(c); i++)
		backend_render(b, i + 1, i < c->backends.n ? c->backends.v[i] : NULL);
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
