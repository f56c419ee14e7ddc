/*
 * Polling the CA's renewal information (ARI, RFC 9773), one certificate at a time.
 *
 * A response changes only the certificate's `renew_at`. The time is derived from the window and the
 * certificate, so the same window causes no write, also under another leader.
 */
#include "base/log.h"
#include "base/str.h"
#include "manager/acme/jws.h"
#include "manager/acme/reconcile_impl.h"

#define POLL_DEFAULT_NS (360 * ACME_MINUTE_NS) /* section 4.3.3 */
#define POLL_TEMPORARY_NS (60 * ACME_MINUTE_NS)
#define POLL_MAX_NS (LIMIT_ACME_RENEWAL_POLL_MIN * ACME_MINUTE_NS)

/* Returns whether the certificate is from the configured CA, in use, and not yet due. */
static bool renewal_is_open(const struct reconciler *r, const struct certificate *c)
{
	return c && !c->unused_since && certificate_is_current(r, c) &&
	       acme_covers(r->acme, c->host);
}

void renewal_watch(struct reconciler *r, const struct certificate *c)
{
	if (renewal_is_open(r, c) && !idset_has(&r->renewals.polls.ids, c->o.id))
		wakes_set(&r->renewals.polls, c->o.id, r->now + ACME_MINUTE_NS);
}

static void renewal_on_directory(void *arg, int rc, const struct http_fetched *got,
				 const struct err *e)
{
	struct reconciler *r = arg;
	json_auto_t *directory = json_loadb(buf_text(&got->body), got->body.len, 0, NULL);
	const char *url = json_string_value(json_object_get(directory, "renewalInfo"));
	bool ok = rc == 0 && got->status == 200;

	if (ok)
		str_set(&r->renewals.url, acme_url_is_valid(url) ? url : NULL);
	r->renewals.url_until =
		r->config.now_ns(r->config.arg) + (ok ? POLL_MAX_NS : POLL_TEMPORARY_NS);
	r->renewals.fetch = NULL;
	r->config.wake(r->config.arg);
}

static void renewal_on_window(void *arg, int rc, const struct http_fetched *got,
			      const struct err *e)
{
	struct reconciler *r = arg;
	struct renewals *p = &r->renewals;
	json_auto_t *info = json_loadb(buf_text(&got->body), got->body.len, 0, NULL);
	int64_t wait = rc < 0 || got->status >= 500 ? POLL_TEMPORARY_NS : POLL_DEFAULT_NS;
	const char *start, *end;

	if (got->retry_after_s)
		wait = MIN_OF(got->retry_after_s, POLL_MAX_NS / NS_PER_SEC) * NS_PER_SEC;
	wakes_set(&p->polls, p->subject->o.id,
		  r->config.now_ns(r->config.arg) + MAX_OF(wait, ACME_MINUTE_NS));
	if (rc < 0 || got->status != 200 ||
	    json_unpack(info, "{s:{s:s,s:s}}", "suggestedWindow", "start", &start, "end", &end) <
		    0 ||
	    time_parse(start, &p->start) < 0 || time_parse(end, &p->end) < 0)
		p->start = p->end = 0;
	p->fetch = NULL;
	r->config.wake(r->config.arg);
}

static void renewal_apply(struct reconciler *r)
{
	struct renewals *p = &r->renewals;
	const struct certificate *old = reconciler_certificate(r, p->subject->o.id);

	if (p->start > 0 && p->start < p->end && renewal_is_open(r, old) &&
	    str_same(old->chain, p->subject->chain)) {
		struct certificate *c = object_clone(&old->o);

		c->renew_at = acme_renew_within(c, p->start, p->end);
		if (c->renew_at <= r->now)
			log_info("the CA requests the renewal of the certificate for %s", c->host);
		reconciler_put(r, &c->o);
	}
	object_unref(&TAKE_PTR(p->subject)->o);
}

static void renewal_fetch(struct reconciler *r, char *url, http_fetch_done done)
{
	const struct http_fetch f = acme_fetch(r->acme, url);

	r->renewals.fetch = r->config.fetcher->start(r->config.fetcher_arg, &f, done, r);
}

static void renewal_poll(struct reconciler *r, const struct certificate *c)
{
	struct renewals *p = &r->renewals;
	auto_free char *id = p->url ? jws_certificate_id(c->chain) : NULL;
	auto_free char *url =
		id ? xasprintf("%s%s%s", p->url, str_has_suffix(p->url, "/") ? "" : "/", id) : NULL;

	wakes_set(&p->polls, c->o.id, p->url_until);
	if (url) {
		p->subject = (const struct certificate *)object_ref(&c->o);
		renewal_fetch(r, url, renewal_on_window);
	}
}

int64_t renewals_step(struct reconciler *r)
{
	struct renewals *p = &r->renewals;
	const char *id = wakes_due(&p->polls, r->now);
	const struct certificate *c = id ? reconciler_certificate(r, id) : NULL;

	if (p->fetch || !r->config.fetcher)
		return INT64_MAX;
	if (p->subject)
		renewal_apply(r);
	else if (!id)
		return wakes_next(&p->polls);
	else if (!renewal_is_open(r, c))
		wakes_clear(&p->polls, id);
	else if (acme_paused_until(reconciler_account(r)) > r->now)
		return acme_paused_until(reconciler_account(r));
	else if (r->now >= p->url_until)
		renewal_fetch(r, r->acme->directory, renewal_on_directory);
	else
		renewal_poll(r, c);
	return r->now;
}

void renewals_done(struct reconciler *r)
{
	if (r->renewals.fetch)
		r->config.fetcher->cancel(r->renewals.fetch);
	object_unref((const struct object *)r->renewals.subject);
	wakes_done(&r->renewals.polls);
	free(r->renewals.url);
}
