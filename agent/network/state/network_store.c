/*
 * Networks and endpoints on disk, one row each, in JSON. A daemon that starts again knows them
 * before anybody tells it, so its sweep does not touch what running containers use.
 */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "agent/network/endpoint/network_follow.h"
#include "base/file.h"
#include "base/limits/daemon.h"
#include "base/log.h"

#define DOC_MAX (256u << 10) /* bytes of a row */
#define SETTING_BOOT "boot_id"

#define T struct engine_network
static const struct field engine_network_fields[] = {
	FIELD_STR(T, 0, id, "Id", FIELD_REQUIRED),
	FIELD_STR(T, 0, name, "Name", FIELD_REQUIRED),
	FIELD_STR(T, 0, driver, "Driver", FIELD_REQUIRED),
	FIELD_STR(T, 0, scope, "Scope", FIELD_REQUIRED),
	FIELD_TIME(T, 0, created_ns, "Created", 0),
	FIELD_OBJ(T, 0, spec, "Spec", 0, network_spec),
	FIELD_OBJ(T, 0, ipam, "IPAM", 0, ipam),
	FIELD_U32(T, 0, vni, "VNI", FIELD_OMIT),
	FIELD_BOOL(T, 0, borrowed, "Borrowed", FIELD_OMIT),
	FIELD_BOOL(T, 0, addressed4, "Addressed4", FIELD_OMIT),
	FIELD_BOOL(T, 0, addressed6, "Addressed6", FIELD_OMIT),
};
#undef T
TABLE_DEFINE(engine_network, engine_network_fields);

struct endpoint_row {
	char *container;
	char *network;
	int64_t index;
	bool hidden;
	bool gateway;
	char *ip4;
	char *ip6;
	char *mac;
	char *ifname;
};
#define T struct endpoint_row
static const struct field endpoint_row_fields[] = {
	FIELD_STR(T, 0, container, "Container", FIELD_REQUIRED),
	FIELD_STR(T, 0, network, "Network", FIELD_REQUIRED),
	FIELD_I64(T, 0, index, "Index", 0),
	FIELD_BOOL(T, 0, hidden, "Hidden", FIELD_OMIT),
	FIELD_BOOL(T, 0, gateway, "Gateway", FIELD_OMIT),
	FIELD_STR(T, 0, ip4, "IPv4", FIELD_OMIT),
	FIELD_STR(T, 0, ip6, "IPv6", FIELD_OMIT),
	FIELD_STR(T, 0, mac, "MAC", FIELD_OMIT),
	FIELD_STR(T, 0, ifname, "Interface", FIELD_OMIT),
};
#undef T
static TABLE_DEFINE(endpoint_row, endpoint_row_fields);

static const char *const migrations[] = {
	DB_DOCS("networks") DB_DOCS("endpoints") "CREATE TABLE settings (key TEXT NOT NULL PRIMARY "
						 "KEY, value TEXT NOT NULL) STRICT;",
};

static const char damage_advice[] =
	"then restore a backup, or start without one. Local networks that the database lacks must "
	"be "
	"created again, and their containers disconnected and connected again. Running containers "
	"that it lacks have no network until they are restarted";

int network_store_open(struct networks *nets, struct err *e)
{
	struct db_options options = {.migrations = migrations,
				     .n_migrations = ARRAY_LEN(migrations),
				     .manual_checkpoint = true,
				     .damage_advice = damage_advice};

	return db_open(nets->db_path, &options, &nets->db, e);
}

/* Checkpoints wait for the disk, so they run on the pool. */

struct checkpoint {
	struct net_op op;
	char *path;
};

static void store_checkpoint_run(struct net_op *op)
{
	struct checkpoint *c = container_of(op, struct checkpoint, op);

	op->job.status = db_checkpoint(c->path, &op->job.err);
}

static void checkpoint_end(struct net_op *op)
{
	struct checkpoint *c = container_of(op, struct checkpoint, op);

	op->nets->checkpointing = false;
	if (op->job.status < 0)
		log_warn("the networks' database: %s", err_text(&op->job.err));
	free(c->path);
	free(c);
}

static void checkpoint_maybe(struct networks *nets)
{
	struct checkpoint *c;

	if (nets->checkpointing || nets->closing || !db_checkpoint_due(nets->db))
		return;
	c = xcalloc(1, sizeof *c);
	c->path = xstrdup(nets->db_path);
	c->op.run = store_checkpoint_run;
	c->op.end = checkpoint_end;
	nets->checkpointing = true;
	net_op_start(nets, NULL, &c->op);
}

static int doc_put(struct networks *nets, const char *table, const char *id, const struct table *t,
		   const void *obj, struct err *e)
{
	auto_buf doc = BUF_INIT(DOC_MAX);
	int rc;

	if (json_write(t, obj, &doc) < 0)
		return err_set(e, -EMSGSIZE, "the network's description is too large");
	rc = db_doc_put(nets->db, table, id, buf_text(&doc), e);
	checkpoint_maybe(nets);
	return rc;
}

static void doc_delete(struct networks *nets, const char *table, const char *id)
{
	struct err e = ERR_INIT;
	int rc = db_doc_delete(nets->db, table, id, &e);

	if (rc < 0 && rc != -ENOENT)
		log_error("the networks' database: %s", err_text(&e));
	checkpoint_maybe(nets);
}

int network_store_put(struct engine_network_live *net, struct err *e)
{
	return doc_put(net->nets, "networks", net->pub.id, &engine_network_table, &net->pub, e);
}

void network_store_delete(struct engine_network_live *net)
{
	doc_delete(net->nets, "networks", net->pub.id);
}

int network_store_put_endpoint(const struct net_ep *ep, struct err *e)
{
	char ip[2][NET_PREFIX_TEXT] = {"", ""}, mac[NET_MAC_TEXT] = "";
	auto_free char *ifname = xstrdup(ep->ifname);
	struct endpoint_row row = {.container = ep->sandbox->id,
				   .network = ep->net->pub.id,
				   .index = ep->index,
				   .hidden = ep->hidden,
				   .gateway = ep->gateway,
				   .ip4 = ip[0],
				   .ip6 = ip[1],
				   .mac = mac,
				   .ifname = ifname};

	for (int i = 0; i < 2; i++)
		if (ep->ip[i].ip.family)
			net_prefix_format(&ep->ip[i], ip[i]);
	if (!net_mac_is_zero(&ep->mac))
		net_mac_format(&ep->mac, mac);
	return doc_put(ep->net->nets, "endpoints", ep->id, &endpoint_row_table, &row, e);
}

void network_store_delete_endpoint(struct networks *nets, const char *id)
{
	doc_delete(nets, "endpoints", id);
}

int network_store_set(struct networks *nets, const char *key, const char *value, struct err *e)
{
	auto_stmt *st = NULL;
	int rc = db_prepare(nets->db, "INSERT OR REPLACE INTO settings VALUES (?1, ?2)", &st, e);

	if (rc < 0)
		return rc;
	db_bind_text(st, 1, key);
	db_bind_text(st, 2, value);
	return db_run(st, e);
}

int network_store_get(struct networks *nets, const char *key, struct buf *ret, struct err *e)
{
	auto_stmt *st = NULL;
	int rc = db_prepare(nets->db, "SELECT value FROM settings WHERE key = ?1", &st, e);

	if (rc < 0)
		return rc;
	db_bind_text(st, 1, key);
	rc = db_step(st, e);
	if (rc == DB_ROW && buf_adds(ret, db_text(st, 0)) < 0)
		return err_set(e, -EMSGSIZE, "the stored value of %s is too long", key);
	return rc < 0 ? rc : 0;
}

/* Loading. A row that cannot be read must not keep the others from being used. */

static void left_out(const char *what, const char *id, struct err *e)
{
	log_error("the stored %s %s is left out: %s", what, id, err_text(e));
	*e = ERR_INIT;
}

static int network_load(void *arg, const char *id, const char *doc, size_t n, struct err *e)
{
	struct networks *nets = arg;
	struct engine_network pub = {0};
	struct engine_network_live *net;
	int rc = json_read(&engine_network_table, doc, n, &pub, e);

	if (rc == 0 && (strcmp(pub.id, id) != 0 || hostnet_by_name(nets, pub.name)))
		rc = err_set(e, -EBADMSG, "another one has its id or name");
	if (rc < 0) {
		table_done(&engine_network_table, &pub);
		left_out("network", id, e);
		return 0;
	}
	net = hostnet_new(nets, pub.id, pub.name, pub.driver, pub.scope);
	pub.live = net;
	HASH_DEL(nets->nets, net); /* its key moves */
	table_done(&engine_network_table, &net->pub);
	net->pub = pub;
	HASH_ADD_KEYPTR(hh, nets->nets, net->pub.id, strlen(net->pub.id), net);
	net->state = NETWORK_READY;
	if (hostnet_is(net, "overlay")) {
		net->dns = true;
		net->table = overlay_table_new(net);
	}
	net->predefined = hostnet_is(net, "host") || strcmp(net->pub.name, "none") == 0 ||
			  strcmp(net->pub.name, "bridge") == 0 ||
			  strcmp(net->pub.name, NETWORK_GATEWAY) == 0;
	if (hostnet_configure(net, e) < 0) {
		left_out("network", net->pub.name, e);
		hostnet_drop(net);
	}
	return 0;
}

static void row_address(struct net_ep *ep, int at, const char *text)
{
	if (!text || !*text || net_prefix_parse(text, &ep->ip[at]) < 0)
		return;
	if (at == 1 && ep->hidden)
		(void)network_gateway_add_ip6(ep->net);
	(void)hostnet_address_take(ep->net, &ep->ip[at].ip);
}

static int endpoint_load(void *arg, const char *id, const char *doc, size_t n, struct err *e)
{
	struct networks *nets = arg;
	struct endpoint_row row = {0};
	struct engine_network_live *net;
	struct net_ep *ep;
	int rc = json_read(&endpoint_row_table, doc, n, &row, e);

	if (rc < 0) {
		table_done(&endpoint_row_table, &row);
		left_out("endpoint", id, e);
		return 0;
	}
	net = hostnet_find(nets, row.network);
	/*
	 * An endpoint of a network that was removed is not known to the sweep, which removes its
	 * device.
	 */
	if (net && strlen(row.container) == ID_HOST_LEN && strlen(id) == ID_HOST_LEN) {
		ep = sandbox_add(sandbox_get(nets, row.container), net, id);
		ep->index = row.index;
		ep_ifname_set(ep, row.ifname);
		ep->hidden = row.hidden;
		ep->gateway = row.gateway;
		row_address(ep, 0, row.ip4);
		row_address(ep, 1, row.ip6);
		if (str_is_set(row.mac))
			(void)net_mac_parse(row.mac, &ep->mac);
	}
	table_done(&endpoint_row_table, &row);
	return 0;
}

static int index_order(const void *a, const void *b)
{
	const struct net_ep *x = *(struct net_ep *const *)a, *y = *(struct net_ep *const *)b;

	return x->index < y->index ? -1 : x->index > y->index;
}

/*
 * Endpoints end with the host. After a reboot, those that were stored no longer exist, and their
 * addresses are free.
 */
static int endpoints_of_this_boot(struct networks *nets, struct err *e)
{
	auto_buf stored = BUF_INIT(LIMIT_FILE_SMALL), now = BUF_INIT(LIMIT_FILE_SMALL);
	int rc = network_store_get(nets, SETTING_BOOT, &stored, e);

	if (rc < 0)
		return rc;
	rc = file_read_at(AT_FDCWD, "/proc/sys/kernel/random/boot_id", &now);
	if (rc < 0)
		return err_code(e, rc, "cannot read this host's boot id");
	if (strcmp(buf_text(&stored), buf_text(&now)) == 0)
		return 0;
	rc = db_exec(nets->db, "DELETE FROM endpoints", e);
	return rc < 0 ? rc : network_store_set(nets, SETTING_BOOT, buf_text(&now), e);
}

int network_store_load(struct networks *nets, struct err *e)
{
	struct engine_network_live *net, *next;
	struct net_sandbox *sandbox, *next_sandbox;
	int rc = db_doc_each(nets->db, "networks", network_load, nets, e);

	if (rc < 0)
		return rc;
	rc = endpoints_of_this_boot(nets, e);
	if (rc < 0)
		return rc;
	rc = db_doc_each(nets->db, "endpoints", endpoint_load, nets, e);
	if (rc < 0)
		return rc;
	HASH_ITER (hh, nets->sandboxes, sandbox, next_sandbox)
		qsort(sandbox->eps.v, sandbox->eps.n, sizeof(*sandbox->eps.v), index_order);
	HASH_ITER (hh, nets->nets, net, next)
		LIST_EACH (s, &net->subnets)
			addr_pool_rewind(s->pool);
	return 0;
}
