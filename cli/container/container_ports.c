/*
 * A container's --publish and --expose flags. See container_flags.h.
 *
 * The short syntax is "[IP:][HOST[-HOST]:]PORT[-PORT][/PROTOCOL]".
 */
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/parse.h"
#include "base/strset.h"
#include "cli/container/container_flags.h"
#include "cli/spec/spec_parse.h"

struct range {
	uint16_t first, last; /* 0 if not given */
};

/* A parsed -p value. The strings point into a copy of the argument. */
struct publish {
	char *ip;
	struct range host, port;
	const char *protocol;
};

/* Parses "80" or "80-82". */
static int publish_range_read(const char *text, struct range *ret)
{
	return port_range_parse(text, NULL, &ret->first, &ret->last);
}

/* Parses the host part: "8080", "127.0.0.1:8080", "[::1]:8080" or "127.0.0.1:". */
static int host_read(char *text, struct publish *ret)
{
	char *colon = strrchr(text, ':');
	char *number = colon ? colon + 1 : text;

	if (colon) {
		*colon = 0;
		ret->ip = text;
		if (*text == '[' && colon[-1] == ']') {
			colon[-1] = 0;
			ret->ip++;
		}
	}
	return *number ? publish_range_read(number, &ret->host) : 0;
}

static int publish_read(char *text, struct publish *ret)
{
	char *slash = strrchr(text, '/');
	char *port;

	ret->protocol = "tcp";
	if (slash) {
		*slash = 0;
		ret->protocol = slash + 1;
	}
	port = strrchr(text, ':');
	if (port)
		*port++ = 0;
	if (publish_range_read(port ? port : text, &ret->port) < 0 || !ret->port.first ||
	    !*ret->protocol || (port && host_read(text, ret) < 0))
		return -EINVAL;
	/*
	 * The ranges must have equal lengths, except that a single container port may have a host
	 * range, from which the daemon picks a free port.
	 */
	return ret->host.first && ret->port.first != ret->port.last &&
			       ret->host.last - ret->host.first != ret->port.last - ret->port.first
		       ? -EINVAL
		       : 0;
}

static void publish_add(const struct publish *p, struct container_create *ret)
{
	bool one = p->port.first == p->port.last;

	for (unsigned i = 0; p->port.first + i <= p->port.last; i++) {
		auto_free char *key = xasprintf("%u/%s", p->port.first + i, p->protocol);
		struct port_binding *b;

		strs_add(&ret->config.exposed_ports, key);
		b = LIST_ADD(&MAP_PUT(&ret->host.port_bindings, key)->list);
		b->host_ip = xstrdup(str_or_empty(p->ip));
		if (!p->host.first)
			b->host_port = xstrdup("");
		else if (one && p->host.first != p->host.last)
			b->host_port = xasprintf("%u-%u", p->host.first, p->host.last);
		else
			b->host_port = xasprintf("%u", p->host.first + i);
	}
}

/* Parses the long syntax: "published=8080,target=80,protocol=udp". */
static int publish_long(const char *text, struct container_create *ret, struct err *e)
{
	struct endpoint_spec requested = {0};
	int rc = port_parse(text, &requested, e);

	LIST_EACH (port, &requested.ports) {
		struct publish p = {.host = {port->published, port->published},
				    .port = {port->target, port->target},
				    .protocol = port_protocol_name(port->protocol)};

		publish_add(&p, ret);
	}
	table_done(&endpoint_spec_table, &requested);
	return rc;
}

static int publish_one(const char *text, struct container_create *ret, struct err *e)
{
	auto_free char *copy = xstrdup(text);
	struct publish p = {0};

	if (strchr(text, '='))
		return publish_long(text, ret, e);
	if (publish_read(copy, &p) < 0)
		return err_set(
			e, -EINVAL,
			"invalid port %s: it must be like 80, 8080:80/udp, 127.0.0.1:8080:80 "
			"or 8080-8082:80-82",
			text);
	publish_add(&p, ret);
	return 0;
}

static void duplicates_remove(struct strs *ports)
{
	auto_strset seen = {0};
	struct strs unique = {0};

	STRS_EACH (port, ports)
		if (strset_add(&seen, port, strlen(port)))
			strs_add(&unique, port);
	strs_done(ports);
	*ports = unique;
}

int container_ports_fill(const struct flags *f, struct container_create *ret, struct err *e)
{
	STRS_EACH (item, flag_list(f, "publish"))
		if (publish_one(item, ret, e) < 0)
			return e->code;
	STRS_EACH (item, flag_list(f, "expose")) {
		auto_free char *copy = xstrdup(item);
		struct publish p = {0};

		if (strchr(item, ':') || publish_read(copy, &p) < 0)
			return err_set(e, -EINVAL,
				       "invalid port %s for --expose: it must be like 80, 80-82 or "
				       "80/udp",
				       item);
		for (unsigned port = p.port.first; port <= p.port.last; port++) {
			auto_free char *key = xasprintf("%u/%s", port, p.protocol);

			strs_add(&ret->config.exposed_ports, key);
		}
	}
	duplicates_remove(&ret->config.exposed_ports);
	return 0;
}
