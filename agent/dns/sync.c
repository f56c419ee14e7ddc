/*
 * The course of a zone's synchronization: read, plan, and apply in batches. See sync.h.
 */
#include "agent/dns/sync.h"

#include "agent/dns/sync_impl.h"
#include "base/addr.h"

static const struct {
	int (*read)(struct sync_run *r, struct err *e);
	int (*write)(struct sync_run *r, const struct sync_batch *b, struct err *e);
} providers[] = {
	[PROVIDER_CLOUDFLARE] = {cloudflare_read, cloudflare_write},
	[PROVIDER_RFC2136] = {rfc2136_read, rfc2136_write},
};

static int request_check(const struct dns_sync *s, struct err *e)
{
	struct net_ip ip;

	if (!name_is_host(s->zone) || *s->zone == '*')
		return err_set(e, -EINVAL, "the zone's name is invalid");
	STRS_EACH (address, &s->addresses)
		if (net_ip_parse(address, &ip) < 0)
			return err_set(e, -EINVAL, "%s is not an IP address", address);
	STRS_EACH (name, &s->names)
		if (s->mode != DNS_SYNC_FOLLOW && !sync_covers(s, name))
			return err_set(e, -EINVAL, "%s is not in this zone", name);
	return 0;
}

/*
 * Sends the batch, and then the halves of a refused one, so that one name does not hold up the
 * others. Any other failure is stored in `fatal`, after which nothing is sent.
 */
static void batch_apply(struct sync_run *r, const struct sync_batch *b, struct err *fatal)
{
	struct err why = *fatal;
	const size_t half = b->n / 2;

	if (!b->n ||
	    (!why.code && providers[r->client.credentials->provider].write(r, b, &why) == 0))
		return;
	if (why.code != -EPROTO)
		*fatal = why;
	if (fatal->code || !half || !r->splits_left) {
		for (size_t i = 0; i < b->n; i++)
			name_plan_fail(b->v[i], b->step, why.msg);
		return;
	}
	r->splits_left--;
	batch_apply(r, &(struct sync_batch){b->v, half, b->step}, fatal);
	batch_apply(r, &(struct sync_batch){b->v + half, b->n - half, b->step}, fatal);
}

/* Applies one step to the names that are new, or to those that have addresses. */
static void step_apply(struct sync_run *r, struct zone_plan *plan, enum plan_step step,
		       bool new_names, struct err *fatal)
{
	struct sync_batch b = {xcalloc(plan->names.n + 1, sizeof(struct name_plan *)), 0, step};
	size_t size = 0;

	LIST_EACH (name, &plan->names) {
		size_t n = 0;

		LIST_EACH (edit, &name->edits)
			n += edit->step == step;
		if (!n || name->report.state == DNS_NAME_FAILED ||
		    new_names != (name->report.addresses.n == 0))
			continue;
		if (size + n > r->batch_max) {
			batch_apply(r, &b, fatal);
			b.n = size = 0;
		}
		b.v[b.n++] = name;
		size += n;
	}
	batch_apply(r, &b, fatal);
	free(b.v);
}

/* Moves the reports to `ret`, and returns the first failure. */
static int result_fill(struct zone_plan *plan, struct dns_sync_result *ret, struct err *e)
{
	int rc = 0;

	LIST_EACH (name, &plan->names) {
		if (name->index_only)
			continue;
		if (rc == 0 && name->report.state == DNS_NAME_FAILED)
			rc = err_set(e, -EPROTO, "%s: %s", name->report.name, name->report.reason);
		*LIST_ADD(&ret->names) = name->report;
		name->report = (struct dns_name){0};
	}
	return rc;
}

static int zone_sync(struct sync_run *r, struct dns_sync_result *ret, struct err *e)
{
	struct zone_plan plan = {0};
	struct err fatal = ERR_INIT;
	int rc = providers[r->client.credentials->provider].read(r, e);

	if (rc < 0)
		return err_wrap(e, "cannot read the zone %s", r->sync->zone);
	zone_plan_make(&r->zone, r->sync, &plan);
	/* Names that have visitors come first, because new ones may use up the provider's limits.
	 */
	for (int new_names = 0; !r->sync->plan && new_names <= 1; new_names++)
		for (enum plan_step step = 0; step < N_PLAN_STEPS; step++)
			step_apply(r, &plan, step, new_names, &fatal);
	rc = result_fill(&plan, ret, e);
	table_done(&zone_plan_table, &plan);
	if (fatal.code)
		rc = err_set(e, fatal.code, "%s", fatal.msg);
	return rc < 0 ? err_wrap(e, "cannot change the zone %s", r->sync->zone) : 0;
}

int dns_sync_run(struct registry *r, const struct dns_sync *s, struct cancel *cancel,
		 struct dns_sync_result *ret, struct err *e)
{
	auto_dns_credentials credentials = {0};
	struct sync_run run = {.sync = s, .client = {&credentials, r, .cancel = cancel}};
	int rc;

	if (dns_sync_credentials_check(&s->credentials, e) < 0 ||
	    dns_credentials_read(&s->credentials, &credentials, e) < 0)
		return err_wrap(e, "the secret of the zone %s is missing or unsuitable", s->zone);
	if (request_check(s, e) < 0)
		return err_wrap(e, "cannot change the zone %s", s->zone);
	rc = s->mode == DNS_SYNC_CHECK ? name_servers_check(&run, ret, e) : zone_sync(&run, ret, e);
	ret->inactive = run.inactive;
	ret->requests = run.client.requests;
	ret->retry_after_s = run.client.retry_after_s;
	table_done(&zone_table, &run.zone);
	free(run.records_path);
	return rc;
}
