/*
 * The TXT records of DNS-01 challenges, from before they are added until they are removed.
 *
 * A record is stored before the provider hears of it, so that any leader can remove it. Whether it
 * is still needed follows from its certificate, so no path that ends an order has to remove it.
 */
#include "base/log.h"
#include "base/str.h"
#include "manager/acme/reconcile_impl.h"

#define RECORD_RESUME_NS (60 * ACME_MINUTE_NS) /* for which it waits for its order to resume */

const struct secret *zone_secret(const struct reconciler *r, const char *host)
{
	const char *name = acme_dns_secret(r->acme, host);

	return name ? (const struct secret *)store_named(r->store, KIND_SECRET, name) : NULL;
}

int record_store(struct reconciler *r, const struct certificate *c, const char *value)
{
	const struct secret *secret = zone_secret(r, c->host);
	const struct dns_record record = {.host = c->host,
					  .value = (char *)(uintptr_t)value,
					  .secret = secret ? secret->o.id : NULL,
					  .order = c->order,
					  .failures = c->attempts.orders};
	char id[CERTIFICATE_ID_MAX];
	const struct object *old;
	struct acme *o;

	certificate_id(value, id);
	old = store_get(r->store, KIND_ACME, id);
	if (str_same(r->removal.id, id))
		return -EAGAIN;
	if (!old && store_count(r->store, KIND_ACME) >= LIMIT_ACME_DNS_RECORDS)
		return -ENOSPC;
	o = old ? object_clone(old) : object_new(KIND_ACME, id, r->now);
	table_free(&dns_record_table, o->record);
	o->record = table_dup(&dns_record_table, &record);
	reconciler_put(r, &o->o);
	return r->out->n ? -EAGAIN : 0;
}

/* A failed attempt gives up its record, unless the CA may still be about to read it. */
static bool record_is_needed(const struct reconciler *r, const struct acme *o)
{
	const struct certificate *c;
	char id[CERTIFICATE_ID_MAX];

	certificate_id(o->record->host, id);
	c = reconciler_certificate(r, id);
	return c && !c->unused_since && str_same(c->order, o->record->order) &&
	       (c->attempts.orders == o->record->failures ||
		c->attempts.failure == CERTIFICATE_CA_SLOW) &&
	       (idset_has(&r->attempts, id) || r->now < o->o.updated + RECORD_RESUME_NS);
}

static void record_removed(void *arg, int rc, const struct err *e)
{
	struct reconciler *r = arg;

	r->removal.job = NULL;
	r->removal.error = rc < 0 ? *e : ERR_INIT;
	r->config.wake(r->config.arg);
}

/* The secret that added the record also serves after its zone has left the settings. */
static void removal_start(struct reconciler *r, const struct acme *o)
{
	const struct secret *secret = (const struct secret *)store_get(
		r->store, KIND_SECRET, str_or_empty(o->record->secret));
	struct dns_change change = {
		.host = o->record->host, .value = o->record->value, .remove = true};

	if (!secret || secret_is_superseded(&secret->o))
		secret = zone_secret(r, change.host);
	if (secret)
		change.credentials = secret->spec.data;
	str_set(&r->removal.id, o->o.id);
	r->removal.job =
		r->config.updater->start(r->config.fetcher_arg, &change, record_removed, r);
}

static void removal_finish(struct reconciler *r)
{
	auto_free char *id = TAKE_PTR(r->removal.id);
	const struct acme *o = (const struct acme *)store_get(r->store, KIND_ACME, id);
	const int64_t age = r->now - o->o.updated;
	const bool failed = r->removal.error.code != 0;

	if (failed && age < LIMIT_ACME_DNS_REMOVAL_S * NS_PER_SEC) {
		idset_put(&r->pauses, id)->number = (size_t)(r->now + MAX_OF(age, ACME_MINUTE_NS));
		return;
	}
	if (failed) {
		auto_free char *why = acme_error_text(r->removal.error.msg);

		log_warn("%s; if its value %s exists, remove it by hand", why, o->record->value);
	}
	(void)idset_remove(&r->pauses, id);
	changes_delete(r->out, &o->o);
}

int64_t records_step(struct reconciler *r)
{
	int64_t next = INT64_MAX;
	const struct acme *o;
	struct store_walk w;

	if (r->removal.job || !r->config.updater)
		return INT64_MAX;
	if (r->removal.id) {
		removal_finish(r);
		return r->now;
	}
	for (store_walk_kind(&w, r->store, KIND_ACME); (o = store_walk_next(&w));) {
		const struct idset_entry *pause = idset_find(&r->pauses, o->o.id);

		if (!o->record)
			continue;
		if (record_is_needed(r, o)) {
			next = MIN_OF(next, r->now + ACME_MINUTE_NS);
		} else if (pause && (int64_t)pause->number > r->now) {
			next = MIN_OF(next, (int64_t)pause->number);
		} else {
			removal_start(r, o);
			break;
		}
	}
	return next;
}
