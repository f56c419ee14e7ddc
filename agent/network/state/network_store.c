/*
 * Stores networks and endpoints as one JSON row each.
 *
 * A restarted daemon therefore knows them without asking a manager, and its sweep spares the
 * devices that running containers use. See network_store.h.
 */
#include "agent/network/state/network_store.h"

#include <stdio.h>
#include <string.h>

#include "agent/network/state/network_op.h"
#include "base/log.h"

#define DOC_MAX (256u << 10) /* maximum size of a row, in bytes */
#define SETTING_NODE "node"
#define SETTING_DATA_ADDR "data_addr"
#define SETTING_NAT_ADDR "nat_addr" /* the advertised address; empty unless behind NAT */
#define SETTING_DATA_PORT "data_port"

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
TABLE_DEFINE(endpoint_row, endpoint_row_fields);

static const char *const migrations[] = {
	DB_DOCS("networks") DB_DOCS("endpoints") "CREATE TABLE settings (key TEXT NOT NULL PRIMARY "
						 "KEY, value TEXT NOT NULL) STRICT;",
};

static const char damage_advice[] =
	"then restore a backup, or start without one. Local networks missing from the database "
	"must be recreated, and their containers disconnected and reconnected. Running containers "
	"missing from it have no network until they are restarted";

int network_store_open(struct networks *nets, struct err *e)
{
	struct db_options options = {.migrations = migrations,
				     .n_migrations = ARRAY_LEN(migrations),
				     .manual_checkpoint = true,
				     .damage_advice = damage_advice};

	return db_open(nets->db_path, &options, &nets->db, e);
}

/* Checkpoints wait for the disk, so they run on the thread pool. */

static void store_checkpoint_run(struct net_op *op)
{

	op->job.status = db_checkpoint(op->nets->db_path, &op->job.err);
}

static void checkpoint_end(struct net_op *op)
{

	op->nets->checkpointing = false;
	if (op->job.status < 0)
		log_warn("network database: %s", err_text(&op->job.err));
	free(op);
}

static void checkpoint_maybe(struct networks *nets)
{
	struct net_op *op;

	if (nets->checkpointing || nets->closing || !db_checkpoint_due(nets->db))
		return;
	op = xcalloc(1, sizeof *op);
	*op = (struct net_op){.run = store_checkpoint_run, .end = checkpoint_end};
	nets->checkpointing = true;
	net_op_start(nets, NULL, op);
}

static int doc_put(struct networks *nets, const char *table, const char *id, const struct table *t,
		   const void *obj, struct err *e)
{
	auto_buf doc = BUF_INIT(DOC_MAX);
	int rc;

	if (json_write(t, obj, &doc) < 0)
		return err_set(e, -EMSGSIZE, "the network's configuration is too large to store");
	rc = db_doc_put(nets->db, table, id, buf_text(&doc), e);
	checkpoint_maybe(nets);
	return rc;
}

static void doc_delete(struct networks *nets, const char *table, const char *id)
{
	struct err e = ERR_INIT;
	int rc = db_doc_delete(nets->db, table, id, &e);

	if (rc < 0 && rc != -ENOENT)
		log_error("network database: %s", err_text(&e));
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

int networks_data_read(struct networks *nets, struct err *e)
{
	auto_buf addr = BUF_INIT(LIMIT_NETWORK_NAME), port = BUF_INIT(LIMIT_NETWORK_NAME);
	auto_buf node = BUF_INIT(LIMIT_NETWORK_NAME), nat = BUF_INIT(LIMIT_NETWORK_NAME);
	const struct engine_config *config = engine_config_of(nets->engine);
	int rc = network_store_get(nets, SETTING_DATA_ADDR, &addr, e);

	if (rc < 0)
		return rc;
	rc = network_store_get(nets, SETTING_DATA_PORT, &port, e);
	if (rc < 0)
		return rc;
	rc = network_store_get(nets, SETTING_NODE, &node, e);
	if (rc == 0)
		rc = network_store_get(nets, SETTING_NAT_ADDR, &nat, e);
	if (rc < 0)
		return rc;
	(void)snprintf(nets->node, sizeof nets->node, "%s", buf_text(&node));
	(void)net_ip_parse(buf_text(&addr), &nets->data_ip);
	if (net_ip_parse(buf_text(&nat), &nets->advertised_ip) < 0)
		nets->advertised_ip = nets->data_ip;
	nets->host.tunnels = nets->data_ip.family;
	nets->host.vxlan_port = config->data_port;
	if (port.len)
		nets->host.vxlan_port = (uint16_t)strtoul(buf_text(&port), NULL, 10);
	return 0;
}

int networks_data_save(struct networks *nets, struct err *e)
{
	char addr[NET_IP_TEXT], port[16];
	int rc = network_store_set(nets, SETTING_DATA_ADDR, net_ip_format(&nets->data_ip, addr), e);

	if (rc == 0)
		rc = network_store_set(nets, SETTING_NAT_ADDR,
				       net_ip_equal(&nets->advertised_ip, &nets->data_ip)
					       ? ""
					       : net_ip_format(&nets->advertised_ip, addr),
				       e);
	if (rc == 0)
		rc = network_store_set(nets, SETTING_NODE, nets->node, e);
	(void)snprintf(port, sizeof port, "%u", nets->host.vxlan_port);
	return rc < 0 ? rc : network_store_set(nets, SETTING_DATA_PORT, port, e);
}
