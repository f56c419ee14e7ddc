/*
 * Verification of identity tokens, and the limits on those who send them. See oidc.h.
 *
 * A request may wait for a read barrier, and then for its issuer's keys. After each wait, all
 * checks are repeated with the current rule. The messages here are for the audit log.
 */
#include "api/access/oidc.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <utlist.h>

#include "api/access/oidc_keys.h"
#include "base/clock.h"
#include "base/http/http_peer.h"
#include "base/limits/swarm/oidc.h"
#include "base/limits/token.h"

#define BEARER "Bearer "
#define COLLECT_MS 60000

struct key_waiter {
	struct oidc_issuer *issuer;
	struct api_req *r;
	struct key_waiter *prev, *next;
};

struct oidc_issuer {
	struct oidc_keys keys;
	struct api_auth *auth;
	struct key_waiter *waiters;
	unsigned waiters_count;
	struct oidc_issuer *next;
};

/* An IPv4 address or an IPv6 /64 prefix. A leaky bucket is the time at which it is empty. */
struct oidc_source {
	uint64_t key;
	uint64_t bucket_ms;
	bool failed; /* the last of its tokens that was verified has not been accepted */
};

struct oidc {
	struct oidc_issuer *issuers;
	unsigned waiters_count;
	struct oidc_source sources[LIMIT_OIDC_SOURCES];
	uint64_t verify_ms, verify_failed_ms; /* buckets */
	uint64_t collect_ms;                  /* when the next collection is due */
	struct manager_call *collection;
};

static struct oidc *oidc_state(struct api_auth *a)
{
	if (!a->oidc)
		a->oidc = xcalloc(1, sizeof *a->oidc);
	return a->oidc;
}

/* Rates */

static bool bucket_admits(uint64_t *empty_ms, unsigned per_second)
{
	uint64_t now_ms = clock_mono_ms(), cost_ms = oidc_duration_ms(1000 / per_second);
	uint64_t next_ms = MAX_OF(*empty_ms, now_ms) + cost_ms;

	if (next_ms > now_ms + LIMIT_OIDC_BURST * cost_ms)
		return false;
	*empty_ms = next_ms;
	return true;
}

uint64_t oidc_source_key(const struct api_req *r)
{
	const char *address = http_req_peer(r->http)->address;
	bool v6 = *address == '[';
	auto_free char *ip = xstrndup(address + v6, strcspn(address + v6, v6 ? "]" : ":"));
	uint64_t key[2] = {0};

	/* An IPv4 address follows 32 zero bits, with which no routed prefix begins. */
	(void)inet_pton(v6 ? AF_INET6 : AF_INET, ip, (uint8_t *)key + (v6 ? 0 : 4));
	return key[0];
}

/* Returns the client's entry. A new one replaces the entry with the emptiest bucket. */
static struct oidc_source *source_get(struct oidc *o, const struct api_req *r)
{
	struct oidc_source *emptiest = o->sources;
	uint64_t key = oidc_source_key(r);

	for (struct oidc_source *s = o->sources; s < o->sources + LIMIT_OIDC_SOURCES; s++) {
		if (s->key == key)
			return s;
		if (s->bucket_ms < emptiest->bucket_ms)
			emptiest = s;
	}
	*emptiest = (struct oidc_source){.key = key};
	return emptiest;
}

/* Addresses that have failed share a rate of their own, so that they cannot lock out the others. */
static bool source_may_verify(struct oidc *o, const struct api_req *r)
{
	struct oidc_source *s = source_get(o, r);

	if (!bucket_admits(s->failed ? &o->verify_failed_ms : &o->verify_ms,
			   LIMIT_OIDC_VERIFY_RATE))
		return false;
	s->failed = true; /* until the token is accepted */
	return true;
}

/* Waiting for keys */

static int identity_decide(struct api_auth *a, struct api_req *r, bool may_wait, struct err *e);

static void key_waiter_free(void *state)
{
	struct key_waiter *w = state;

	DL_DELETE(w->issuer->waiters, w);
	w->issuer->waiters_count--;
	w->issuer->auth->oidc->waiters_count--;
	free(w);
}

static void key_waiter_gone(struct api_req *r)
{
	api_req_authenticated(r, err_set(&r->err, -ECANCELED, "the client disconnected"), &r->err);
}

/* Queues the request, unless its issuer would then have more slots than remain for the others. */
static bool issuer_wait(struct oidc_issuer *issuer, struct api_req *r)
{
	struct oidc *o = issuer->auth->oidc;
	struct key_waiter *w;

	if (issuer->waiters_count + o->waiters_count >= LIMIT_OIDC_WAITERS)
		return false;
	w = xcalloc(1, sizeof *w);
	w->issuer = issuer;
	w->r = r;
	DL_APPEND(issuer->waiters, w);
	issuer->waiters_count++;
	o->waiters_count++;
	api_req_own(r, w, key_waiter_gone, key_waiter_free);
	return true;
}

static void issuer_fetched(struct oidc_keys *k)
{
	struct oidc_issuer *issuer = container_of(k, struct oidc_issuer, keys);

	while (issuer->waiters) { /* each request leaves the list as it continues */
		struct api_req *r = issuer->waiters->r;

		api_req_authenticated(r, identity_decide(issuer->auth, r, false, &r->err), &r->err);
	}
}

static struct oidc_issuer *issuer_of_rule(struct api_auth *a, const struct oidc_rule *rule)
{
	struct oidc_issuer *issuer;

	LL_FOREACH (a->oidc->issuers, issuer)
		if (oidc_keys_serve(&issuer->keys, rule))
			return issuer;
	issuer = xcalloc(1, sizeof *issuer);
	issuer->auth = a;
	issuer->keys.engine = a->config.swarm->engine;
	issuer->keys.rule = (const struct oidc_rule *)object_ref(&rule->o);
	issuer->keys.fetched = issuer_fetched;
	LL_PREPEND(a->oidc->issuers, issuer);
	return issuer;
}

/* Verification */

const char *oidc_bearer(const struct api_req *r)
{
	const char *header = http_req_header(r->http, "Authorization");

	if (!header || strncasecmp(header, BEARER, strlen(BEARER)) != 0)
		return "";
	header += strlen(BEARER);
	return header + strspn(header, " ");
}

static int identity_read(const struct api_req *r, struct jwt *ret, struct err *e)
{
	if (!*oidc_bearer(r))
		return err_set(e, -EKEYREJECTED, "no identity token was sent");
	return jwt_parse(oidc_bearer(r), ret, e);
}

/* Any failure may mean that the issuer has rotated its keys. Returns 1 if `r` waits for new ones;
 * it is NULL after that wait. */
static int identity_verify(struct oidc_issuer *issuer, const struct jwt *t, struct api_req *r,
			   struct err *e)
{
	struct oidc_keys *k = &issuer->keys;
	const json_t *set = oidc_keys_get(k, LIMIT_OIDC_STALE_MS);
	struct err why = ERR_INIT;
	int rc = jwt_verify(t, set, &why);

	if (rc == 0 && oidc_keys_get(k, LIMIT_OIDC_FRESH_MS))
		return 0;
	if (r && oidc_keys_fetch(k) && issuer_wait(issuer, r))
		return 1;
	/* Old keys count only after a failed fetch, so a full queue cannot revive a withdrawn one.
	 */
	if (rc == 0 && k->failure.code)
		return 0;
	if (rc == -ENOKEY && k->failure.code)
		return err_set(e, -EAGAIN, "%s", err_text(&k->failure));
	if (rc == 0 || !set || k->fetch)
		return err_set(e, -EAGAIN, "the issuer's keys have not arrived yet");
	return err_set(e, -EKEYREJECTED, "%s", err_text(&why));
}

int oidc_admit(struct api_req *r, const struct oidc_rule *rule, char *identity, struct err *e)
{
	struct pass pass = {.until_ns = clock_wall_ns() + LIMIT_TOKEN_FAREWELL_MS * NS_PER_MS};

	(void)snprintf(pass.rule, sizeof pass.rule, "%s", rule->o.id);
	if (pass_attach(&pass, r) < 0) {
		free(identity);
		return err_set(e, -EMFILE, "too many connections are open");
	}
	http_reply_header(r->http, "Connection", "close");
	api_req_identify_job(r, rule, identity);
	return 0;
}

static int identity_decide(struct api_auth *a, struct api_req *r, bool may_wait, struct err *e)
{
	CLEANUP(jwt_done) struct jwt t = {0};
	const struct oidc_rule *rule;
	const struct object *found;
	int rc = identity_read(r, &t, e);

	if (rc < 0)
		return rc;
	if (api_resolve(r, a->manager, KIND_OIDC_RULE, r->vars[0], &found) < 0)
		return err_set(e, -EKEYREJECTED, "the OIDC rule does not exist");
	rule = (const struct oidc_rule *)found;
	if (oidc_rule_is_for_people(&rule->spec))
		return err_set(e, -EKEYREJECTED, "OIDC rule %s is for people, who must sign in",
			       rule->spec.token.name);
	rc = oidc_standard_claims_check(&rule->spec, t.claims, auth_now_ns(a), e);
	if (rc == 0 && may_wait && !source_may_verify(a->oidc, r))
		rc = err_set(e, -EUSERS, "too many exchanges on this manager");
	if (rc == 0)
		rc = identity_verify(issuer_of_rule(a, rule), &t, may_wait ? r : NULL, e);
	if (rc == 0)
		rc = oidc_conditions_check(&rule->spec, t.claims, e);
	if (rc == 0) {
		source_get(a->oidc, r)->failed = false;
		rc = oidc_admit(r, rule, oidc_identity(t.claims), e);
	}
	return rc < 0 ? err_wrap(e, "OIDC rule %s", rule->spec.token.name) : rc;
}

int oidc_decide(struct api_auth *a, struct api_req *r, struct err *e)
{
	return identity_decide(a, r, true, e);
}

int oidc_source_admit(struct api_auth *a, const struct api_req *r, struct err *e)
{
	if (!bucket_admits(&source_get(oidc_state(a), r)->bucket_ms, LIMIT_OIDC_SOURCE_RATE))
		return err_set(e, -EUSERS, "too many requests from this address");
	return 0;
}

int oidc_authenticate(struct api_auth *a, struct api_req *r, struct err *e)
{
	if (oidc_source_admit(a, r, e) < 0)
		return -EUSERS;
	/* In a flood, a follower's own store must do. The leader confirms the rule in any case. */
	if (manager_readable(a->manager, NULL) == 0 &&
	    (manager_is_leading(a->manager) || a->waiters_count >= LIMIT_TOKEN_WAITERS / 2))
		return oidc_decide(a, r, e);
	/* The rule may just have been set on another manager. */
	return auth_barrier_wait(a, r, false, e);
}

/* Collection */

static bool issuer_is_used(const struct oidc_issuer *issuer, const struct store *s)
{
	const struct oidc_rule *rule;
	struct store_walk w;

	for (store_walk_kind(&w, s, KIND_OIDC_RULE); (rule = store_walk_next(&w));)
		if (oidc_keys_serve(&issuer->keys, rule))
			return true;
	return issuer->waiters;
}

/* Frees the issuers that no rule of `s` uses, or all of them if `s` is NULL. */
static void issuers_collect(struct oidc *o, const struct store *s)
{
	struct err e = ERR_INIT;

	(void)err_set(&e, -EAGAIN, "this node's manager is stopping");
	for (struct oidc_issuer **at = &o->issuers; *at;) {
		struct oidc_issuer *issuer = *at;

		if (s && issuer_is_used(issuer, s)) {
			at = &issuer->next;
			continue;
		}
		while (issuer->waiters)
			api_req_authenticated(issuer->waiters->r, e.code, &e);
		*at = issuer->next;
		oidc_keys_done(&issuer->keys);
		free(issuer);
	}
}

static bool exchanged_tokens_have_expired(struct api_auth *a, const struct store *s)
{
	int64_t now_ns = auth_now_ns(a);
	const struct clock_mark clock = manager_clock_mark(a->manager, now_ns);
	const struct access_token *t;
	struct store_walk w;

	for (store_walk_kind(&w, s, KIND_TOKEN); (t = store_walk_next(&w));)
		if (t->rule && access_token_is_obsolete(t, now_ns, clock))
			return true;
	return false;
}

/* A failed collection is repeated by the next one. */
static void collection_ended(void *arg, int status, const struct control_answer *answer,
			     const struct err *e)
{
	struct oidc *o = arg;

	o->collection = NULL;
}

void oidc_tick(struct api_auth *a)
{
	const struct control_request request = {.op = CONTROL_OIDC_COLLECT};
	const struct store *s = a->manager ? manager_store(a->manager) : NULL;
	struct oidc *o;

	if (!s || (!a->oidc && store_count(s, KIND_OIDC_RULE) == 0))
		return;
	o = oidc_state(a);
	if (o->collection || clock_mono_ms() < o->collect_ms)
		return;
	o->collect_ms = clock_mono_ms() + oidc_duration_ms(COLLECT_MS);
	issuers_collect(o, s);
	if (exchanged_tokens_have_expired(a, s))
		o->collection = manager_control(a->manager, &request, collection_ended, o);
}

void oidc_stop(struct api_auth *a)
{
	if (!a->oidc)
		return;
	manager_cancel(a->oidc->collection);
	issuers_collect(a->oidc, NULL);
	free(TAKE_PTR(a->oidc));
}
