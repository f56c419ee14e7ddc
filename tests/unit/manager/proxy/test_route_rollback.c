/*
 * Tests that a rollback keeps the passwords and allowed addresses of HTTP routes.
 */
#include "unit/manager/proxy/route_rig.h"

#include "base/limits/swarm/routes.h"
#include "base/str.h"
#include "manager/rules/proxy/route_restrictions.h"
#include "manager/rules/stack/stack_state.h"
#include "manager/rules/update/service_spec.h"
#include "model/value/proxy/http_name.h"
#include "unit/seed.h"

#define OFFICE AND("allow", "10.1.0.0/16")
#define ADMIN_AT(host) AND("admin.host", host) AND("admin.path", "/admin")
#define ADMIN_FOR(subnet) AND("admin.allow", subnet)
#define NAMED_FOR(host, subnet) "," NAMED(host) AND("ui.allow", subnet)

/* Compares a route label of a service. A NULL `value` stands for none. */
static void assert_label(const char *service, const char *label, const char *value)
{
	auto_free char *key = xasprintf(HTTP_LABEL ".%s", label);

	assert_string_equal(str_or_empty(strmap_get(&service_of(service)->spec.labels, key)),
			    str_or_empty(value));
}

static void roll_back_between(const char *older, const char *current)
{
	if (service_of("shop_web"))
		assert_done(on_object(ADMIN, CONTROL_SERVICE_REMOVE, "shop_web"));
	assert_done(deploy(ADMIN, older));
	assert_done(deploy(ADMIN, current));
	assert_done(roll_back(ADMIN));
	assert_int_equal(route_status("shop_web"), 1);
}

static void a_rollback_keeps_the_restrictions_of_a_host(void **state)
{
	assert_done(secret_put(ADMIN, KIND_SECRET, SHOP_USERS, USER("ann")));
	roll_back_between(WEB_AT(HOST("a.com") AND("port", "81")),
			  WEB_AT(HOST("a.com") AND("auth", "users") OFFICE));
	assert_label("shop_web", "port", "81");
	assert_label("shop_web", "auth", "shop_users");
	assert_label("shop_web", "allow", "10.1.0.0/16");
	assert_done(deploy(ADMIN, WEB_AT(HOST("a.com") AND("port", "81"))));
	assert_label("shop_web", "auth", NULL);
	roll_back_between(WEB_AT(HOST("a.com") AND("auth", "users")), WEB_AT(HOST("a.com")));
	assert_label("shop_web", "auth", "shop_users");

	/* Hosts and paths match, and not the names of routes. */
	roll_back_between(WEB_AT(HOST("x.a.com") AND("path", "/api")),
			  WEB_AT(NAMED("*.a.com") AND("ui.auth", "users")));
	assert_label("shop_web", "auth", "shop_users");
	roll_back_between(WEB_AT(HOST("a.com")), WEB_AT(HOST("b.com") OFFICE));
	assert_label("shop_web", "allow", NULL);

	roll_back_between(WEB_AT(HOST("a.com") AND("allow", "10.0.0.0/8")),
			  WEB_AT(HOST("a.com") OFFICE));
	assert_label("shop_web", "allow", "10.1.0.0/16");
	roll_back_between(WEB_AT(HOST("a.com") OFFICE),
			  WEB_AT(HOST("a.com") AND("allow", "10.0.0.0/8")));
	assert_label("shop_web", "allow", "10.1.0.0/16");
}

static void a_rollback_keeps_a_restricted_path_apart(void **state)
{
	assert_done(secret_put(ADMIN, KIND_SECRET, SHOP_USERS, USER("ann")));
	roll_back_between(WEB_AT(HOST("a.com") AND("port", "81")),
			  WEB_AT(HOST("a.com") ADMIN_AT("a.com") AND("admin.auth", "users")));
	assert_label("shop_web", "auth", NULL);
	assert_label("shop_web", "admin.path", "/admin");
	assert_label("shop_web", "admin.port", "81");
	assert_label("shop_web", "admin.auth", "shop_users");

	roll_back_between(WEB_AT(HOST("*.a.com")),
			  WEB_AT(HOST("*.a.com") NAMED_FOR("x.a.com", "10.1.0.0/16")));
	assert_label("shop_web", "allow", NULL);
	assert_label("shop_web", "restricted-1.host", "x.a.com");
	assert_label("shop_web", "restricted-1.allow", "10.1.0.0/16");

	roll_back_between(WEB_AT(HOST("a.com") AND("path", "/app") AND("strip-path", "true")),
			  WEB_AT(HOST("a.com") AND("path", "/app/admin") OFFICE));
	assert_label("shop_web", "allow", "10.1.0.0/16");
}

static void a_rollback_keeps_a_restricted_path_across_wildcards(void **state)
{
	roll_back_between(WEB_AT(HOST("x.a.com")),
			  WEB_AT(HOST("*.a.com") ADMIN_AT("*.a.com") ADMIN_FOR("10.1.0.0/16")));
	assert_label("shop_web", "allow", NULL);
	assert_label("shop_web", "admin.host", "x.a.com");
	assert_label("shop_web", "admin.allow", "10.1.0.0/16");

	/* An exact name hides the wildcard, so its other paths need that name too. */
	roll_back_between(WEB_AT(HOST("*.a.com")), WEB_AT(HOST("*.a.com,x.a.com") ADMIN_AT(
							   "x.a.com") ADMIN_FOR("10.1.0.0/16")));
	assert_label("shop_web", "host", "*.a.com,x.a.com");
	assert_label("shop_web", "allow", NULL);
	assert_label("shop_web", "admin.host", "x.a.com");
	assert_label("shop_web", "admin.allow", "10.1.0.0/16");
}

static void each_host_of_a_route_keeps_its_own_restrictions(void **state)
{
	roll_back_between(WEB_AT(HOST("a.com,b.com,c.com")),
			  WEB_AT(HOST("a.com") OFFICE NAMED_FOR("b.com,c.com", "10.0.0.0/8")));
	assert_label("shop_web", "host", "a.com");
	assert_label("shop_web", "allow", "10.1.0.0/16");
	assert_label("shop_web", "restricted-1.host", "b.com,c.com");
	assert_label("shop_web", "restricted-1.allow", "10.0.0.0/8");

	roll_back_between(WEB_AT(HOST("a.com,b.com")),
			  WEB_AT(HOST("a.com") NAMED_FOR("b.com", "10.0.0.0/8")));
	assert_label("shop_web", "allow", NULL);
	assert_label("shop_web", "restricted-1.host", "b.com");

	/* A name that returns with the rollback leads to the same site. */
	roll_back_between(WEB_AT(HOST("b.com,a.com")), WEB_AT(HOST("a.com") OFFICE));
	assert_label("shop_web", "host", "b.com,a.com");
	assert_label("shop_web", "allow", "10.1.0.0/16");
	roll_back_between(WEB_AT(HOST("*.a.com")), WEB_AT(HOST("x.a.com") OFFICE));
	assert_label("shop_web", "allow", "10.1.0.0/16");
	roll_back_between(WEB_AT(HOST("b.com,a.com")),
			  WEB_AT(HOST("a.com") ADMIN_AT("a.com") ADMIN_FOR("10.1.0.0/16")));
	assert_label("shop_web", "admin.host", "b.com,a.com");
}

static void a_route_that_cannot_be_split_is_restricted_whole(void **state)
{
	auto_buf routes = BUF_INIT(SIZE_MAX);
	auto_buf hosts = BUF_INIT(SIZE_MAX);

	for (unsigned i = 1; i < LIMIT_SERVICE_ROUTES; i++)
		(void)buf_addf(&routes, AND("r%u.host", "h%u.com"), i, i);
	for (unsigned i = 1; i < LIMIT_ROUTE_HOSTS; i++)
		(void)buf_addf(&hosts, ",h%u.com", i);
	for (int i = 0; i < 2; i++) {
		auto_free char *older =
			i ? xasprintf(WEB_AT(HOST("*.a.com%s")), buf_text(&hosts))
			  : xasprintf(WEB_AT(HOST("x.a.com") "%s"), buf_text(&routes));

		roll_back_between(older, WEB_AT(HOST("x.a.com") AND("path", "/admin") OFFICE));
		assert_label("shop_web", "allow", "10.1.0.0/16");
	}
}

static void a_rollback_keeps_restrictions_across_redirects(void **state)
{
	const char *const www = WEB_AT(HOST("www.a.com") AND("redirect-from", "a.com"));
	const char *const bare = WEB_AT(HOST("a.com") AND("redirect-from", "www.a.com")
						ADMIN_AT("a.com") ADMIN_FOR("10.1.0.0/16"));

	roll_back_between(WEB_AT(HOST("a.com,www.a.com")), bare);
	assert_label("shop_web", "admin.host", "a.com,www.a.com");
	roll_back_between(www, bare);
	assert_label("shop_web", "allow", NULL);
	assert_label("shop_web", "admin.host", "www.a.com");
	assert_label("shop_web", "admin.allow", "10.1.0.0/16");
	roll_back_between(www, WEB_AT(HOST("a.com") OFFICE));
	assert_label("shop_web", "allow", "10.1.0.0/16");
	roll_back_between(www, WEB_AT(HOST("a.com") ADMIN_AT("a.com") ADMIN_FOR("10.1.0.0/16")));
	assert_label("shop_web", "admin.host", "www.a.com");
}

static void a_restored_redirect_opens_no_narrower_route(void **state)
{
	const char *const www =
		WEB_AT(HOST("www.a.com") AND("redirect-from", "a.com") ADMIN_AT("www.a.com"));

	roll_back_between(www, WEB_AT(HOST("a.com") ADMIN_AT("a.com") ADMIN_FOR("10.1.0.0/16")));
	assert_label("shop_web", "allow", NULL);
	assert_label("shop_web", "admin.allow", "10.1.0.0/16");
	roll_back_between(www, WEB_AT(HOST("a.com") OFFICE));
	assert_label("shop_web", "allow", "10.1.0.0/16");
	assert_label("shop_web", "admin.allow", "10.1.0.0/16");

	/* Of two names that will lead to the site, only the second is restricted. */
	roll_back_between(WEB_AT(HOST("www.a.com") AND("redirect-from", "a.com,b.com")),
			  WEB_AT(HOST("a.com") NAMED_FOR("b.com", "10.1.0.0/16")));
	assert_label("shop_web", "allow", "10.1.0.0/16");
}

static void a_host_that_another_service_redirects_keeps_its_restrictions(void **state)
{
	assert_done(deploy(ADMIN, WEB_AT(HOST("www.a.com") AND("path", "/api"))));
	assert_done(deploy(ADMIN, WEB_AT(HOST("a.com") AND("path", "/api") OFFICE)));
	assert_done(deploy(ADMIN, API_AT(HOST("a.com") AND("redirect-from", "www.a.com"))));
	assert_done(roll_back(ADMIN));
	assert_label("shop_web", "allow", "10.1.0.0/16");
}

#define PART(name, path, users) \
	AND(name ".host", "a.com") AND(name ".path", path) AND(name ".auth", users)

static void nested_paths_keep_their_restrictions_whatever_their_names(void **state)
{
	assert_done(secret_put(ADMIN, KIND_SECRET, "{'Name':'admins'}", USER("ann")));
	assert_done(secret_put(ADMIN, KIND_SECRET, "{'Name':'staff'}", USER("bob")));
	roll_back_between(WEB_AT(HOST("a.com")),
			  WEB_AT(HOST("a.com") AND("auth", "staff")
					 PART("panel", "/admin", "admins")
						 PART("help", "/admin/help", "staff")));
	assert_label("shop_web", "panel.auth", "admins");
	assert_label("shop_web", "panel.allow", NULL);
	assert_label("shop_web", "help.auth", "staff");
	assert_label("shop_web", "help.allow", NULL);
}

static void a_host_that_is_public_in_both_versions_stays_public(void **state)
{
	roll_back_between(WEB_AT(HOST("*.a.com")),
			  WEB_AT(HOST("y.a.com") NAMED_FOR("x.a.com", "10.1.0.0/16")));
	assert_label("shop_web", "allow", "10.1.0.0/16");
	assert_label("shop_web", "restricted-1.host", "y.a.com");
	assert_label("shop_web", "restricted-1.allow", NULL);
}

static void a_route_that_would_need_two_passwords_is_closed(void **state)
{
	assert_done(secret_put(ADMIN, KIND_SECRET, "{'Name':'admins'}", USER("ann")));
	assert_done(secret_put(ADMIN, KIND_SECRET, "{'Name':'staff'}", USER("bob")));
	roll_back_between(
		WEB_AT(HOST("a.com") AND("path", "/app") AND("strip-path", "true")),
		WEB_AT(HOST("a.com") AND("path", "/app/admin") AND("auth", "admins") "," NAMED(
			"a.com") AND("ui.path", "/app/reports") AND("ui.auth", "staff")));
	assert_label("shop_web", "allow", "0.0.0.0/32");
}

static void a_route_of_a_full_service_that_would_need_two_lists_is_closed(void **state)
{
	auto_buf routes = BUF_INIT(SIZE_MAX);
	auto_free char *older = NULL;

	for (unsigned i = 1; i < LIMIT_SERVICE_ROUTES; i++)
		(void)buf_addf(&routes, AND("r%u.host", "h%u.com"), i, i);
	older = xasprintf(WEB_AT(HOST("a.com,b.com") "%s"), buf_text(&routes));
	roll_back_between(older, WEB_AT(HOST("a.com") OFFICE NAMED_FOR("b.com", "10.2.0.0/16")));
	assert_label("shop_web", "allow", "0.0.0.0/32");
}

static const char *const random_paths[] = {"/", "/a", "/a/b"};

/* Appends the labels of a random route, each after a comma. */
static void random_route_add(struct buf *labels, int number, unsigned *seed)
{
	static const char *const hosts[] = {"x.a.com", "y.a.com", "*.a.com", "x.a.com,y.a.com",
					    "*.a.com,y.a.com"};
	const int subnet = rand_r(seed) % 3;
	const char *host = hosts[(size_t)rand_r(seed) % ARRAY_LEN(hosts)];

	(void)buf_addf(labels, AND("r%d.host", "%s") AND("r%d.path", "%s"), number, host, number,
		       random_paths[(size_t)rand_r(seed) % ARRAY_LEN(random_paths)]);
	if (*host != '*' && rand_r(seed) % 3 == 0)
		(void)buf_addf(labels, AND("r%d.redirect-from", "%c.a.com"), number,
			       "xyz"[rand_r(seed) % 3]);
	if (subnet)
		(void)buf_addf(labels, AND("r%d.allow", "10.%d.0.0/16"), number, subnet);
}

/* Returns shop_web with up to three routes, which may conflict. The caller frees it. */
static char *random_service(unsigned *seed)
{
	auto_buf labels = BUF_INIT(SIZE_MAX);

	for (int i = rand_r(seed) % 3; i >= 0; i--)
		random_route_add(&labels, i, seed);
	return xasprintf(WEB_AT("%s"), buf_text(&labels) + 1);
}

static const struct proxy_route *selected(const struct proxy_routes *routes, const char *host,
					  const char *path)
{
	const struct proxy_route *found = NULL;
	const char *name = "*.a.com";

	LIST_EACH (r, routes)
		if (proxy_route_has_host(r, host))
			name = host;
	LIST_EACH (r, routes)
		if (proxy_route_has_host(r, name) && http_path_is_within(path, r->path) &&
		    (!found || strlen(r->path) > strlen(found->path)))
			found = r;
	return found;
}

static bool redirects(const struct proxy_routes *routes, const char *host, const char *path)
{
	const struct proxy_route *r = selected(routes, host, path);

	return r && strs_has(&r->redirects, host);
}

/* Returns the subnet that is admitted after at most one redirect, "" for all, or NULL for none. */
static const char *admitted(const struct proxy_routes *routes, const char *host, const char *path)
{
	const struct proxy_route *r = selected(routes, host, path);

	if (redirects(routes, host, path)) {
		host = r->hosts.v[0];
		r = redirects(routes, host, path) ? NULL : selected(routes, host, path);
	}
	return !r ? NULL : r->allow.n ? r->allow.v[0] : "";
}

/* Returns whether the rollback from `current` to `older` has treated the host and path rightly. */
static bool result_is_right(const struct proxy_routes *older, const struct proxy_routes *current,
			    const struct proxy_routes *result, const char *host, const char *path)
{
	const char *before = admitted(current, host, path), *after = admitted(result, host, path);

	if (!selected(result, host, path) != !selected(older, host, path) ||
	    redirects(result, host, path) != redirects(older, host, path))
		return false;
	if (!before || !after)
		return true;
	/* A redirect may lead to a public site only if that is already in use. */
	if (redirects(result, host, path))
		return !*before || *after ||
		       admitted(current, selected(result, host, path)->hosts.v[0], path);
	if (*before)
		return strcmp(after, before) == 0;
	if (*admitted(older, host, path))
		return *after;
	/* A public path may get the restrictions of a wider one that is not public. */
	for (size_t i = 0; random_paths[i] != path; i++) {
		const char *wider = admitted(current, host, random_paths[i]);

		if ((!wider || *wider) && admitted(older, host, random_paths[i]))
			return true;
	}
	return !*after;
}

/* A stack's rollback relies on this to leave a service alone. */
static void assert_present_routes_stay(void)
{
	const struct service_spec *present = &service_of("shop_web")->spec;
	struct service_spec *copy = table_dup(&service_spec_table, present);

	route_restrictions_keep(store, NULL, copy);
	assert_true(route_labels_equal(&copy->labels, &present->labels));
	table_free(&service_spec_table, copy);
}

static bool deploy_routes(const char *text, struct proxy_routes *ret)
{
	return deploy(ADMIN, text) == 0 &&
	       proxy_routes_read(&service_of("shop_web")->spec.labels, ret, NULL) > 0;
}

/* `from` and `to` describe the two versions. */
static void assert_result(const struct proxy_routes *older, const struct proxy_routes *current,
			  const struct proxy_routes *result, const char *from, const char *to)
{
	static const char *const hosts[] = {"x.a.com", "y.a.com", "z.a.com"};

	for (size_t i = 0; i < ARRAY_LEN(hosts) * ARRAY_LEN(random_paths); i++) {
		const char *host = hosts[i % ARRAY_LEN(hosts)];
		const char *path = random_paths[i / ARRAY_LEN(hosts)];

		if (!result_is_right(older, current, result, host, path))
			fail_msg("%s%s admits \"%s\" after the rollback from %s to %s", host, path,
				 str_or_empty(admitted(result, host, path)), from, to);
	}
}

static void random_rollbacks_open_nothing_and_serve_the_same_paths(void **state)
{
	unsigned seed = (unsigned)test_seed();

	for (int round = 0; round < 800; round++) {
		auto_free char *first = random_service(&seed), *second = random_service(&seed);
		auto_routes older = {0};
		auto_routes current = {0};
		auto_routes result = {0};

		if (service_of("shop_web"))
			assert_done(on_object(ADMIN, CONTROL_SERVICE_REMOVE, "shop_web"));
		if (str_same(first, second) || !deploy_routes(first, &older) ||
		    !deploy_routes(second, &current))
			continue;
		assert_present_routes_stay();
		assert_done(roll_back(ADMIN));
		assert_true(proxy_routes_read(&service_of("shop_web")->spec.labels, &result, NULL) >
			    0);
		assert_result(&older, &current, &result, second, first);
	}
}

static void automatic_rollbacks_and_those_of_clients_keep_restrictions(void **state)
{
	struct changes out;
	struct service *s;

	assert_done(deploy(ADMIN, WEB_AT(HOST("a.com"))));
	assert_done(deploy(ADMIN, WEB_AT(HOST("a.com") OFFICE)));
	s = object_clone(&service_of("shop_web")->o);
	assert_done(ask_as(ADMIN, (struct control_request){.op = CONTROL_SERVICE_UPDATE,
							   .id = s->o.id,
							   .version = s->o.version.index,
							   .service = s->previous_spec,
							   .update.auth_before = true}));
	assert_label("shop_web", "allow", "10.1.0.0/16");
	changes_init(&out);
	service_spec_roll_back(s, false, store, s->o.updated, &out);
	assert_true(label_is(&s->spec.labels, HTTP_ALLOW_LABEL, "10.1.0.0/16"));
	changes_done(&out);
	object_free(&s->o);
}

static void stack_roll_back_to(uint64_t version)
{
	struct stack_request r = {.name = unconst("shop"), .to_version = version};

	assert_done(
		ask_as("ci", (struct control_request){.op = CONTROL_STACK_ROLLBACK, .stack = &r}));
}

static void stack_routes_read(struct proxy_routes *ret)
{
	static const char *const names[] = {"shop_web", "shop_api"};

	for (size_t i = 0; i < ARRAY_LEN(names); i++) {
		auto_routes routes = {0};

		assert_true(proxy_routes_read(&service_of(names[i])->spec.labels, &routes, NULL) >=
			    0);
		LIST_EACH (r, &routes) {
			*LIST_ADD(ret) = *r;
			*r = (struct proxy_route){0};
		}
	}
}

/* Deploys up to four random routes in two services, and returns their specs. The caller frees them.
 */
static char *random_stack_deploy(unsigned *seed, struct proxy_routes *ret)
{
	for (;;) {
		const uint64_t before = store_version(store);
		auto_buf web = BUF_INIT(SIZE_MAX);
		auto_buf api = BUF_INIT(SIZE_MAX);
		auto_free char *first = NULL, *second = NULL;

		for (int i = rand_r(seed) % 4; i >= 0; i--)
			random_route_add(rand_r(seed) % 2 ? &web : &api, i, seed);
		first = xasprintf(WEB_AT("'v':'%u'%s"), *seed, buf_text(&web));
		second = xasprintf(API_AT("'v':'%u'%s"), *seed, buf_text(&api));
		if (stack_try(first, second, NULL) == 0 && store_version(store) != before) {
			stack_routes_read(ret);
			return xasprintf("%s %s", first, second);
		}
	}
}

static void random_rollbacks_of_a_stack_open_nothing_and_serve_the_same_paths(void **state)
{
	unsigned seed = (unsigned)test_seed();

	(void)token_put("ci", ACCESS_DEPLOY, "host=*.com");
	for (int round = 0; round < 200; round++) {
		auto_routes older = {0};
		auto_routes current = {0};
		auto_routes result = {0};
		auto_free char *first = random_stack_deploy(&seed, &older);
		const uint64_t version = store_stack(store, "shop")->current;
		auto_free char *second = random_stack_deploy(&seed, &current);

		stack_roll_back_to(version);
		stack_routes_read(&result);
		assert_result(&older, &current, &result, second, first);
	}
}

static void the_rollback_of_a_stack_keeps_restrictions_across_services(void **state)
{
	const char *const api = API_AT(HOST("a.com") AND("path", "/api"));

	(void)token_put("ci", ACCESS_DEPLOY, "host=*.com");
	assert_done(secret_put("ci", KIND_SECRET, SHOP_USERS, USER("ann")));
	assert_true(stack_changes(WEB_AT(HOST("a.com") AND("port", "81")), api, NULL));
	assert_true(stack_changes(WEB_AT(HOST("a.com") AND("auth", "users")), api, NULL));
	stack_roll_back_to(1);
	assert_label("shop_web", "port", "81");
	assert_label("shop_web", "auth", "shop_users");
	assert_label("shop_api", "auth", NULL);

	/* The site has moved to the other service, and has a further restricted path. */
	assert_true(stack_changes(
		WEB_AT(""),
		API_AT(HOST("a.com") OFFICE ADMIN_AT("a.com") AND("admin.auth", "users") AND(
			"v1.host", "a.com") AND("v1.path", "/api") AND("v1.auth", "users")),
		NULL));
	stack_roll_back_to(1);
	assert_label("shop_web", "allow", "10.1.0.0/16");
	assert_label("shop_web", "admin.auth", "shop_users");
	assert_label("shop_web", "v1.host", NULL);
	assert_label("shop_api", "auth", "shop_users");
}

static void the_rollback_of_a_stack_keeps_the_restrictions_of_a_pruned_service(void **state)
{
	const char *const admin = API_AT(HOST("a.com") AND("path", "/admin") OFFICE);

	(void)token_put("ci", ACCESS_DEPLOY, "host=*.com");
	assert_true(stack_changes(WEB_AT(HOST("a.com")), NULL, NULL));
	assert_true(stack_changes(WEB_AT(HOST("a.com")), admin, NULL));
	stack_roll_back_to(1);
	assert_null(service_of("shop_api"));
	assert_label("shop_web", "allow", NULL);
	assert_label("shop_web", "restricted-1.path", "/admin");
	assert_label("shop_web", "restricted-1.allow", "10.1.0.0/16");
}

static void a_service_that_the_rollback_of_a_stack_leaves_keeps_its_path(void **state)
{
	(void)token_put("ci", ACCESS_DEPLOY, "host=*.com");
	assert_true(stack_changes(WEB_AT(HOST("a.com")), NULL, NULL));
	assert_true(stack_changes(WEB_AT(HOST("a.com") AND("port", "81")), NULL, NULL));
	assert_done(deploy(ADMIN, API_AT("'" LABEL_STACK "':'shop'," HOST("a.com")
						 AND("path", "/admin") OFFICE)));
	stack_roll_back_to(1);
	assert_int_equal(route_status("shop_api"), 1);
	assert_label("shop_web", "restricted-1.path", NULL);
}

static void a_service_that_the_rollback_of_a_stack_leaves_closes_no_route(void **state)
{
	(void)token_put("ci", ACCESS_DEPLOY, "host=*.com");
	assert_true(stack_changes(WEB_AT(HOST("a.com,b.com")), NULL, NULL));
	assert_true(stack_changes(
		WEB_AT(HOST("a.com,b.com") ADMIN_AT("b.com") ADMIN_FOR("10.2.0.0/16")), NULL,
		NULL));
	assert_done(deploy(ADMIN, API_AT("'" LABEL_STACK "':'shop'," HOST("a.com")
						 AND("path", "/admin") OFFICE)));
	stack_roll_back_to(1);
	assert_label("shop_web", "allow", NULL);
	assert_label("shop_web", "admin.host", "b.com");
	assert_label("shop_web", "admin.allow", "10.2.0.0/16");
}

static void a_restored_redirect_opens_no_other_service_of_the_stack(void **state)
{
	(void)token_put("ci", ACCESS_DEPLOY, "host=*.com");
	assert_true(stack_changes(WEB_AT(HOST("www.a.com") AND("redirect-from", "a.com")),
				  API_AT(HOST("www.a.com") AND("path", "/admin")), NULL));
	assert_true(stack_changes(WEB_AT(HOST("a.com")),
				  API_AT(HOST("a.com") AND("path", "/admin") OFFICE), NULL));
	stack_roll_back_to(1);
	assert_label("shop_web", "allow", NULL);
	assert_label("shop_api", "allow", "10.1.0.0/16");
}

static void the_public_host_of_a_pruned_service_stays_public(void **state)
{
	(void)token_put("ci", ACCESS_DEPLOY, "host=*.com");
	assert_true(stack_changes(WEB_AT(HOST("*.a.com")), NULL, NULL));
	assert_true(stack_changes(WEB_AT(HOST("*.a.com") OFFICE), API_AT(HOST("www.a.com")), NULL));
	stack_roll_back_to(1);
	assert_label("shop_web", "allow", "10.1.0.0/16");
	assert_label("shop_web", "restricted-1.host", "www.a.com");
	assert_label("shop_web", "restricted-1.allow", NULL);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		RIG_TEST(a_rollback_keeps_the_restrictions_of_a_host),
		RIG_TEST(a_rollback_keeps_a_restricted_path_apart),
		RIG_TEST(a_rollback_keeps_a_restricted_path_across_wildcards),
		RIG_TEST(each_host_of_a_route_keeps_its_own_restrictions),
		RIG_TEST(a_route_that_cannot_be_split_is_restricted_whole),
		RIG_TEST(a_rollback_keeps_restrictions_across_redirects),
		RIG_TEST(a_restored_redirect_opens_no_narrower_route),
		RIG_TEST(a_host_that_another_service_redirects_keeps_its_restrictions),
		RIG_TEST(nested_paths_keep_their_restrictions_whatever_their_names),
		RIG_TEST(a_host_that_is_public_in_both_versions_stays_public),
		RIG_TEST(a_route_that_would_need_two_passwords_is_closed),
		RIG_TEST(a_route_of_a_full_service_that_would_need_two_lists_is_closed),
		RIG_TEST(random_rollbacks_open_nothing_and_serve_the_same_paths),
		RIG_TEST(automatic_rollbacks_and_those_of_clients_keep_restrictions),
		RIG_TEST(random_rollbacks_of_a_stack_open_nothing_and_serve_the_same_paths),
		RIG_TEST(the_rollback_of_a_stack_keeps_restrictions_across_services),
		RIG_TEST(the_rollback_of_a_stack_keeps_the_restrictions_of_a_pruned_service),
		RIG_TEST(a_service_that_the_rollback_of_a_stack_leaves_keeps_its_path),
		RIG_TEST(a_service_that_the_rollback_of_a_stack_leaves_closes_no_route),
		RIG_TEST(a_restored_redirect_opens_no_other_service_of_the_stack),
		RIG_TEST(the_public_host_of_a_pruned_service_stays_public),
	};

	return RUN_TESTS(tests);
}
