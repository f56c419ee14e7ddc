/*
 * The list of the leader's duties. See duties.h.
 */
#include "node/leader/duties.h"

#include "base/mem.h"
#include "node/leader/dns_records.h"
#include "node/leader/image_follower.h"
#include "node/leader/repository_checker.h"
#include "node/leader/repository_keys.h"
#include "node/leader/repository_maintenance.h"
#include "node/leader/stack_expirer.h"
#include "node/leader/stack_guard.h"
#include "node/leader/stack_poller.h"

struct leader_duties {
	struct stack_guard *guard;
	struct stack_expirer *expirer;
	struct image_follower *images;
	struct stack_poller *poller;
	struct key_duty *keys;
	struct repository_maintenance *maintenance;
	struct repository_checker *checker;
	struct dns_duty *dns;
};

struct leader_duties *leader_duties_start(struct manager *m, struct engine *engine)
{
	struct leader_duties *d = xcalloc(1, sizeof *d);

	d->guard = stack_guard_start(m);
	d->expirer = stack_expirer_start(m);
	d->images = image_follower_start(m, engine);
	d->poller = stack_poller_start(m, engine);
	d->maintenance = repository_maintenance_start(m, engine);
	d->keys = key_duty_start(m, engine, d->maintenance);
	d->checker = repository_checker_start(m, engine, d->maintenance);
	d->dns = dns_duty_start(m, engine);
	return d;
}

void leader_duties_stop(struct leader_duties *d)
{
	if (!d)
		return;
	dns_duty_stop(d->dns);
	repository_checker_stop(d->checker);
	key_duty_stop(d->keys);
	repository_maintenance_stop(d->maintenance);
	stack_poller_stop(d->poller);
	image_follower_stop(d->images);
	stack_expirer_stop(d->expirer);
	stack_guard_stop(d->guard);
	free(d);
}

void leader_duties_follow_poll(struct leader_duties *d, const struct control_request *r,
			       struct control_answer *ret)
{
	if (d)
		stack_poller_serve(d->poller, r, ret);
}
