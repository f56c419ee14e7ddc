/*
 * Saves this host's WireGuard configuration, and restores it after a reboot.
 *
 * The peers still have this host's public key and the pair's preshared key, so the tunnels work
 * again without a manager. ESP is not saved: its keys must never be used with reset counters.
 */
#include <fcntl.h>
#include <string.h>

#include "base/file.h"
#include "base/mem.h"
#include "net/overlay/transit_private.h"

#define T struct wireguard_saved_peer
static const struct field wireguard_saved_peer_fields[] = {
	FIELD_STR(T, 1, addr, NULL, 0),
	FIELD_BYTES(T, 2, public_key, NULL, 0),
	FIELD_BYTES(T, 3, preshared_key, NULL, FIELD_SECRET),
};
#undef T
static TABLE_DEFINE(wireguard_saved_peer, wireguard_saved_peer_fields);

#define T struct transit_saved
static const struct field transit_saved_fields[] = {
	FIELD_STR(T, 1, addr, NULL, 0),
	FIELD_U64(T, 2, history, NULL, 0),
	FIELD_U64(T, 3, version, NULL, 0),
	FIELD_U64(T, 4, epoch, NULL, 0),
	FIELD_U64(T, 5, oldest, NULL, 0),
	FIELD_BYTES(T, 6, private_key, NULL, FIELD_SECRET),
	FIELD_LIST(T, 7, peers, NULL, 0, wireguard_saved_peer),
};
#undef T
static TABLE_DEFINE(transit_saved, transit_saved_fields);

static void transit_saved_done(struct transit_saved *s)
{
	table_done(&transit_saved_table, s);
}

int net_transit_save(const struct net_host *h, const struct net_transit *t, const char *path,
		     struct err *e)
{
	char addr[NET_IP_TEXT];
	CLEANUP(transit_saved_done)
	struct transit_saved s = {.addr = xstrdup(net_ip_format(&t->addr, addr)),
				  .history = t->history,
				  .version = t->version,
				  .epoch = t->epoch,
				  .oldest = t->oldest};
	auto_buf bytes = BUF_SECRET(LIMIT_TRANSIT_SAVED);
	auto_close int netns = -1;
	int rc = transit_netns_open(h, &netns, e);

	if (rc == 0 && t->wireguard)
		rc = wireguard_export(netns, &s, e);
	if (rc < 0)
		return rc;
	rc = tlv_write(&transit_saved_table, &s, &bytes);
	if (rc == 0)
		rc = file_write_atomic(AT_FDCWD, path, bytes.p, bytes.len, 0600);
	return rc < 0 ? err_set(e, rc, "cannot write %s: %s", path, strerror(-rc)) : 0;
}

int net_transit_restore(const struct net_host *h, struct net_transit *t, const char *path,
			struct err *e)
{
	CLEANUP(transit_saved_done) struct transit_saved s = {0};
	auto_buf bytes = BUF_SECRET(LIMIT_TRANSIT_SAVED);
	char addr[NET_IP_TEXT];
	int rc = file_read_at(AT_FDCWD, path, &bytes);

	if (rc == 0)
		rc = tlv_read(&transit_saved_table, bytes.p, bytes.len, &s, NULL);
	if (rc < 0)
		return rc == -ENOENT ? 0
				     : err_set(e, rc, "cannot read %s: %s", path, strerror(-rc));
	/* A copy of the disk on another host would draw the original's traffic to itself. */
	if (strcmp(str_or_empty(s.addr), net_ip_format(&t->addr, addr)) != 0)
		return 0;
	return transit_import(h, t, &s, e);
}
