/*
 * Checking whether a zone's name servers have a change. See sync_impl.h.
 *
 * The provider's response shows only that the primary has the change. Resolvers query any server
 * of the zone's NS records, and a secondary may be notified a minute later.
 */
#include "agent/dns/sync_impl.h"

static const enum dns_type address_types[] = {DNS_A, DNS_AAAA};
#define N_TYPES ARRAY_LEN(address_types)

/* Evaluates the responses for one name. Returns whether they are all authoritative. */
static bool name_check(const struct dns_sync *s, const char *server, const char *name,
		       const struct dns_call *calls, struct dns_sync_result *ret)
{
	struct zone z = {.apex = xstrdup(name)};
	bool valid = true, found = false;

	for (size_t i = 0; i < N_TYPES; i++) {
		const struct buf *response = &calls[i].response;

		valid &= dns_response_check(response, &calls[i].request, NULL, 0, NULL) == 0;
		valid &= dns_response_is_authoritative(response);
		found |= dns_response_has_answers(response);
		dns_response_records(response, name, address_types[i], &z);
	}
	LIST_EACH (record, &zone_node(&z, name)->records)
		if (valid && strs_has(&s->addresses, record->text))
			str_set(&ret->stale_server, server);
	if (valid && !found)
		str_set(&ret->incomplete_server, server);
	table_done(&zone_table, &z);
	return valid;
}

static int server_check(struct sync_run *r, const char *server, struct dns_sync_result *ret,
			struct err *e)
{
	const struct strs *names = &r->sync->names;
	const size_t n = names->n * N_TYPES;
	auto_free struct dns_call *calls = xcalloc(n, sizeof *calls);
	bool serves = false;
	int rc;

	for (size_t i = 0; i < n; i++) {
		calls[i] = DNS_CALL_INIT;
		dns_request_lookup(&calls[i].request, names->v[i / N_TYPES],
				   address_types[i % N_TYPES]);
	}
	rc = dns_lookup_all(server, calls, n, r->client.cancel, e);
	for (size_t i = 0; rc == 0 && i < names->n; i++)
		serves |= name_check(r->sync, server, names->v[i], calls + i * N_TYPES, ret);
	for (size_t i = 0; i < n; i++)
		dns_call_done(&calls[i]);
	if (rc == 0 && !serves)
		rc = err_set(e, -ENOENT, "it is not authoritative");
	return rc < 0 ? err_wrap(e, "%s", server) : 0;
}

int name_servers_check(struct sync_run *r, struct dns_sync_result *ret, struct err *e)
{
	const struct record_change lookup = {.credentials = r->client.credentials,
					     .name = r->sync->zone,
					     .cancel = r->client.cancel};
	struct err why = ERR_INIT;
	auto_strs servers = {0};
	bool responded = false;

	if (!r->sync->names.n)
		return 0;
	(void)dns_zone_find(&lookup, &servers, &why);
	STRS_EACH (server, &servers)
		responded |= cancel_check(r->client.cancel, &why) == 0 &&
			     server_check(r, server, ret, &why) == 0;
	return responded ? 0
			 : err_set(e, why.code, "cannot query the name servers of the zone %s: %s",
				   r->sync->zone, why.msg);
}
