/*
 * The client's address and scheme, and the headers that tell them to a task.
 */
#include "agent/proxy/config/rules.h"

/* clang-format off */
/* IPv4-mapped addresses are converted as text, because ipmask() also converts 6to4 addresses. */
static const char connection_rules[] =
	" tcp-request session set-var(sess.ip) 'src,regsub(\"^::ffff:(?=.*[.])\",)'\n"
	" tcp-request session set-src var(sess.ip)\n"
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
/* clang-format on */

void proxy_connection_rules_render(struct buf *b)
{
	(void)buf_adds(b, connection_rules);
}

void proxy_header_rules_render(struct buf *b, const struct proxy_layout *l, bool tls)
{
	const char *scheme = tls ? "https" : "http";

	(void)buf_adds(b, header_rules);
	(void)buf_addf(b,
		       " http-request add-header x-forwarded-proto %s\n"
		       " http-request add-header x-forwarded-port %u\n"
		       " http-request add-header forwarded for=%%[var(sess.for)];proto=%s\n",
		       scheme, tls ? l->https_port : l->http_port, scheme);
}
