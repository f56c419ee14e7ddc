/*
 * Basic authentication: the lists of users, and the limits on attempts.
 */
#include "agent/proxy/config/rules.h"
#include "base/limits/network/proxy_config.h"
#include "model/proxy/users.h"

/* clang-format off */
static const char login_tables[] =
	"backend logins from internal\n"
	" stick-table type binary len 32 size 100k expire 10m\n"
	"backend attempts from internal\n"
	" stick-table type string len 64 size 100k expire 20s store gpc0_rate(10s)\n"
	"backend route_attempts from internal\n"
	" stick-table type ip size 100k expire 20s store gpc0,gpc0_rate(10s)\n";

/* These come before the limit on attempts, and the next ones after it. */
static const char login_lookup_rules[] =
	" http-request auth realm Restricted unless { http_auth_user -m found }\n"
	" http-request set-var-fmt(req.login) %[be_name]:%[req.fhdr(authorization,1)]\n"
	" http-request set-var(req.known) var(req.login),sha2(256),in_table(logins)\n"
	" acl known var(req.known) -m bool\n"
	" http-request set-var(req.client) src,ipmask(32,64) unless known\n"
	" http-request track-sc1 be_name,concat(:,req.client) table attempts unless known\n"
	/* No counter is left for the route, so its number stands in for the source address. */
	" http-request set-var(req.source) src\n"
	" http-request set-src be_id\n"
	" http-request set-var(req.attempts) src_gpc0_rate(route_attempts) unless known\n";

static const char login_count_rules[] =
	" http-request set-var(req.count) src_inc_gpc0(route_attempts) unless known || excess\n"
	" http-request set-src var(req.source)\n"
	REPLY(429, "There were too many login attempts.") " hdr retry-after 10 if excess\n"
	" http-request sc-inc-gpc0(1)\n";

static const char login_success_rules[] =
	" http-request track-sc2 var(req.login),sha2(256) table logins\n"
	" http-request add-header x-forwarded-user %[http_auth_user]\n"
	" http-request del-header authorization\n";
/* clang-format on */

void proxy_login_tables_render(struct buf *b)
{
	(void)buf_adds(b, login_tables);
}

void proxy_login_rules_render(struct buf *b, size_t backend, const struct bytes *users)
{
	unsigned weight = route_users_weight(users);

	(void)buf_adds(b, login_lookup_rules);
	(void)buf_addf(
		b,
		" acl excess var(req.attempts) -m int ge %u\n acl excess sc1_gpc0_rate ge %u\n"
		"%s http-request auth realm Restricted unless known || { http_auth(b%zu) }\n",
		LIMIT_PROXY_ROUTE_LOGINS / weight, LIMIT_PROXY_CLIENT_LOGINS / weight,
		login_count_rules, backend);
	(void)buf_adds(b, login_success_rules);
}

void proxy_users_render(struct buf *b, size_t backend, const struct bytes *users)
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
