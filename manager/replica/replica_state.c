/*
 * The state machine that Raft drives: applies entries to the store, and saves and loads snapshots.
 */
#include <assert.h>
#include <malloc.h>

#include "manager/replica/replica_impl.h"

static int state_apply(void *arg, uint64_t index, const void *p, size_t n, bool own,
		       uint64_t *ret_version)
{
	struct replica *r = arg;
	struct store_result result;
	struct err e = ERR_INIT;
	int rc = 0;

	(void)index;
	/* No entry is built while one is in flight, so our own is the last that was built. */
	if (own && r->proposed.n > 0)
		store_apply_changes(r->store, &r->proposed, &result);
	else
		rc = store_apply(r->store, p, n, &result, &e);
	changes_done(&r->proposed);
	/*
	 * Entries are validated when proposed and authenticated on disk, so a bad one is our bug.
	 */
	assert(rc == 0);
	if (rc < 0)
		return rc;
	*ret_version = result.version;
	return replica_verdict_error(&result, NULL);
}

static void *state_pin(void *arg)
{
	return store_pin(((struct replica *)arg)->store);
}

static int replica_buf_sink(void *arg, const void *p, size_t n)
{
	return buf_add(arg, p, n);
}

static int state_encode(void *arg, void *pin, struct buf *out)
{
	(void)arg;
	return store_pin_encode(pin, replica_buf_sink, out);
}

static void state_unpin(void *arg, void *pin)
{
	struct replica *r = arg;

	store_unpin(r->store, pin);
}

static int state_prepare(void *arg, const void *p, size_t n, void **ret, struct err *e)
{
	struct store_load *load = store_load_new();
	int rc;

	(void)arg;
	(void)malloc_trim(0); /* both states will be in memory for a while */
	rc = store_load_feed(load, p, n, e);
	if (rc == 0)
		rc = store_load_finish(load, e);
	if (rc < 0)
		store_load_free(load);
	else
		*ret = load;
	return rc;
}

static void state_commit(void *arg, void *prepared, uint64_t index)
{
	struct replica *r = arg;

	(void)index;
	store_swap(r->store, prepared);
	store_load_free(prepared);
}

static void state_discard(void *arg, void *prepared)
{
	(void)arg;
	store_load_free(prepared);
}

struct raft_state_ops replica_state_machine(struct replica *r)
{
	return (struct raft_state_ops){.arg = r,
				       .apply = state_apply,
				       .snapshot_pin = state_pin,
				       .snapshot_encode = state_encode,
				       .snapshot_unpin = state_unpin,
				       .restore_prepare = state_prepare,
				       .restore_commit = state_commit,
				       .restore_discard = state_discard};
}
