/*
 * The request and the result of a zone's synchronization. See dns_sync.h.
 */
#include "model/proxy/dns_sync.h"

#include "model/proxy/acme_dns.h"

static const char *const mode_names[] = {"follow", "hand-over", "remove", "check"};
static const char *const state_names[] = {
	[DNS_NAME_CURRENT] = "current",
	[DNS_NAME_CHANGED] = "changed",
	[DNS_NAME_WAITING] = "waiting",
	[DNS_NAME_SHARED] = "shared",
	[DNS_NAME_HELD] = "held",
	[DNS_NAME_FOREIGN] = "foreign",
	[DNS_NAME_OTHER_SWARM] = "other-swarm",
	[DNS_NAME_ALIAS] = "alias",
	[DNS_NAME_DELEGATED] = "delegated",
	[DNS_NAME_WILDCARD] = "wildcard",
	[DNS_NAME_FAILED] = "failed",
};

#define T struct dns_sync
static const struct field sync_fields[] = {
	FIELD_ENUM(T, 0, mode, NULL, 0, mode_names),
	FIELD_BOOL(T, 0, plan, NULL, 0),
	FIELD_BYTES(T, 0, credentials, NULL, FIELD_SECRET),
	FIELD_STR(T, 0, zone, NULL, 0),
	FIELD_STRS(T, 0, zones, NULL, 0),
	FIELD_STR(T, 0, swarm, NULL, 0),
	FIELD_STRS(T, 0, names, NULL, 0),
	FIELD_STRS(T, 0, addresses, NULL, 0),
	FIELD_U32(T, 0, ttl_s, NULL, 0),
};
TABLE_DEFINE(dns_sync, sync_fields);
#undef T

#define T struct dns_name
static const struct field name_fields[] = {
	FIELD_STR(T, 0, name, "Name", 0),
	FIELD_ENUM(T, 0, state, "State", 0, state_names),
	FIELD_BOOL(T, 0, unused, "Unused", 0),
	FIELD_STRS(T, 0, addresses, "Addresses", 0),
	FIELD_STRS(T, 0, added, "Added", 0),
	FIELD_STRS(T, 0, removed, "Removed", 0),
	FIELD_STR(T, 0, reason, "Reason", FIELD_OMIT),
};
TABLE_DEFINE(dns_name, name_fields);
#undef T

#define T struct dns_sync_result
static const struct field result_fields[] = {
	FIELD_LIST(T, 0, names, "Names", 0, dns_name),
	FIELD_I64(T, 0, retry_after_s, NULL, 0),
	FIELD_U32(T, 0, requests, NULL, 0),
	FIELD_STR(T, 0, inactive, "Inactive", FIELD_OMIT),
	FIELD_STR(T, 0, stale_server, "StaleServer", FIELD_OMIT),
	FIELD_STR(T, 0, incomplete_server, "IncompleteServer", FIELD_OMIT),
};
TABLE_DEFINE(dns_sync_result, result_fields);
#undef T

const char *dns_name_state_text(enum dns_name_state state)
{
	return state_names[state];
}

int dns_sync_credentials_check(const struct bytes *data, struct err *e)
{
	auto_dns_credentials credentials = {0};
	const int rc = dns_credentials_read(data, &credentials, e);

	if (rc == 0 && credentials.provider == PROVIDER_ACME_DNS)
		return err_set(e, -EOPNOTSUPP,
			       "acme-dns stores only the TXT records of ACME challenges; use a "
			       "secret with provider=cloudflare or provider=rfc2136");
	return rc;
}
