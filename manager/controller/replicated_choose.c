/*
 * Choosing the slots to remove when scaling down.
 *
 * Tasks without a node, or on one that is down, go first. Next come tasks on the nodes with the
 * most replicas, so that the remaining ones stay balanced. On a tie, tasks that are not running go
 * before those that are, and then higher slots before lower ones. With sticky placement only the
 * number counts, because a service that is created again starts with the lowest slots and must find
 * their data current.
 *
 * Reading the tasks of a large service takes several steps. What is needed of each is noted in a
 * compact array, which is then sorted in linear time.
 */
#include "base/mem.h"
#include "manager/controller/replicated.h"

struct shrink_candidate {
	uint32_t slot;
	uint32_t node; /* the number of the newest wanted task's node, from 1; 0 if it has none */
	uint32_t rank; /* higher ranks are removed first */
	bool running;
};

static bool choose_runs(const struct slot *slot)
{
	for (size_t i = 0; i < slot->n; i++)
		if (task_is_wanted(slot_task(slot, i)) && task_is_ready(slot_task(slot, i)))
			return true;
	return false;
}

static void candidate_add(struct shrink *s, const struct store *store, size_t number,
			  const struct slot *slot)
{
	const struct task *t = slot_wanted(slot);
	struct idset_entry *node =
		t && controller_task_node_up(store, t) ? idset_put(&s->nodes, t->node) : NULL;

	if (node && !node->number)
		node->number = idset_count(&s->nodes);
	if ((s->n & (s->n - 1)) == 0)
		s->candidates =
			xreallocarray(s->candidates, s->n ? s->n * 2 : 1, sizeof *s->candidates);
	s->candidates[s->n++] = (struct shrink_candidate){.slot = (uint32_t)number,
							  .node = node ? (uint32_t)node->number : 0,
							  .running = choose_runs(slot)};
}

bool shrink_read(struct shrink *s, const struct store *store, const struct slot_service *service,
		 size_t *visits)
{
	for (s->read = MAX_OF(s->read, 1); s->read < service->n; s->read++) {
		if (++*visits > CONTROLLER_VISITS)
			return false;
		if (service->v[s->read].kept)
			candidate_add(s, store, s->read, &service->v[s->read]);
	}
	return true;
}

/*
 * Ranks the candidates and returns the number of ranks. The replicas on a node are numbered from 1,
 * the running ones first. Each number has two ranks, and those without a node share the top two.
 */
static size_t candidates_rank(struct shrink *s)
{
	auto_free uint32_t *replicas = xcalloc(idset_count(&s->nodes) + 1, sizeof *replicas);
	uint32_t top = (uint32_t)s->n + 1;

	for (uint32_t idle = 0; idle <= 1; idle++) {
		for (size_t i = 0; i < s->n; i++) {
			struct shrink_candidate *c = &s->candidates[i];

			if (c->running == !idle && !s->by_number)
				c->rank = 2 * (c->node ? ++replicas[c->node] : top) + idle;
		}
	}
	return 2 * (size_t)top + 2;
}

void shrink_choose(struct shrink *s, size_t excess)
{
	size_t ranks = candidates_rank(s);
	auto_free uint32_t *ends = xcalloc(ranks, sizeof *ends);

	/* A counting sort: ends[r] becomes the number of candidates with at least that rank. */
	for (size_t i = 0; i < s->n; i++)
		ends[s->candidates[i].rank]++;
	for (size_t rank = ranks - 1; rank > 0; rank--)
		ends[rank - 1] += ends[rank];
	s->chosen = xcalloc(s->n, sizeof *s->chosen);
	for (size_t i = 0; i < s->n; i++)
		s->chosen[--ends[s->candidates[i].rank]] = s->candidates[i].slot;
	s->n = MIN_OF(s->n, excess);
	free(TAKE_PTR(s->candidates));
	idset_done(&s->nodes);
}

void shrink_done(struct shrink *s)
{
	free(s->candidates);
	free(s->chosen);
	idset_done(&s->nodes);
	*s = (struct shrink){0};
}
