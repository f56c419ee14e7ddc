/*
 * Explains why this manager has no leader.
 *
 * Managers usually fail to connect because of certificates, clocks, versions or addresses. The
 * errors of the streams between them say which, so they are appended to the "no leader" error.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "manager/member/manager_impl.h"
#include "manager/raft/raft_link.h"

#define REASONS_MAX 2 /* more would not fit in an error message */
#define WARN_EVERY 6  /* repeat the warning once in this many checks */

static const char *name_of(struct manager *m, const char *node)
{
	const struct node *n = store_node(replica_store(m->replica), node);

	return n && n->description.hostname ? n->description.hostname : node;
}

/* Returns whether the error only means that the peer is absent. Refusals are reported first. */
static bool is_silence(int code)
{
	return code == -ECONNREFUSED || code == -ETIMEDOUT || code == -ECONNRESET ||
	       code == -EHOSTUNREACH || code == -ENETUNREACH || code == -EPIPE || code == -EAGAIN;
}

static void reasons_add(struct manager *m, bool silence, unsigned *n, struct buf *ret)
{
	const struct err *why;
	const char *node = NULL;

	while (*n < REASONS_MAX && (node = raft_link_lost(m->link, node, &why))) {
		if (is_silence(why->code) != silence)
			continue;
		(void)buf_addf(ret, "%s%s: %s", *n ? "; " : "", name_of(m, node), err_text(why));
		++*n;
	}
}

int manager_readable(struct manager *m, struct err *e)
{
	auto_buf reasons = BUF_INIT(4 * ERR_MSG_MAX);
	int rc = raft_node_available(replica_raft(m->replica), e);
	unsigned n = 0;
	char text[ERR_MSG_MAX];

	if (rc == 0 && !store_cluster(replica_store(m->replica)))
		return err_set(e, -EHOSTUNREACH,
			       "this manager has just joined the swarm and does not have its state "
			       "yet");
	if (rc == 0 || !e || raft_node_leader(replica_raft(m->replica)))
		return rc;
	reasons_add(m, false, &n, &reasons);
	reasons_add(m, true, &n, &reasons);
	if (n == 0)
		return rc;
	(void)snprintf(text, sizeof text, "%s", e->msg);
	return err_set(e, rc, "%s (%s)", text, buf_text(&reasons));
}

/* An ordinary election is not worth a warning, so log only after two failed checks in a row. */
void manager_leaderless_log(struct manager *m)
{
	struct err e = ERR_INIT;

	if (manager_readable(m, &e) == 0) {
		if (m->leaderless_checks > 1)
			log_info("this manager has a leader again");
		m->leaderless_checks = 0;
	} else if (m->leaderless_checks++ % WARN_EVERY == 1) {
		log_warn("%s", e.msg);
	}
}
