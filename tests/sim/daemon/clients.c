/*
 * The simulated clients.
 *
 * They periodically create a config through a random manager, and check that reads return all
 * acknowledged writes.
 */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "manager/store/store.h"
#include "sim/daemon/story.h"

#define WRITE_MS 400
#define WRITE_SLOW_MS 2500 /* in long histories, so that some recoveries miss no write */

static void written(struct ask *a)
{
	unsigned i = (unsigned)(uintptr_t)a->arg;

	if (a->status < 0)
		return;
	story->acknowledged[i] = story->rig->sim.now;
	story->n_acknowledged++;
	if (story->mood == MOOD_DISASTERS)
		lineage_acknowledged(i);
}

struct ask *client_writes(struct story *s, struct host *h)
{
	struct ask *a = s->writes < STORY_WRITES ? request_new(s, h, REQUEST_CONTROL) : NULL;
	struct control_request *r;

	if (!a)
		return NULL;
	r = xcalloc(1, sizeof *r);
	r->op = CONTROL_SECRET_CREATE;
	r->kind = KIND_CONFIG;
	r->secret = xcalloc(1, sizeof *r->secret);
	r->secret->name = xasprintf("w%u", s->writes);
	r->secret->data = (struct bytes){xcalloc(1, s->write_bytes), s->write_bytes};
	a->request = r;
	lineage_write_sent(h, s->writes);
	a->arg = (void *)(uintptr_t)s->writes++;
	a->answered = written;
	request_begin(a);
	return a;
}

bool store_has_write(const struct store *store, unsigned write)
{
	char name[16];

	(void)snprintf(name, sizeof name, "w%u", write);
	return store_named(store, KIND_CONFIG, name) != NULL;
}

void writes_judge(struct story *s, const struct host *h, uint64_t by)
{
	for (unsigned i = 0; i < s->writes; i++)
		if (s->acknowledged[i] && s->acknowledged[i] <= by &&
		    !store_has_write(manager_store(h->manager), i))
			sim_fail(&s->rig->sim, "w%u was acknowledged, and %s does not have it", i,
				 h->node.name);
}

static void read_done(struct ask *a)
{
	if (a->status == 0 && a->host->manager)
		writes_judge(story, a->host, a->begun);
}

static void client_reads(struct story *s, struct host *h)
{
	struct ask *a = request_new(s, h, REQUEST_READ);

	if (manager_readable(h->manager, NULL) == 0 && !store_cluster(manager_store(h->manager)))
		sim_fail(&s->rig->sim, "%s shows an empty swarm", h->node.name);
	if (!a)
		return;
	a->answered = read_done;
	request_begin(a);
}

static void client_fire(void *arg)
{
	struct story *s = arg;
	struct host *h = host_any(s, host_manages);
	uint64_t pause_ms = s->mood >= MOOD_STALLS ? WRITE_SLOW_MS : WRITE_MS;

	if (h && s->mood != MOOD_DISASTERS && sim_once_in(&s->rig->sim, 3))
		client_reads(s, h);
	else if (h)
		(void)client_writes(s, h);
	(void)sim_after(&s->rig->sim, sim_random(&s->rig->sim, 2 * pause_ms * SIM_MS), NULL,
			client_fire, NULL, s);
}

void clients_start(struct story *s)
{
	client_fire(s);
}
