/*
 * Tests of the API's authenticator and server certificate, with a mocked manager and HTTP server.
 */
#include "unit/limits/rig.h"
#include "unit/mocked/nodes.h"

#include <arpa/inet.h>
#include <ifaddrs.h>

#include "api/access/api_ca.h"
#include "api/access/auth_impl.h"
#include "api/access/server_cert.h"
#include "base/http/http_peer.h"
#include "base/limits/token.h"

#define TOKEN_ID "0000000000000000000000001"
#define MANAGER ((struct manager *)&loop) /* only mocks receive these */
#define CALL ((struct manager_call *)&loop)

static uv_loop_t loop;
static struct api_auth *auth;
static struct api_authenticator hooks;
static struct api_req request;
static struct strmap headers;
static struct http_peer peer;
static char label[256], account[256]; /* of the client's connection; empty if it is closed */
static bool leading, current;
static control_done barrier_done, report_done;
static void *waiter;
static void (*waiter_free)(void *state);

STUB(manager_store, struct store *, (struct manager * m), (assert_non_null(m), objects));
STUB(manager_raft, struct raft_node *, (struct manager * m), NULL);
STUB(manager_readable, int, (struct manager * m, struct err *e), 0);
STUB(manager_is_leading, bool, (const struct manager *m), leading);
STUB(manager_now_ns, int64_t, (struct manager * m), clock_wall_ns());
STUB(manager_clock_mark, struct clock_mark, (const struct manager *m, int64_t now_ns),
     (struct clock_mark){0});
STUB(manager_cancel, void, (struct manager_call * call), call &&event("cancel"));
STUB(manager_await, struct manager_call *, (struct manager * m, control_done done, void *arg),
     (done(arg, 0, NULL, NULL), NULL));
STUB(manager_read_barrier, struct manager_call *,
     (struct manager * m, control_done done, void *arg),
     (barrier_done = done, event("barrier"), CALL));
STUB(manager_control, struct manager_call *,
     (struct manager * m, const struct control_request *r, control_done done, void *arg),
     (report_done = done, CALL));
STUB(raft_node_is_current, bool, (const struct raft_node *n), current);
STUB(api_router_authenticator, void, (struct api_router * r, const struct api_authenticator *a),
     (hooks = a ? *a : (struct api_authenticator){0}));
STUB(api_req_identify, void,
     (struct api_req * r, enum caller_kind kind, const char *name, const struct access_token *t),
     r->token = t);
STUB(api_req_own, void,
     (struct api_req * r, void *state, void (*gone)(struct api_req *), void (*done)(void *)),
     (waiter = state, waiter_free = done));
STUB(api_req_authenticated, void, (struct api_req * r, int rc, const struct err *e),
     (waiter_free(waiter), event("decided %s", strerrorname_np(-rc))));
STUB(http_req_header, const char *, (const struct http_req *r, const char *name),
     strmap_get(&headers, name));
STUB(http_req_peer, const struct http_peer *, (const struct http_req *r), &peer);
STUB(http_req_is_gone, bool, (const struct http_req *r), false);
STUB(http_reply_header, void, (struct http_req * r, const char *name, const char *value),
     event("%s: %s", name, value));

WRAP(http_req_admit);
int wrap_http_req_admit(struct http_req *r, const char *credential, const char *charged)
{
	(void)snprintf(label, sizeof label, "%s", credential);
	(void)snprintf(account, sizeof account, "%s", str_or_empty(charged));
	return 0;
}

WRAP(http_server_disconnect);
void wrap_http_server_disconnect(struct http_server *s, bool (*revoked)(void *, const char *),
				 void *arg)
{
	if (label[0] && revoked(arg, label))
		label[0] = '\0';
}

static struct manager *swarm_manager(void *arg)
{
	return MANAGER;
}

static void swarm_status(void *arg, struct swarm_status *ret)
{
	ret->manager = true;
}

static struct api_swarm swarm = {.manager = swarm_manager, .status = swarm_status};

/* Sends the token whose secret is this number. */
static void token_send(int secret)
{
	auto_free char *text = xasprintf("Bearer " ACCESS_TOKEN_PREFIX TOKEN_ID "-%0*d",
					 ACCESS_SECRET_LEN, secret);

	strmap_set(&headers, "Authorization", text);
}

static void token_create(int64_t expires)
{
	struct access_token *t = object_new(KIND_TOKEN, TOKEN_ID, clock_wall_ns());
	auto_free char *secret = xasprintf("%0*d", ACCESS_SECRET_LEN, 1);

	t->spec.name = xstrdup("ci");
	t->expires = expires;
	t->hash = (struct bytes){.p = xmalloc(SHA256_LEN), .n = SHA256_LEN};
	crypto_sha256(secret, ACCESS_SECRET_LEN, t->hash.p);
	store_add(&t->o);
}

static void token_delete(void)
{
	struct store_result result;
	struct changes changes;

	changes_init(&changes);
	changes_delete(&changes, store_get(objects, KIND_TOKEN, TOKEN_ID));
	store_apply_changes(objects, &changes, &result);
	changes_done(&changes);
}

static int setup(void **state)
{
	static const struct api_route_name route = {.name = "SwarmUpdate", .access = API_ADMIN};

	clock_stop();
	events[0] = logged[0] = label[0] = '\0';
	leading = current = true;
	objects = store_new();
	request = (struct api_req){.name = &route};
	token_send(1);
	assert_int_equal(uv_loop_init(&loop), 0);
	auth = api_auth_new(&(struct api_auth_config){.loop = &loop, .swarm = &swarm});
	loop_advance(&loop, 0);
	return 0;
}

static int teardown(void **state)
{
	api_auth_close(auth);
	assert_null(hooks.authenticate);
	(void)uv_run(&loop, UV_RUN_DEFAULT);
	store_free(objects);
	strmap_done(&headers);
	return uv_loop_close(&loop);
}

static int authenticate(void)
{
	return hooks.authenticate(auth, &request, &last_error);
}

static int confirm(void)
{
	return hooks.confirm(auth, &request, &last_error);
}

static void connect_with_token(void)
{
	token_create(0);
	assert_int_equal(authenticate(), 0);
	assert_string_equal(account, TOKEN_ID);
}

static bool is_connected_after(int64_t ms)
{
	loop_advance(&loop, ms);
	return label[0];
}

static void wrong_and_expired_tokens_are_rejected(void **state)
{
	token_create(clock_wall_ns() + NS_PER_SEC);
	token_send(2);
	assert_int_equal(authenticate(), -EKEYREJECTED);
	assert_contains(last_error.msg, "wrong secret");
	token_send(1);
	assert_int_equal(authenticate(), 0);
	assert_false(is_connected_after(1001));
	assert_int_equal(authenticate(), -EKEYREJECTED);
	assert_contains(last_error.msg, "has expired");
}

static void a_followers_slow_clock_does_not_prolong_a_token(void **state)
{
	token_create(clock_wall_ns() + NS_PER_SEC);
	leading = false;
	stopped_wall_ns -= 3600 * NS_PER_SEC;
	assert_int_equal(authenticate(), 0);
	assert_false(is_connected_after(1001));
}

static void a_revocation_closes_connections_without_waiting_for_a_tick(void **state)
{
	connect_with_token();
	assert_true(is_connected_after(1000));
	token_delete();
	assert_false(is_connected_after(0));

	(void)snprintf(label, sizeof label, "//%064d/0/0", 1); /* a certificate of a former CA */
	api_auth_client_roots(auth, NULL);
	assert_false(is_connected_after(0));
}

static void a_token_that_revokes_itself_has_time_for_the_response(void **state)
{
	connect_with_token();
	assert_int_equal(confirm(), 0);
	request.name = &(struct api_route_name){.name = "TokenDelete", .access = API_ADMIN};
	request.token = NULL; /* a certificate from the operator's CA */
	assert_int_equal(confirm(), 0);
	assert_events("");
	assert_int_equal(authenticate(), 0);
	assert_int_equal(confirm(), 0);
	assert_events("Connection: close");
	token_delete();
	assert_true(is_connected_after(LIMIT_TOKEN_FAREWELL_MS - 1));
	assert_false(is_connected_after(1000));
}

static void a_request_fails_if_the_manager_stops_during_its_body(void **state)
{
	connect_with_token();
	request.body = &BUF_INIT(1);
	assert_int_equal(confirm(), 0);
	api_auth_manager(auth, NULL);
	assert_int_equal(confirm(), -EAGAIN);
	assert_false(is_connected_after(0));
	assert_int_equal(authenticate(), -EAGAIN);
	assert_contains(last_error.msg, "manager is not running");
}

static void a_lagging_follower_keeps_connections_while_its_barriers_succeed(void **state)
{
	connect_with_token();
	leading = current = false;
	assert_true(is_connected_after(LIMIT_TOKEN_STALE_MS / 2));
	assert_events("barrier");
	barrier_done(auth, 0, NULL, NULL);
	assert_true(is_connected_after(LIMIT_TOKEN_STALE_MS - 1));
	assert_events("barrier");
	barrier_done(auth, -ETIMEDOUT, NULL, &last_error);
	assert_false(is_connected_after(1000));
}

static void a_follower_decides_on_an_unknown_token_after_a_barrier(void **state)
{
	leading = false;
	for (int attempt = 0; attempt < 4; attempt++) {
		token_send(attempt == 3 ? 2 : 1);
		assert_int_equal(authenticate(), 1);
		loop_advance(&loop, LIMIT_TOKEN_BARRIER_MS);
		if (attempt == 2)
			token_create(0);
		if (attempt < 3)
			barrier_done(auth, attempt ? 0 : -ETIMEDOUT, NULL, &last_error);
	}
	assert_events("barrier; decided EAGAIN; barrier; decided EKEYREJECTED; barrier; decided 0; "
		      "barrier");
	api_auth_manager(auth, NULL);
	assert_contains(events, "cancel; decided EAGAIN");
}

static void a_failed_report_of_uses_is_repeated_and_ends_with_the_manager(void **state)
{
	connect_with_token();
	loop_advance(&loop, 1000);
	report_done(&auth->last_use, -EAGAIN, NULL, NULL);
	loop_advance(&loop, 1000);
	api_auth_manager(auth, NULL);
	assert_events("cancel");
}

/* ---- The server's certificate ---- */

static struct api_ca *ca;
static _Atomic int listings, listing_status;
static _Atomic uint32_t host_ip;

STUB(api_ca_get, const struct api_ca *, (const struct store *s), ca);
STUB(gethostname, int, (char *name, size_t size), snprintf(name, size, "host.example") < 0);
STUB(freeifaddrs, void, (struct ifaddrs * all), 0);
STUB(http_server_certificate, int,
     (struct http_server * s, const char *chain, const char *key, struct err *e),
     event(chain ? "install" : "remove"));

WRAP(getifaddrs);
int wrap_getifaddrs(struct ifaddrs **ret)
{
	static char names[][8] = {"eth0", "eth1", "br-1", "eth2", "tun0"};
	static struct sockaddr_in addresses[ARRAY_LEN(names)];
	static struct ifaddrs all[ARRAY_LEN(names)];
	const uint32_t ips[] = {host_ip, host_ip, 0xac120001, 0xa9fe0001 /* link-local */, 0};

	for (size_t i = 0; i < ARRAY_LEN(all); i++) {
		addresses[i] =
			(struct sockaddr_in){.sin_family = AF_INET, .sin_addr = {htonl(ips[i])}};
		all[i] = (struct ifaddrs){.ifa_name = names[i],
					  .ifa_addr = ips[i] ? (void *)&addresses[i] : NULL,
					  .ifa_next = ips[i] ? &all[i + 1] : NULL};
	}
	*ret = all;
	listings++;
	errno = ENOMEM;
	return listing_status;
}

STUB(api_signer_read, int,
     (const char *cert, const void *key, size_t len, struct api_signer *ret, struct err *e),
     api_signer_new(TOKEN_ID, ret, e));

WRAP(api_cert_server);
int wrap_api_cert_server(const struct api_signer *signer, const struct pkey *key,
			 char *const *names, size_t n, int64_t now_ns, struct cert **ret,
			 struct err *e)
{
	for (size_t i = 0; i < n; i++)
		(void)event("%s", names[i]);
	return real_api_cert_server(signer, key, names, n, now_ns, ret, e);
}

static void certificate_check(int64_t after_ms)
{
	listings = 0;
	clock_advance(after_ms);
	LOOP_UNTIL(&loop, listings && loop.active_reqs.count == 0);
}

static void the_certificate_is_renewed_only_for_new_addresses_and_at_half_its_life(void **state)
{
	struct server_cert *s = server_cert_new(&auth->config);

	ca = object_new(KIND_API_CA, "ca", 1);
	host_ip = 0xc0000201;
	server_cert_manager(s, MANAGER);
	certificate_check(0);
	assert_events("host.example; host; localhost; 192.0.2.1; install");
	listing_status = -1;
	certificate_check(60000);
	assert_contains(server_cert_trouble(s), "cannot list this host's addresses");
	listing_status = 0;
	certificate_check(60000);
	assert_null(server_cert_trouble(s));
	assert_events("");
	host_ip++;
	certificate_check(60000);
	assert_events("host.example; host; localhost; 192.0.2.2; install");
	certificate_check(API_CERT_SERVER_NS / NS_PER_MS / 2);
	server_cert_manager(s, NULL);
	assert_events("host.example; host; localhost; 192.0.2.2; install; remove");
	server_cert_close(s);
	object_unref(&TAKE_PTR(ca)->o);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST_WITH_RIG(wrong_and_expired_tokens_are_rejected),
		TEST_WITH_RIG(a_followers_slow_clock_does_not_prolong_a_token),
		TEST_WITH_RIG(a_revocation_closes_connections_without_waiting_for_a_tick),
		TEST_WITH_RIG(a_token_that_revokes_itself_has_time_for_the_response),
		TEST_WITH_RIG(a_request_fails_if_the_manager_stops_during_its_body),
		TEST_WITH_RIG(a_lagging_follower_keeps_connections_while_its_barriers_succeed),
		TEST_WITH_RIG(a_follower_decides_on_an_unknown_token_after_a_barrier),
		TEST_WITH_RIG(a_failed_report_of_uses_is_repeated_and_ends_with_the_manager),
		TEST_WITH_RIG(
			the_certificate_is_renewed_only_for_new_addresses_and_at_half_its_life),
	};
	int status = RUN_TESTS(tests);

	uv_library_shutdown(); /* OpenSSL frees a thread's state only if that ends before exit() */
	return status;
}
