/*
 * The state of one synchronization, and what it needs from a provider. Private to agent/dns.
 */
#pragma once

#include "agent/dns/record_impl.h"
#include "agent/dns/zone_plan.h"

struct sync_run {
	const struct dns_sync *sync;
	struct dns_client client;
	struct zone zone;
	char *records_path;   /* at Cloudflare */
	char *inactive;       /* for the result */
	size_t batch_max;     /* edits in one request */
	unsigned splits_left; /* of refused requests */
};

/* A batch: the edits of one step for some names. */
struct sync_batch {
	struct name_plan **v;
	size_t n;
	enum plan_step step;
};

/* These fill `zone` with all that the plan depends on, and set the limits. */
int cloudflare_read(struct sync_run *r, struct err *e);
int rfc2136_read(struct sync_run *r, struct err *e);
/* These apply all edits or none. They return -EPROTO if fewer names might succeed. */
int cloudflare_write(struct sync_run *r, const struct sync_batch *b, struct err *e);
int rfc2136_write(struct sync_run *r, const struct sync_batch *b, struct err *e);

/* Carries out DNS_SYNC_CHECK. It fails if no name server responds. */
int name_servers_check(struct sync_run *r, struct dns_sync_result *ret, struct err *e);

/* Adds the records of one page of Cloudflare's list, and returns how many the zone did not have. */
size_t cloudflare_page_read(const json_t *page, struct zone *z);
