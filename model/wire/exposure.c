/*
 * Writes and recognises the warnings about exposed ports. See exposure.h.
 */
#include "model/wire/exposure.h"

#include <string.h>

#include "base/limits/network/exposure.h"
#include "base/limits/swarm/problems.h"
#include "base/mem.h"
#include "model/value/labels.h"

/* Managers recognise the warnings of every release by these beginnings. Do not reword them. */
#define PREFIX "WARNING: "
#define OPENING "These ports may be open to everyone, because published ports can bypass "
#define BLOCKED "Clients cannot reach the HTTP proxy. "
#define SECOND_LINE "\n         "
#define NOT_UPLINK " The uplink's address counts as public, because NAT may lead to it."
#define IF_PUBLIC " To mark ports as public, even if the firewall allows them, "

/* The label may already restrict other ports, so the advice must not replace it. */
const char *const exposure_remedies[EXPOSURE_KINDS] = {
	[EXPOSURE_MESH] = "Add 127.0.0.1 or a VPN's address to the service label " PUBLISH_ON_LABEL
			  ", or list the clients in " ALLOW_FROM_LABEL
			  ", which needs an overlay network." NOT_UPLINK IF_PUBLIC
			  "add 0.0.0.0,:: to the entries of " PUBLISH_ON_LABEL ".",
	[EXPOSURE_HOST_MODE] =
		"List the clients of host-mode ports in the service label " ALLOW_FROM_LABEL
		", which needs an overlay network." IF_PUBLIC "include 0.0.0.0/0 and [::/0].",
	[EXPOSURE_CONTAINER] =
		"Publish on 127.0.0.1 or a VPN's address, as in --publish "
		"127.0.0.1:8080:80." NOT_UPLINK IF_PUBLIC "name the address 0.0.0.0.",
};

void exposure_add(struct exposure *x, enum exposure_kind kind, const char *name,
		  const struct strs *ports)
{
	auto_buf b = BUF_INIT(LIMIT_PROBLEM_TEXT);

	if (!ports->n)
		return;
	if (x->text && strlen(x->text) >= LIMIT_EXPOSED_TEXT) {
		x->omitted++;
		return;
	}
	if (x->text)
		(void)buf_addf(&b, "%s, ", x->text);
	(void)buf_addf(&b, "%s %.64s (", kind == EXPOSURE_CONTAINER ? "container" : "service",
		       name);
	for (size_t i = 0; i < ports->n && i < LIMIT_EXPOSED_PORTS; i++)
		(void)buf_addf(&b, "%s%s", i ? ", " : "", ports->v[i]);
	if (ports->n > LIMIT_EXPOSED_PORTS)
		(void)buf_addf(&b, " and %zu more", ports->n - LIMIT_EXPOSED_PORTS);
	(void)buf_addc(&b, ')');
	str_set(&x->text, buf_text(&b));
}

char *exposure_warning(const struct exposure *x, enum exposure_kind kind, const char *firewall)
{
	auto_free char *more = x->omitted ? xasprintf(" and those of %zu more", x->omitted) : NULL;

	return xasprintf(PREFIX OPENING "%s: %s%s. " EXPOSURE_CAVEAT SECOND_LINE "%s", firewall,
			 x->text, str_or_empty(more), exposure_remedies[kind]);
}

static const char *warning_split(const char *warning, const char *opening, char **ret_text)
{
	const char *end = strstr(warning, SECOND_LINE);

	if (!end || strncmp(warning, opening, strlen(opening)) != 0)
		return NULL;
	warning += strlen(PREFIX);
	*ret_text = xstrndup(warning, (size_t)(end - warning));
	return end + strlen(SECOND_LINE);
}

const char *exposure_split(const char *warning, char **ret_text)
{
	return warning_split(warning, PREFIX OPENING, ret_text);
}

char *blocked_proxy_warning(const char *text, const char *remedy)
{
	return xasprintf(PREFIX BLOCKED "%s" SECOND_LINE "%s", text, remedy);
}

const char *blocked_proxy_split(const char *warning, char **ret_text)
{
	return warning_split(warning, PREFIX BLOCKED, ret_text);
}
