/*
 * Choosing the daemon. See endpoint.h.
 */
#include "cli/endpoint.h"

#include <string.h>

#include "base/http/http_client_dial.h"
#include "base/str.h"
#include "cli/context.h"
#include "cli/headers.h"
#include "cli/ssh.h"

static const char *const tls_flags[] = {"tls", "tlsverify", "tlscacert", "tlscert", "tlskey"};

bool cli_endpoint_is_tcp(const struct cli_endpoint *p)
{
	return str_has_prefix(p->url, "tcp://") || str_has_prefix(p->url, "http://");
}

void cli_endpoint_done(struct cli_endpoint *p)
{
	free(p->context);
	free(p->url);
	free(p->files.ca);
	free(p->files.cert);
	free(p->files.key);
	if (p->headers)
		mem_burn(p->headers, strlen(p->headers));
	*p = (struct cli_endpoint){0};
}

/* Returns the address from --host or the environment, or NULL. */
static const char *given_url(const struct cli *c)
{
	const char *url = flag_text(c->global, "host");

	if (!str_is_set(url))
		url = getenv("SHOAL_HOST");
	if (!str_is_set(url))
		url = getenv("DOCKER_HOST");
	return str_is_set(url) ? url : NULL;
}

const char *cli_default_url(const struct cli *c)
{
	const char *url = given_url(c);

	return url ? url : CLI_HOST_DEFAULT;
}

/* The data directory also counts, so that the choice does not change while shoald is stopped. */
static bool has_own_daemon(void)
{
	return access(&CLI_HOST_DEFAULT[strlen("unix://")], F_OK) == 0 || errno == EACCES ||
	       access("/var/lib/shoal", F_OK) == 0;
}

/* Returns config.json's currentContext if it applies, or NULL. The caller frees it. */
static char *current_context(const struct cli *c)
{
	CLEANUP(config_file_done) struct config_file config = {0};
	CLEANUP(cli_endpoint_done) struct cli_endpoint p = {0};
	struct err e = ERR_INIT;
	const char *name;

	if (has_own_daemon() || config_file_read(c, &config, NULL) < 0)
		return NULL;
	name = json_string_value(config_member(config.root, "currentContext"));
	if (!str_is_set(name))
		return NULL;
	/* A broken context stays selected, so that the command reports it. */
	if (context_load(c, name, &p, &e) == 0 && !cli_endpoint_is_tcp(&p) &&
	    !str_has_prefix(p.url, SSH_SCHEME))
		return NULL;
	return xstrdup(name);
}

char *cli_context_name(const struct cli *c)
{
	const char *name = flag_text(c->global, "context");
	char *current;

	if (!str_is_set(name))
		name = given_url(c) ? CONTEXT_DEFAULT : getenv("DOCKER_CONTEXT");
	current = str_is_set(name) ? xstrdup(name) : current_context(c);
	return current ? current : xstrdup(CONTEXT_DEFAULT);
}

/* Returns the flag's file, or else `name` in the certificate directory unless it may be absent. */
static char *tls_file(const struct cli *c, const char *flag, const char *name, bool optional)
{
	const char *given = flag_text(c->global, flag), *cert_path = getenv("DOCKER_CERT_PATH");
	auto_free char *dir = str_is_set(cert_path) ? xstrdup(cert_path) : config_dir(c);
	auto_free char *path = xasprintf("%s/%s", dir, name);

	if (given)
		return *given ? xstrdup(given) : NULL;
	return optional && access(path, F_OK) < 0 && errno == ENOENT ? NULL : TAKE_PTR(path);
}

static bool tls_switch(const struct cli *c, const char *flag, const char *variable)
{
	return flag_is_set(c->global, flag) ? flag_true(c->global, flag)
					    : str_is_set(getenv(variable));
}

int cli_endpoint_of_flags(const struct cli *c, const char *url, struct cli_endpoint *ret,
			  struct err *e)
{
	ret->url = xstrdup(url);
	if (!cli_endpoint_is_tcp(ret))
		return 0;
	ret->files.verify = tls_switch(c, "tlsverify", "DOCKER_TLS_VERIFY");
	/* As in Docker, --tlsverify=false means TLS without verification. */
	ret->tls = ret->files.verify || flag_is_set(c->global, "tlsverify") ||
		   tls_switch(c, "tls", "DOCKER_TLS");
	if (ret->tls) {
		ret->files.ca = tls_file(c, "tlscacert", "ca.pem", false);
		ret->files.cert = tls_file(c, "tlscert", "cert.pem", true);
		ret->files.key = tls_file(c, "tlskey", "key.pem", true);
		return 0;
	}
	for (size_t i = 0; i < ARRAY_LEN(tls_flags); i++)
		if (strcmp(tls_flags[i], "tls") != 0 && flag_is_set(c->global, tls_flags[i]))
			return err_set(e, -EINVAL,
				       "--%s has no effect without TLS; add --tlsverify",
				       tls_flags[i]);
	return 0;
}

static int endpoint_choose(const struct cli *c, struct cli_endpoint *ret, struct err *e)
{
	auto_free char *name = cli_context_name(c);

	if (str_is_set(flag_text(c->global, "context")) && str_is_set(flag_text(c->global, "host")))
		return err_set(e, -EINVAL,
			       "conflicting options: either specify --host or --context, not both");
	if (strcmp(name, CONTEXT_DEFAULT) == 0)
		return cli_endpoint_of_flags(c, cli_default_url(c), ret, e);
	for (size_t i = 0; i < ARRAY_LEN(tls_flags); i++)
		if (flag_is_set(c->global, tls_flags[i]))
			return err_set(e, -EINVAL,
				       "--%s cannot be used with the context \"%s\", which has its "
				       "own TLS "
				       "settings; select the daemon with --host instead",
				       tls_flags[i], name);
	return context_load(c, name, ret, e);
}

int cli_endpoint_get(struct cli *c, const struct cli_endpoint **ret, struct err *e)
{
	struct cli_endpoint p = {0};
	struct err why = ERR_INIT;

	if (!c->endpoint) {
		if (endpoint_choose(c, &p, &why) < 0 || headers_collect(c, &p, &why) < 0) {
			cli_endpoint_done(&p);
			return err_set(e, why.code, "%s", why.msg);
		}
		c->endpoint = xmemdup(&p, sizeof p);
	}
	*ret = c->endpoint;
	return 0;
}

int cli_endpoint_client(const struct cli_endpoint *p, struct http_client **ret, struct err *e)
{
	struct http_client *http = NULL;
	int rc = 0;

	if (str_has_prefix(p->url, SSH_SCHEME))
		http = http_client_new_dialing(p->url, ssh_dial);
	else
		rc = http_client_new(p->url, &http, e);
	if (rc == 0 && p->tls && cli_endpoint_is_tcp(p))
		rc = http_client_use_tls(http, &p->files, e);
	if (rc < 0) {
		http_client_free(http);
		return rc;
	}
	http_client_set_headers(http, p->headers);
	*ret = http;
	return 0;
}
