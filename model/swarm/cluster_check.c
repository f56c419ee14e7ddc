/*
 * Validating a cluster's spec. See cluster.h.
 *
 * This is separate from the tables, so that the CLI does not link PCRE2 for the log driver's check.
 */
#include <inttypes.h>

#include "base/clock.h"
#include "base/limits/swarm/volumes.h"
#include "model/swarm/cluster.h"
#include "model/value/external_ca.h"
#include "model/swarm/task_defaults.h"

#define CERT_EXPIRY_MIN (3600LL * 1000000000LL)
#define HEARTBEAT_MIN (100LL * 1000000LL)

/*
 * The ticks are only stored, because managers take their Raft timing from daemon flags. Values that
 * could never work in Raft are still rejected.
 */
static int ticks_check(const struct raft_settings *raft, struct err *e)
{
	int64_t election = raft->election_tick ? raft->election_tick : RAFT_ELECTION_DEFAULT;
	int64_t heartbeat = raft->heartbeat_tick ? raft->heartbeat_tick : RAFT_HEARTBEAT_DEFAULT;

	if (heartbeat < 0 || election > INT32_MAX)
		return err_set(e, -EINVAL,
			       "invalid Raft settings: HeartbeatTick %" PRId64
			       " and ElectionTick %" PRId64 " must be from 1 to %" PRId32,
			       heartbeat, election, INT32_MAX);
	if (election <= heartbeat)
		return err_set(e, -EINVAL,
			       "invalid Raft settings: ElectionTick %" PRId64
			       " must be greater than HeartbeatTick %" PRId64,
			       election, heartbeat);
	return 0;
}

int cluster_spec_check(const struct cluster_spec *s, struct err *e)
{
	const int64_t *deadline = s->orchestration.progress_deadline;
	int64_t standby = s->standby ? s->standby->interval : 0;
	auto_external_cas cas = {0};

	if (deadline && *deadline && (*deadline < NS_PER_SEC || *deadline > NS_SPAN_MAX))
		return err_set(e, -EINVAL,
			       "the progress deadline must be from 1s to 73 years, or 0 for none");
	if (standby && (standby < NS_PER_SEC || standby > LIMIT_STANDBY_INTERVAL_S * NS_PER_SEC))
		return err_set(
			e, -EINVAL,
			"the interval of standby copies must be from 1s to 24h, or 0 for none");
	if (s->raft.keep_old_snapshots && *s->raft.keep_old_snapshots)
		return err_set(
			e, -EINVAL,
			"--max-snapshots (KeepOldSnapshots) must be 0, because managers cannot "
			"return to an earlier Raft snapshot; keep earlier states with `shoal "
			"backup enable` or `shoal swarm backup`");
	if (external_cas_read(s->ca.external, &cas, e) < 0)
		return -EINVAL;
	if (s->ca.node_cert_expiry != 0 && s->ca.node_cert_expiry < CERT_EXPIRY_MIN)
		return err_set(e, -EINVAL, "the minimum certificate expiry is 1h0m0s");
	if (s->dispatcher.heartbeat_period != 0 && s->dispatcher.heartbeat_period < HEARTBEAT_MIN)
		return err_set(e, -EINVAL, "the heartbeat period must be at least 100ms");
	return ticks_check(&s->raft, e) < 0 ? -EINVAL : task_defaults_check(s->task_defaults, e);
}
