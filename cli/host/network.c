/*
 * `network ls`, `network create` and `network rm`.
 */
#include <string.h>

#include "base/addr.h"
#include "base/mem.h"
#include "cli/call.h"
#include "cli/format/listing.h"
#include "cli/confirm.h"
#include "cli/message.h"
#include "cli/spec/spec_flags.h"
#include "cli/spec/spec_parse.h"
#include "cli/text.h"
#include "cli/views.h"

static const struct column columns[] = {
	{"ID", "NETWORK ID", true},
	{"Name", "NAME", true},
	{"Driver", "DRIVER", true},
	{"Scope", "SCOPE", true},
	{"CreatedAt", "CREATED AT", false},
	{"IPv4", "IPV4", false},
	{"IPv6", "IPV6", false},
	{"Internal", "INTERNAL", false},
	{"Labels", "LABELS", false},
};

static void network_row_fill(json_t *row, const struct network_view *n, bool whole)
{
	char created[TEXT_SHORT];

	time_local(n->created, created);
	cell_take(row, "ID", id_short(n->id, whole));
	cell_text(row, "Name", n->name);
	cell_text(row, "Driver", n->driver);
	cell_text(row, "Scope", n->scope);
	cell_text(row, "CreatedAt", created);
	cell_text(row, "IPv4", n->ipv4 ? "true" : "false");
	cell_text(row, "IPv6", n->ipv6 ? "true" : "false");
	cell_text(row, "Internal", n->internal ? "true" : "false");
	cell_labels(row, &n->labels);
}

static int network_by_name(const void *a, const void *b)
{
	const struct network_view *x = a;
	const struct network_view *y = b;

	return strverscmp(str_or_empty(x->name), str_or_empty(y->name));
}

int cli_network_ls(struct cli *c, const struct flags *f)
{
	auto_buf path = CALL_PATH;
	struct list_network_view all = {0};
	struct err e = ERR_INIT;
	struct listing l;
	int status;

	path_add(&path, "/networks");
	if (path_filters(&path, flag_list(f, "filter"), NULL, NULL, &e) < 0 ||
	    call_get(c, buf_text(&path), &list_network_view_table, &all, &e) < 0)
		return cli_fail(c, &e);
	if (all.list.n)
		qsort(all.list.v, all.list.n, sizeof *all.list.v, network_by_name);
	listing_init(&l, columns, ARRAY_LEN(columns), "ID");
	LIST_EACH (n, &all.list)
		network_row_fill(listing_row(&l), n, flag_true(f, "no-trunc"));
	status = listing_print(c, &l, f);
	listing_done(&l);
	table_done(&list_network_view_table, &all);
	return status;
}

/*
 * Returns the pool whose subnet contains the address or range `text`. If there is none, falls back
 * to the pool at index `place` (or a new one), so that the daemon reports the mismatch.
 */
static struct ipam_pool *pool_holding(struct ipam *ipam, const char *text, size_t place)
{
	auto_free char *address = xstrndup(text, strcspn(text, "/"));
	struct net_prefix subnet;
	struct net_ip ip;

	LIST_EACH (pool, &ipam->config)
		if (net_ip_parse(address, &ip) == 0 &&
		    net_prefix_parse(pool->subnet, &subnet) == 0 &&
		    net_prefix_contains(&subnet, &ip))
			return pool;
	return place < ipam->config.n ? &ipam->config.v[place] : LIST_ADD(&ipam->config);
}

static void ipam_fill(const struct flags *f, struct ipam *ret)
{
	const struct strs *ranges = flag_list(f, "ip-range");
	const struct strs *gateways = flag_list(f, "gateway");

	ret->driver = xstrdup("default");
	spec_text(&ret->driver, f, "ipam-driver");
	STRS_EACH (item, flag_list(f, "ipam-opt"))
		label_put(&ret->options, item);
	STRS_EACH (subnet, flag_list(f, "subnet"))
		LIST_ADD(&ret->config)->subnet = xstrdup(subnet);
	for (size_t i = 0; i < ranges->n; i++)
		str_set(&pool_holding(ret, ranges->v[i], i)->range, ranges->v[i]);
	for (size_t i = 0; i < gateways->n; i++)
		str_set(&pool_holding(ret, gateways->v[i], i)->gateway, gateways->v[i]);
	STRS_EACH (item, flag_list(f, "aux-address")) {
		const char *equals = strchr(item, '=');

		label_put(&pool_holding(ret, equals ? equals + 1 : "", 0)->aux, item);
	}
}

static void spec_fill(const struct flags *f, struct network_spec *s)
{
	const char *driver = flag_text(f, "driver");

	s->name = xstrdup(f->args[0]);
	s->driver = xstrdup(driver ? driver : "bridge");
	s->scope = xstrdup(flag_text(f, "scope"));
	s->internal = flag_true(f, "internal");
	s->attachable = flag_true(f, "attachable");
	s->ingress = flag_true(f, "ingress");
	s->config_only = flag_true(f, "config-only");
	s->config_from.network = xstrdup(flag_text(f, "config-from"));
	s->enable_ipv6 = flag_true(f, "ipv6");
	spec_opt_bool(&s->enable_ipv4, f, "ipv4");
	STRS_EACH (item, flag_list(f, "label"))
		label_put(&s->labels, item);
	STRS_EACH (item, flag_list(f, "opt"))
		label_put(&s->options, item);
	ipam_fill(f, &s->ipam);
}

int cli_network_create(struct cli *c, const struct flags *f)
{
	struct network_spec spec = {0};
	struct id_view created = {0};
	auto_buf path = CALL_PATH;
	auto_buf body = BUF_INIT(0);
	struct err e = ERR_INIT;
	int rc;

	if (flag_list(f, "subnet")->n < flag_list(f, "ip-range")->n ||
	    flag_list(f, "subnet")->n < flag_list(f, "gateway")->n) {
		cli_message(c, "every ip-range or gateway must have a corresponding subnet");
		return 1;
	}
	spec_fill(f, &spec);
	path_add(&path, "/networks/create");
	rc = call_body(&network_spec_table, &spec, &body, &e);
	if (rc == 0)
		rc = call_read(c, "POST", buf_text(&path), &body, &id_view_table, &created, &e);
	if (rc == 0)
		(void)fprintf(c->out, "%s\n", str_or_empty(created.id));
	if (str_is_set(created.warning))
		cli_message(c, "WARNING: %s", created.warning);
	table_done(&network_spec_table, &spec);
	table_done(&id_view_table, &created);
	return rc < 0 ? cli_fail(c, &e) : 0;
}

/* Returns false if `path` is the ingress network and the user declines to remove it. */
static bool removal_confirmed(struct cli *c, const char *path)
{
	struct err e = ERR_INIT;
	json_t *network;
	bool ingress;

	if (call_json(c, path, 0, &network, &e) < 0)
		return true; /* the removal reports the error */
	ingress = json_is_true(json_object_get(network, "Ingress"));
	json_decref(network);
	return !ingress || cli_confirmed(c, "WARNING! Without an ingress network, services cannot "
					    "publish ports in the routing mesh.");
}

/* With --force, a missing network is not an error. As in docker, it does not skip the prompt. */
int cli_network_rm(struct cli *c, const struct flags *f)
{
	int status = 0;

	for (size_t i = 0; i < f->n_args; i++) {
		auto_buf path = CALL_PATH;
		struct err e = ERR_INIT;
		int rc;

		path_add(&path, "/networks/%", f->args[i]);
		if (!removal_confirmed(c, buf_text(&path)))
			continue;
		rc = call_do(c, "DELETE", buf_text(&path), NULL, &e);
		if (rc == 0)
			(void)fprintf(c->out, "%s\n", f->args[i]);
		else if (rc != -ENOENT || !flag_true(f, "force"))
			status = cli_fail(c, &e);
	}
	return status;
}
