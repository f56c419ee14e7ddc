/*
 * The schedule of orders. See policy.h.
 *
 * The numbers follow Let's Encrypt's rate limits and integration guide. It allows five failed
 * validations of a name at once and then one every 12 minutes, and eventually blocks a name that
 * keeps failing more than once a day.
 */
#include "manager/acme/policy.h"

#include <string.h>

#include "base/limits/swarm/acme.h"

#define ACME_SHORT_LIVED_NS (10 * ACME_DAY_NS)
#define ACME_REFILL_NS (LIMIT_ACME_BUDGET_REFILL_S * NS_PER_SEC)
#define ACME_STEADY_MINUTES 15 /* between failures that never reach the limit of five */
/* Numbers of failed orders up to which a rule applies. */
#define ACME_ORDERS_PROMPT 2
#define ACME_ORDERS_DOUBLING 4
#define ACME_ORDERS_STEADY 12
#define ACME_ORDERS_HOURLY 36

/* The lifetime counts from now, because CAs backdate certificates. */
int64_t acme_renew_at(int64_t now, int64_t not_after, uint64_t jitter)
{
	int64_t life = not_after - now;
	int64_t wait = life < ACME_SHORT_LIVED_NS ? life / 2 : life / 3 * 2;

	wait -= (int64_t)(jitter % (uint64_t)(life / 50 + 1));
	return now + MAX_OF(wait, ACME_MINUTE_NS);
}

/* The bounds keep a faulty CA from causing constant renewals, or none until it is too late. */
int64_t acme_renew_within(const struct certificate *c, int64_t start, int64_t end)
{
	const int64_t life = c->not_after - c->not_before;
	char digest[CERTIFICATE_ID_MAX];
	int64_t at;

	certificate_id(c->chain, digest);
	at = start + (int64_t)(strtoull(digest + CERTIFICATE_ID_MAX / 2, NULL, 16) %
			       (uint64_t)(end - start));
	at = MAX_OF(at, c->not_before + life / 100);
	return MIN_OF(at, c->not_after - life / 6);
}

static int64_t acme_backoff_minutes(const struct certificate_attempts *a)
{
	if (a->orders <= ACME_ORDERS_DOUBLING)
		return (1LL << a->orders) / 2;
	if (a->orders <= ACME_ORDERS_STEADY)
		return ACME_STEADY_MINUTES;
	return a->orders <= ACME_ORDERS_HOURLY ? 60 : 24 * 60;
}

void acme_back_off(struct certificate_attempts *a, int64_t now, int64_t retry_after_s,
		   int64_t not_after)
{
	int64_t delay;

	a->orders++;
	delay = acme_backoff_minutes(a) * ACME_MINUTE_NS;
	if (not_after > now) {
		int64_t most = MAX_OF((not_after - now) / 4, ACME_STEADY_MINUTES * ACME_MINUTE_NS);

		delay = MIN_OF(delay, most);
	}
	a->first = a->first ? a->first : now;
	a->last = now;
	a->retry_after = retry_after_s ? now + retry_after_s * NS_PER_SEC : 0;
	a->retry_at = MAX_OF(now + delay, a->retry_after);
}

/* Returns whether the last order failed for a reason that the self-check saw too. */
static bool acme_probe_explains(const struct certificate_attempts *a)
{
	return a->failure >= CERTIFICATE_DNS && a->failure <= CERTIFICATE_WRONG_SERVER &&
	       a->probe && strcmp(a->probe, PROBE_PASSED) != 0;
}

/* When cluster time is set back, `last` moves with it and the deadlines do not. */
static bool acme_was_rewound(const struct certificate_attempts *a)
{
	return a->retry_at - a->last > LIMIT_ACME_RETRY_AFTER_S * NS_PER_SEC;
}

int64_t acme_paused_until(const struct acme *account)
{
	return acme_was_rewound(&account->attempts) ? 0 : account->attempts.retry_after;
}

int64_t acme_order_at(const struct certificate_attempts *a, const char *probe, int64_t configured)
{
	int64_t gap = MAX_OF((a->retry_at - a->last) / 4, ACME_STEADY_MINUTES * ACME_MINUTE_NS);
	int64_t at = a->retry_at;

	if (acme_was_rewound(a))
		return 0;
	/* Behind NAT, a corrected name only changes how the self-check fails. */
	if (configured > a->last)
		at = 0;
	else if (probe && acme_probe_explains(a) && strcmp(probe, a->probe) != 0)
		at = strcmp(probe, PROBE_PASSED) == 0 || a->orders <= ACME_ORDERS_PROMPT
			     ? 0
			     : MIN_OF(at, a->last + gap);
	return MAX_OF(at, a->retry_after);
}

int64_t acme_probe_at(const struct certificate_attempts *a, int64_t now)
{
	int64_t period = MAX_OF((now - a->first) / 60, ACME_MINUTE_NS / 12);

	return acme_probe_explains(a) ? now + MIN_OF(period, ACME_MINUTE_NS) : INT64_MAX;
}

int64_t acme_budget_at(const struct acme_settings *s, const struct acme *account, bool doubtful)
{
	int64_t burst = doubtful ? LIMIT_ACME_BUDGET / 2 : LIMIT_ACME_BUDGET;

	if (strcmp(s->directory, ACME_DIRECTORY_DEFAULT) != 0)
		return 0; /* the limits of other CAs are not known */
	if (account->budget_at - account->o.updated > ACME_DAY_NS)
		return 0; /* cluster time was set back */
	return account->budget_at - (burst - 1) * ACME_REFILL_NS;
}

void acme_budget_spend(struct acme *account, int64_t now)
{
	if (account->budget_at - now > ACME_DAY_NS) /* cluster time was set back */
		account->budget_at = now;
	account->budget_at = MAX_OF(account->budget_at, now) + ACME_REFILL_NS;
}
