/*
 * The table of sessions. See session.h.
 *
 * A build and its session arrive on different connections, in either order. Whichever comes first
 * creates the entry. IDs are random, so one table serves the whole process.
 */
#include "builder/buildkit/session.h"

#include <string.h>
#include <utlist.h>

#include "base/limits/build/buildkit.h"
#include "builder/buildkit/buildkit.h"
#include "builder/buildkit/event.h"
#include "builder/buildkit/options.h"
#include "builder/buildkit/session_client.h"
#include "model/buildkit/session.h"

struct session {
	char *id, *shared_key;
	struct grpc_conn *conn;
	struct build_client client;
	struct cancel connected; /* an event; the members above do not change afterwards */

	/* Protected by sessions_lock */
	unsigned refs;
	bool claimed; /* by a connection */
	struct session *prev, *next;
};

static pthread_mutex_t sessions_lock = PTHREAD_MUTEX_INITIALIZER;
static struct session *sessions;

/* Returns a reference to the entry for `id`, or NULL if it cannot be claimed a second time. */
static struct session *session_ref(const char *id, bool claim)
{
	struct session *s;

	(void)pthread_mutex_lock(&sessions_lock);
	for (s = sessions; s && strcmp(s->id, id) != 0; s = s->next)
		;
	if (!s) {
		s = xcalloc(1, sizeof *s);
		s->id = xstrdup(id);
		cancel_init(&s->connected);
		DL_PREPEND(sessions, s);
	}
	if (claim && s->claimed) {
		s = NULL;
	} else {
		s->claimed |= claim;
		s->refs++;
	}
	(void)pthread_mutex_unlock(&sessions_lock);
	return s;
}

void session_unref(struct session *s)
{
	bool last;

	if (!s)
		return;
	(void)pthread_mutex_lock(&sessions_lock);
	last = --s->refs == 0;
	if (last)
		DL_DELETE(sessions, s);
	(void)pthread_mutex_unlock(&sessions_lock);
	if (!last)
		return;
	grpc_conn_free(s->conn);
	cancel_done(&s->connected);
	free(s->shared_key);
	free(s->id);
	free(s);
}

int session_find(const char *id, struct cancel *cancel, struct session **ret, struct err *e)
{
	struct session *s = session_ref(id, false);
	int rc = event_wait(&s->connected, cancel, LIMIT_BUILDKIT_PAIR_MS, e);

	if (rc == 0) {
		*ret = s;
		return 0;
	}
	session_unref(s);
	if (rc == -ETIMEDOUT)
		return err_set(e, rc,
			       "the client did not open the build's session within %d seconds; a "
			       "proxy must allow the upgrade of POST /session",
			       LIMIT_BUILDKIT_PAIR_MS / 1000);
	return rc;
}

/* buildx allows even an empty source if it has no policy, and otherwise fails such a request. */
int session_policy_check(const char *id, struct cancel *cancel, struct err *e)
{
	struct bk_policy_verdict verdict = {0};
	struct grpc_call *call = NULL;
	struct session *s = NULL;
	int rc = session_find(id, cancel, &s, e);

	if (!s)
		return rc;
	rc = grpc_call_start(s->conn, BK_CHECK_POLICY, NULL, cancel, &call, e);
	if (rc == 0)
		rc = grpc_exchange(call, NULL, NULL, &bk_policy_verdict_table, &verdict, e);
	if (rc == -EREMOTEIO || verdict.decision.n > 0 || verdict.metadata_request.n > 0)
		rc = err_set(e, -ENOSYS, POLICY_REFUSAL);
	table_done(&bk_policy_verdict_table, &verdict);
	grpc_call_free(call);
	session_unref(s);
	return rc;
}

const struct build_client *session_client(const struct session *s)
{
	static const struct build_client_ops no_ops;
	static const struct build_client none = {.ops = &no_ops};

	return s ? &s->client : &none;
}

int session_open(const char *id, const char *shared_key, int fd, const struct buf *early,
		 struct session **ret, struct err *e)
{
	struct session *s = session_ref(id, true);
	int rc;

	if (!s) {
		fd_close_at(&fd);
		return err_set(e, -EEXIST, "another session has the same ID");
	}
	rc = grpc_connect(fd, early, &s->conn, e);
	if (rc < 0) {
		session_unref(s);
		return rc;
	}
	s->shared_key = str_is_set(shared_key) ? xstrdup(shared_key) : NULL;
	s->client = (struct build_client){&session_client_ops, s->conn, s->shared_key};
	cancel_signal(&s->connected);
	*ret = s;
	return 0;
}

void session_close(struct session *s)
{
	grpc_conn_shutdown(s->conn);
	session_unref(s);
}

int buildkit_serve_session(const char *id, const char *shared_key, int fd, const struct buf *early,
			   struct cancel *stopping, struct err *e)
{
	struct session *s = NULL;
	int rc = session_open(id, shared_key, fd, early, &s, e);

	if (!s)
		return rc;
	(void)event_wait(grpc_conn_closed(s->conn), stopping, EVENT_FOREVER, NULL);
	session_close(s);
	return 0;
}
