/*
 * The frontends, which find a request's route or respond themselves.
 */
#include "agent/proxy/config/rules.h"

/* clang-format off */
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
/* clang-format on */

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

void proxy_frontend_render(struct buf *b, const struct proxy_layout *l, bool tls)
{
	const char *scheme = tls ? "https" : "http";
	const char *map = proxy_map_files[tls ? ENTRY_HTTPS : ENTRY_HTTP];

	(void)buf_addf(b, "frontend %s from clients\n bind %s%s\n", scheme,
		       tls ? l->https_bind : l->http_bind,
		       tls ? " ssl crt-list " CERTIFICATE_LIST " strict-sni alpn " ALPN : "");
	(void)buf_addf(b, " bind unix@%s/%s.sock mode 600 accept-proxy\n", l->socket_dir, scheme);
	proxy_connection_rules_render(b);
	(void)buf_adds(b, request_acls);
	(void)buf_adds(b, " http-request allow if { stopping }\n");
	proxy_header_rules_render(b, l, tls);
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
	proxy_option_rules_render(b);
	(void)buf_addf(b,
		       " default_backend successor_%s\n"
		       "backend successor_%s from internal\n"
		       " http-request deny deny_status 503 unless { stopping }\n"
		       " server successor unix@%s/%s.sock send-proxy-v2\n",
		       scheme, scheme, l->socket_dir, scheme);
}
