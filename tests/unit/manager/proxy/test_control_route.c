/*
 * Tests of the ownership of HTTP routes, their grants and secrets, and the proxy's settings.
 */
#include "unit/manager/access/policy_rig.h"

#include "base/limits/network/proxy_front.h"
#include "base/limits/swarm/routes.h"
#include "base/str.h"
#include "manager/rules/proxy/proxy_routes.h"
#include "manager/rules/update/service_spec.h"
#include "model/value/labels.h"
#include "model/value/proxy/http_name.h"
#include "model/wire/stack/stack_request.h"
#include "unit/seed.h"

#define HOST(name) "'shoal.http.host':'" name "'"
#define AND(label, value) ",'shoal.http." label "':'" value "'"
#define NAMED(host) "'shoal.http.ui.host':'" host "'"
#define WEB_AT(labels) SHOP_WEB("'Labels':{" labels "}")
#define API_AT(labels) "{'Name':'shop_api','Labels':{" labels "}}"
#define BLOG_AT(labels) "{'Name':'blog_db','Labels':{'" LABEL_STACK "':'blog'," labels "}}"
#define PORT_443                                                                                 \
	SHOP_WEB("'EndpointSpec':{'Ports':[{'TargetPort':80,'PublishedPort':443,'PublishMode':'" \
		 "host'}]}")
#define USER(name) name ":$5$salt$aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define SHOP_USERS "{'Name':'shop_users','Labels':{'" LABEL_STACK "':'shop','shoal.rotate':'true'}}"

static int setup(void **state)
{
	struct node *n;

	rig_up();
	n = object_clone(&store_node(store, "self")->o);
	n->description.feature_level = FEATURE_LEVEL;
	put(&store_node(store, "self")->o, &n->o);
	return 0;
}

static int configure_as(const char *token, const char *text, const char *key)
{
	const struct swarm_proxy *old = store_proxy(store);
	struct proxy_settings p = {0};
	int rc;

	parse(&proxy_settings_table, text, &p);
	if (key)
		p.acme.eab_key = (struct bytes){(uint8_t *)xstrdup(key), strlen(key)};
	rc = ask_as(token, (struct control_request){.op = CONTROL_PROXY_SET,
						    .proxy = &p,
						    .version = old ? old->o.version.index : 0});
	table_done(&proxy_settings_table, &p);
	return rc;
}
#define configure(text) configure_as(ADMIN, text, NULL)

static int route_status(const char *service)
{
	auto_route r = {0};

	return proxy_route_get(store, id_of(service), &r, &last);
}

static void a_claim_has_one_owner(void **state)
{
	assert_done(deploy(ADMIN, WEB_AT(HOST("a.com") AND("redirect-from", "www.a.com"))));
	assert_fails(deploy(ADMIN, API_AT(HOST("b.com,A.com."))), -EINVAL,
		     "a.com/ belongs to service shop_web");
	assert_fails(deploy(ADMIN, BLOG_AT(HOST("www.a.com"))), -EINVAL, "shop_web");
	assert_done(deploy(ADMIN, API_AT(HOST("a.com") AND("path", "/api"))));
	assert_fails(deploy(ADMIN, BLOG_AT(HOST("a.com") AND("path", "/api/"))), -EINVAL,
		     "shop_api");
	assert_done(deploy(ADMIN, WEB_AT(HOST("c.com"))));
	assert_done(deploy(ADMIN, BLOG_AT(HOST("a.com"))));
	assert_fails(roll_back(ADMIN), -EINVAL, "belongs to service blog_db");
	assert_done(on_object(ADMIN, CONTROL_SERVICE_REMOVE, "blog_db"));
	assert_done(roll_back(ADMIN));
}

/* Returns whether an automatic rollback of shop_web would give this label that value. */
static bool rollback_gives(const char *name, const char *value)
{
	struct service *s = object_clone(&service_of("shop_web")->o);
	bool gives;

	(void)proxy_route_keep(store, s);
	gives = label_is(&s->previous_spec->labels, name, value);
	object_free(&s->o);
	return gives;
}

static void an_automatic_rollback_takes_no_claim(void **state)
{
	assert_done(deploy(ADMIN, WEB_AT(HOST("a.com") AND("port", "81"))));
	assert_done(deploy(ADMIN, WEB_AT(HOST("b.com") AND("port", "82"))));
	assert_true(rollback_gives(HTTP_HOST_LABEL, "a.com"));
	assert_done(deploy(ADMIN, API_AT(HOST("a.com"))));
	assert_true(rollback_gives(HTTP_HOST_LABEL, "b.com") &&
		    rollback_gives(HTTP_PORT_LABEL, "81"));
	assert_done(deploy(ADMIN, API_AT(HOST("a.com") AND("path", "/api"))));
	assert_true(rollback_gives(HTTP_HOST_LABEL, "a.com"));
	assert_done(deploy(ADMIN, BLOG_AT(HOST("a.com") AND("path", "/blog"))));
	assert_true(rollback_gives(HTTP_HOST_LABEL, "b.com"));
}

/* Applies the stack shop with these services, and returns whether that changed the store. */
static bool stack_changes(const char *first, const char *second, const char *third)
{
	const char *const texts[] = {first, second, third};
	struct stack_request r = {.name = xstrdup("shop")};
	uint64_t before = store_version(store);

	for (size_t i = 0; i < ARRAY_LEN(texts) && texts[i]; i++) {
		auto_free struct service_spec *spec = service_parse(texts[i]);

		*LIST_ADD(&r.content.services) = *spec;
	}
	assert_done(ask_as("ci", (struct control_request){.op = CONTROL_STACK_APPLY, .stack = &r}));
	table_done(&stack_request_table, &r);
	return store_version(store) != before;
}

static void a_stack_swaps_hosts_but_cannot_repeat_one(void **state)
{
	(void)token_put("ci", ACCESS_DEPLOY, "host=*.com");
	assert_true(stack_changes(WEB_AT(HOST("a.com")), API_AT(HOST("b.com")), NULL));
	assert_true(stack_changes(WEB_AT(HOST("b.com")), API_AT(HOST("a.com")), NULL));
	assert_true(route_status("shop_web") == 1 && route_status("shop_api") == 1);
	assert_false(stack_changes(WEB_AT(HOST("b.com")), API_AT(HOST("b.com")), NULL));
	assert_false(stack_changes(API_AT(HOST("b.com")), WEB_AT(HOST("b.com")), NULL));
	assert_false(stack_changes(API_AT(HOST("b.com")), NULL, NULL));
	assert_false(stack_changes(API_AT(HOST("b.com")),
				   "{'Name':'shop_c','Labels':{" HOST("b.com") "}}", WEB_AT("")));
}

static void a_token_needs_a_grant_for_each_claim(void **state)
{
	assert_fails(deploy("ci", WEB_AT(HOST("A.com"))), -EACCES, "needs the grant host=a.com");
	(void)token_put("ci", ACCESS_DEPLOY, "host=*.a.com host=b.com/shop");
	assert_done(deploy("ci", WEB_AT(HOST("x.y.a.com,*.a.com"))));
	assert_done(deploy("ci", WEB_AT(HOST("b.com") AND("path", "/shop/v1"))));
	assert_fails(deploy("ci", WEB_AT(HOST("a.com"))), -EACCES, "host=a.com");
	assert_fails(deploy("ci", WEB_AT(HOST("xa.com"))), -EACCES, "host=xa.com");
	assert_fails(deploy("ci", WEB_AT(HOST("*.com"))), -EACCES, "host=*.com");
	assert_fails(deploy("ci", WEB_AT(HOST("b.com") AND("path", "/shops"))), -EACCES,
		     "host=b.com/shops");
	assert_fails(deploy("ci", WEB_AT(HOST("x.a.com") AND("redirect-from", "b.com"))), -EACCES,
		     "redirect-from] needs the grant host=b.com");
	assert_fails(configure_as("ci", "{}", NULL), -EACCES, "role admin");
}

static void a_wildcard_grant_does_not_cover_the_hosts_of_others(void **state)
{
	(void)token_put("ci", ACCESS_DEPLOY, "host=*.com");
	assert_done(deploy("ci", API_AT(HOST("a.com") AND("path", "/api"))));
	assert_done(deploy(ADMIN, BLOG_AT(HOST("a.com,*.b.com"))));
	assert_done(deploy("ci", API_AT(HOST("a.com") AND("path", "/api") AND("port", "81"))));
	assert_fails(deploy("ci", WEB_AT(HOST("a.com") AND("path", "/login"))), -EACCES,
		     "in use outside");
	assert_fails(deploy("ci", WEB_AT(HOST("*.com"))), -EACCES, "use exact names");
	assert_done(deploy("ci", WEB_AT(HOST("*.a.com"))));
	assert_fails(deploy("ci", WEB_AT(HOST("x.b.com"))), -EACCES, "in use outside");
	(void)token_put("ci", ACCESS_DEPLOY, "host=a.com");
	assert_done(deploy("ci", WEB_AT(HOST("a.com") AND("path", "/login"))));
	assert_fails(deploy("ci", WEB_AT(HOST("a.com"))), -EINVAL, "outside this token's stacks");
	assert_null(strstr(last.msg, "blog"));
}

static void taking_a_host_from_a_wildcard_needs_a_grant_for_all_paths(void **state)
{
	assert_done(configure("{'Enabled':true}"));
	assert_done(deploy(ADMIN, BLOG_AT(HOST("*.b.com"))));
	(void)token_put("ci", ACCESS_DEPLOY, "host=x.b.com/api");
	assert_fails(deploy("ci", API_AT(HOST("x.b.com") AND("path", "/api"))), -EACCES,
		     "without a path");
	assert_done(deploy(ADMIN, BLOG_AT(HOST("*.b.com,x.b.com"))));
	assert_done(deploy("ci", API_AT(HOST("x.b.com") AND("path", "/api"))));
	assert_string_equal(last_warning, "");
	(void)token_put("ci", ACCESS_DEPLOY, "host=y.b.com");
	assert_done(deploy("ci", API_AT(HOST("y.b.com") AND("path", "/api"))));
	assert_non_null(strstr(last_warning, "*.b.com no longer"));
}

static void a_route_holds_a_valid_secret_of_its_stack(void **state)
{
	(void)token_put("ci", ACCESS_DEPLOY, "host=a.com");
	assert_done(secret_put(ADMIN, KIND_SECRET, "{'Name':'users'}", USER("root")));
	assert_fails(deploy("ci", WEB_AT(HOST("a.com") AND("auth", "users"))), -EACCES,
		     "secret=NAME");
	assert_fails(deploy(ADMIN, WEB_AT(HOST("a.com") AND("auth", "none"))), -EINVAL,
		     "not found");
	assert_fails(deploy("ci", WEB_AT(HOST("a.com") AND("auth", "key"))), -EINVAL,
		     "shop_key: line 1");
	assert_done(secret_put("ci", KIND_SECRET, SHOP_USERS, USER("ann")));
	assert_true(stack_changes(WEB_AT(HOST("a.com") AND("auth", "users")), NULL, NULL));
	assert_false(stack_changes(WEB_AT(HOST("a.com") AND("auth", "users")), NULL, NULL));
	assert_true(label_is(&service_of("shop_web")->spec.labels, HTTP_AUTH_LABEL, "shop_users"));
	assert_fails(secret_put("ci", KIND_SECRET, SHOP_USERS, "ann:x"), -EINVAL,
		     "users of service shop_web");
	assert_done(secret_put("ci", KIND_SECRET, SHOP_USERS, USER("bob")));
	assert_fails(on_object("ci", CONTROL_SECRET_REMOVE, "shop_users"), -EINVAL,
		     "service: shop_web");
	assert_done(deploy("ci", WEB_AT(HOST("a.com"))));
	assert_done(on_object("ci", CONTROL_SECRET_REMOVE, "shop_users"));
	assert_true(rollback_gives(HTTP_AUTH_LABEL, ""));
}

static void labels_of_earlier_releases_affect_only_their_service(void **state)
{
	static const char *const hosts[] = {"a.com", "a.com,not a host"};

	assert_done(deploy(ADMIN, BLOG_AT(HOST("a.com"))));
	assert_done(deploy(ADMIN, WEB_AT("")));
	for (size_t i = 0; i < ARRAY_LEN(hosts); i++) {
		struct service *s = object_clone(&service_of("shop_web")->o);

		strmap_set(&s->spec.labels, HTTP_HOST_LABEL, hosts[i]);
		put(&service_of("shop_web")->o, &s->o);
		assert_done(deploy_spec(
			ADMIN, table_dup(&service_spec_table, &service_of("shop_web")->spec)));
		assert_non_null(strstr(last_warning, i ? "not a host name" : "blog_db"));
		assert_int_equal(route_status("shop_web"), i ? -EINVAL : -EEXIST);
		assert_done(deploy(ADMIN, i ? BLOG_AT(HOST("a.com"))
					    : BLOG_AT(HOST("a.com") AND("port", "81"))));
		assert_int_equal(route_status("blog_db"), 1);
	}
}

static void labels_without_effect_are_reported(void **state)
{
	assert_done(deploy("ci", SHOP_WEB(CONTAINER("'Labels':{" HOST("a.com") "}"))));
	assert_non_null(strstr(last_warning, "deploy.labels"));
	assert_done(deploy(ADMIN, WEB_AT(HOST("a.com"))));
	assert_non_null(strstr(last_warning, "shoal proxy enable"));
	assert_done(configure("{'Enabled':true}"));
	assert_done(deploy(ADMIN, WEB_AT(HOST("a.com"))));
	assert_string_equal(last_warning, "");
	assert_fails(deploy(ADMIN, SHOP_WEB("'Labels':{" HOST("a.com") "}," TASK(
					   "'Networks':[{'Target':'host'}]"))),
		     -EINVAL, "host network");
	assert_fails(deploy(ADMIN,
			    "{'Name':'job','Mode':{'GlobalJob':{}},'Labels':{" HOST("b.com") "}}"),
		     -EINVAL, "a job");
}

static void invalid_settings_are_refused(void **state)
{
	static const char *const cases[][2] = {
		{"{'HTTPPort':443}", "share port"},
		{"{'HTTPPort':65536}", "65535"},
		{"{'Constraints':['edge==1']}", "unknown key"},
		{"{'ACME':{'Email':'a@b.com,c@d.com'}}", "email"},
		{"{'ACME':{'Directory':'http://ca.test'}}", "https://"},
		{"{'ACME':{'Directory':'https://'}}", "https://"},
		{"{'ACME':{'Directory':'https://u:p@ca.test'}}", "credentials"},
		{"{'ACME':{'CA':'/etc/ca.pem'}}", "PEM"},
		{"{'ACME':{'EABKeyID':'k'}}", "both"},
		{"{'Certificates':['none']}", "not found"},
		{"{'UIHost':'*.a.com'}", "exact"},
	};
	auto_free char *huge = xasprintf("%0*d", (int)LIMIT_PROXY_SETTINGS, 0);

	for (size_t i = 0; i < ARRAY_LEN(cases); i++)
		assert_fails(configure(cases[i][0]), -EINVAL, cases[i][1]);
	assert_fails(configure_as(ADMIN, "{'ACME':{'EABKeyID':'k'}}", "a b"), -EINVAL, "base64url");
	assert_fails(configure_as(ADMIN, "{'ACME':{'EABKeyID':'k'}}", huge), -EINVAL, "KiB");
}

static void settings_keep_their_key_and_do_not_show_it(void **state)
{
	auto_buf json = BUF_INIT(4096);

	assert_done(configure_as(ADMIN, "{'ACME':{'EABKeyID':'k'}}", "c2VjcmV0"));
	assert_done(configure(
		"{'Enabled':true,'Constraints':['node.role==worker'],'ACME':{'EABKeyID':'k'}}"));
	assert_non_null(strstr(last_warning, "no node matches"));
	assert_memory_equal(proxy_enabled(store)->acme.eab_key.p, "c2VjcmV0", 8);
	json_write(&acme_settings_table, &proxy_enabled(store)->acme, &json);
	assert_string_equal(json.p,
			    "{\"Directory\":\"" ACME_DIRECTORY_DEFAULT "\",\"EABKeyID\":\"k\"}");
	assert_fails(ask_as(ADMIN, (struct control_request){.op = CONTROL_PROXY_SET,
							    .proxy = &(struct proxy_settings){0}}),
		     -ESTALE, "try again");
}

static void no_trusted_proxy_matches_every_address(void **state)
{
	assert_done(configure("{'Enabled':true,"
			      "'Frontend':{'TrustedProxies':['10.0.0.1']}}"));
	assert_fails(configure("{'Frontend':{'TrustedProxies':['0.0.0.0/0']}}"), -EINVAL,
		     "every address");
}

#define TRUST(entries) "{'Enabled':true,'Frontend':{'TrustedServices':[" entries "]}}"
#define IN_OVERLAY "'Networks':[{'Target':'$proxy'}]"
#define TUNNEL(task) "{'Name':'blog_tunnel'," IN("blog") "," TASK(task) "}"

static const char *trusted_id(void)
{
	return proxy_trusted_id(store_proxy(store)->spec.front.services.v[0]);
}

static void a_trusted_service_is_bound_to_its_id(void **state)
{
	auto_free char *id = NULL, *again = NULL;

	assert_fails(configure(TRUST("'blog_tunnel'")), -EINVAL, "not found");
	assert_done(deploy(ADMIN, TUNNEL(IN_OVERLAY)));
	assert_fails(configure(TRUST("'blog_tunnel=other'")), -EINVAL, "not found");
	assert_fails(configure(TRUST("'blog_tunnel','blog_tunnel'")), -EINVAL, "twice");
	assert_done(configure(TRUST("'blog_tunnel'")));
	id = xstrdup(id_of("blog_tunnel"));
	put(&service_of("blog_tunnel")->o, NULL);
	assert_done(deploy(ADMIN, TUNNEL(IN_OVERLAY)));
	again = xasprintf(TRUST("'blog_tunnel=%s'"), id); /* as any other change sends it */
	assert_done(configure(again));
	assert_string_equal(trusted_id(), id);
	assert_done(configure(TRUST("'blog_tunnel'")));
	assert_string_equal(trusted_id(), id_of("blog_tunnel"));
	assert_string_not_equal(trusted_id(), id);
}

static void a_trusted_service_with_the_proxy_protocol_gets_a_warning(void **state)
{
	assert_done(deploy(ADMIN, TUNNEL(IN_OVERLAY)));
	assert_done(configure(TRUST("'blog_tunnel'")));
	assert_null(strstr(last_warning, "PROXY header"));
	assert_done(configure("{'Enabled':true,'Frontend':{'ProxyProtocol':true,"
			      "'TrustedServices':['blog_tunnel']}}"));
	assert_non_null(strstr(last_warning, "service blog_tunnel"));
	assert_non_null(strstr(last_warning, "PROXY header"));
}

static void a_service_that_others_could_pose_as_is_not_trusted(void **state)
{
	assert_fails(configure(TRUST("'blog_db'")), -EINVAL, "overlay network");
	assert_done(deploy(ADMIN, TUNNEL("'Networks':[{'Target':'host'}]")));
	assert_fails(configure(TRUST("'blog_tunnel'")), -EINVAL, "overlay network");
	assert_done(deploy(ADMIN, TUNNEL(IN_OVERLAY ",'ContainerSpec':{'CapabilityAdd':['ALL']}")));
	assert_fails(configure(TRUST("'blog_tunnel'")), -EINVAL, "NET_ADMIN");
}

static void a_teams_service_is_trusted_only_with_its_id(void **state)
{
	auto_free char *with_id = NULL;

	assert_done(deploy("ci", SHOP_WEB(IN("shop"))));
	assert_fails(configure(TRUST("'shop_web'")), -EINVAL, "belongs to a team");
	with_id = xasprintf(TRUST("'shop_web=%s'"), id_of("shop_web"));
	assert_done(configure(with_id));
	assert_done(configure(TRUST("'shop_web'")));
}

static void trusted_services_are_limited(void **state)
{
	struct proxy_front front = {0};

	while (front.services.n < LIMIT_PROXY_SERVICES)
		strs_add(&front.services, "tunnel");
	assert_done(proxy_front_check(&front, &last));
	strs_add(&front.services, "tunnel");
	assert_fails(proxy_front_check(&front, &last), -EINVAL, "at most");
	strs_done(&front.services);
}

static void a_scoped_token_cannot_replace_a_certificate(void **state)
{
	struct swarm_proxy *p;

	assert_done(secret_put("ci", KIND_SECRET, SHOP_USERS, "one"));
	assert_fails(configure("{'Certificates':['shop_users']}"), -EINVAL, "valid certificate");
	assert_done(configure("{}"));
	p = object_clone(&store_proxy(store)->o);
	strs_add(&p->spec.certificates, "shop_users");
	put(&store_proxy(store)->o, &p->o);
	assert_done(configure("{'Certificates':['shop_users']}"));
	assert_fails(secret_put("ci", KIND_SECRET, SHOP_USERS, "two"), -EACCES, "cannot replace");
	assert_fails(secret_put(ADMIN, KIND_SECRET, SHOP_USERS, "two"), -EINVAL, "PEM");
}

static void the_proxy_shares_no_port_or_host_with_a_service(void **state)
{
	assert_done(deploy(ADMIN, PORT_443));
	assert_fails(configure("{'Enabled':true}"), -EEXIST, "shop_web publishes port 443");
	assert_done(deploy(ADMIN, WEB_AT(HOST("a.com") AND("path", "/x"))));
	assert_fails(configure("{'UIHost':'a.com'}"), -EEXIST, "shop_web");
	assert_done(configure("{'Enabled':true,'UIHost':'UI.a.com'}"));
	assert_fails(service_rollback_check(store, service_of("shop_web"), &last), -EINVAL,
		     "the proxy");
	assert_fails(deploy(ADMIN, PORT_443), -EINVAL, "in use by the proxy");
	assert_fails(deploy(ADMIN, WEB_AT(HOST("ui.a.com") AND("path", "/x"))), -EINVAL, "web UI");
	assert_done(configure("{'Enabled':true,'Constraints':['node.role==manager']}"));
	assert_done(deploy(ADMIN, PORT_443));
}

static void a_named_route_owns_its_claims(void **state)
{
	assert_done(deploy(ADMIN, WEB_AT(NAMED("a.com") AND("ui.port", "81"))));
	assert_true(proxy_host_needs_certificate(store, "a.com"));
	assert_fails(deploy(ADMIN, API_AT(HOST("a.com"))), -EINVAL, "belongs to service shop_web");
	assert_fails(deploy(ADMIN, API_AT(HOST("b.com") AND("ui.host", "a.com"))), -EINVAL,
		     "shoal.http.ui.host: a.com/ belongs");
	assert_fails(configure("{'UIHost':'a.com'}"), -EEXIST, "shop_web");
	assert_fails(deploy(ADMIN, API_AT("'shoal.http.ui.port':'1'")), -EINVAL, "no effect");
	assert_done(deploy(ADMIN, WEB_AT(NAMED("c.com") AND("ui.protocol", "https"))));
	assert_done(deploy(ADMIN, API_AT(HOST("a.com"))));
	assert_fails(roll_back(ADMIN), -EINVAL, "belongs to service shop_api");
	assert_true(rollback_gives("shoal.http.ui.host", "c.com") &&
		    rollback_gives("shoal.http.ui.port", "81") &&
		    rollback_gives("shoal.http.ui.protocol", "http1"));
	(void)token_put("ci", ACCESS_DEPLOY, "host=*.com");
	assert_true(stack_changes(WEB_AT(HOST("a.com")), API_AT(NAMED("c.com")), NULL));
	assert_false(stack_changes(WEB_AT(NAMED("c.com")), API_AT(NAMED("c.com")), NULL));
}

static void an_automatic_rollback_gives_no_host_the_port_of_another_route(void **state)
{
	assert_done(deploy(ADMIN, WEB_AT(HOST("a.com,old.com") AND("port", "81"))));
	assert_done(deploy(ADMIN, WEB_AT(HOST("b.com") AND("port", "80") AND("ui.host", "a.com")
						 AND("ui.port", "82"))));
	assert_done(deploy(ADMIN, API_AT(HOST("old.com"))));
	assert_true(rollback_gives(HTTP_PORT_LABEL, "80"));
	assert_true(rollback_gives("shoal.http.ui.port", "81"));
}

static void a_named_route_needs_the_same_grants(void **state)
{
	(void)token_put("ci", ACCESS_DEPLOY, "host=*.a.com host=b.com/shop");
	assert_fails(deploy("ci", WEB_AT(NAMED("c.com"))), -EACCES, "host=c.com");
	assert_fails(deploy("ci", WEB_AT(HOST("x.a.com") AND("ui.host", "b.com"))), -EACCES,
		     "[shoal.http.ui.host]");
	assert_fails(deploy("ci", WEB_AT(NAMED("x.a.com") AND("ui.redirect-from", "c.com"))),
		     -EACCES, "[shoal.http.ui.redirect-from]");
	assert_done(deploy("ci", WEB_AT(NAMED("b.com") AND("ui.path", "/shop"))));
	assert_done(deploy(ADMIN, BLOG_AT(NAMED("blog.a.com"))));
	assert_fails(deploy("ci", WEB_AT(NAMED("*.a.com"))), -EACCES, "matches a host");
	assert_fails(deploy("ci", WEB_AT(NAMED("blog.a.com") AND("ui.path", "/x"))), -EACCES,
		     "in use outside");
}

static void a_named_route_holds_a_valid_secret_of_its_stack(void **state)
{
	const char *const web = WEB_AT(NAMED("a.com") AND("ui.auth", "users"));

	(void)token_put("ci", ACCESS_DEPLOY, "host=a.com");
	assert_done(secret_put(ADMIN, KIND_SECRET, "{'Name':'users'}", USER("root")));
	assert_fails(deploy("ci", web), -EACCES, "secret=NAME");
	assert_done(secret_put("ci", KIND_SECRET, SHOP_USERS, USER("ann")));
	assert_true(stack_changes(web, NULL, NULL));
	assert_false(stack_changes(web, NULL, NULL));
	assert_true(
		label_is(&service_of("shop_web")->spec.labels, "shoal.http.ui.auth", "shop_users"));
	assert_fails(secret_put("ci", KIND_SECRET, SHOP_USERS, "bob"), -EINVAL,
		     "users of service shop_web");
	assert_fails(on_object("ci", CONTROL_SECRET_REMOVE, "shop_users"), -EINVAL,
		     "service: shop_web");
}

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

static const char *const random_paths[] = {"/", "/a", "/a/b"};

/* Returns shop_web with up to three routes, which may conflict. The caller frees it. */
static char *random_service(unsigned *seed)
{
	static const char *const hosts[] = {"x.a.com", "y.a.com", "*.a.com", "x.a.com,y.a.com",
					    "*.a.com,y.a.com"};
	auto_buf labels = BUF_INIT(SIZE_MAX);

	for (int i = rand_r(seed) % 3; i >= 0; i--) {
		const int subnet = rand_r(seed) % 3;
		const char *host = hosts[(size_t)rand_r(seed) % ARRAY_LEN(hosts)];

		(void)buf_addf(&labels, AND("r%d.host", "%s") AND("r%d.path", "%s"), i, host, i,
			       random_paths[(size_t)rand_r(seed) % ARRAY_LEN(random_paths)]);
		if (subnet)
			(void)buf_addf(&labels, AND("r%d.allow", "10.%d.0.0/16"), i, subnet);
	}
	return xasprintf(WEB_AT("%s"), buf_text(&labels) + 1);
}

/* Returns the subnet that the proxy admits to the host and path, "" for all, or NULL for no route.
 */
static const char *admitted(const struct proxy_routes *routes, const char *host, const char *path)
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
	return !found ? NULL : found->allow.n ? found->allow.v[0] : "";
}

static bool deploy_routes(const char *text, struct proxy_routes *ret)
{
	return deploy(ADMIN, text) == 0 &&
	       proxy_routes_read(&service_of("shop_web")->spec.labels, ret, NULL) > 0;
}

static void random_rollbacks_open_nothing_and_serve_the_same_paths(void **state)
{
	static const char *const hosts[] = {"x.a.com", "y.a.com", "z.a.com"};
	unsigned seed = (unsigned)test_seed();

	for (int round = 0; round < 400; round++) {
		auto_free char *first = random_service(&seed), *second = random_service(&seed);
		auto_routes older = {0};
		auto_routes current = {0};
		auto_routes result = {0};

		if (service_of("shop_web"))
			assert_done(on_object(ADMIN, CONTROL_SERVICE_REMOVE, "shop_web"));
		if (str_same(first, second) || !deploy_routes(first, &older) ||
		    !deploy_routes(second, &current))
			continue;
		assert_done(roll_back(ADMIN));
		assert_true(proxy_routes_read(&service_of("shop_web")->spec.labels, &result, NULL) >
			    0);
		for (size_t i = 0; i < ARRAY_LEN(hosts) * ARRAY_LEN(random_paths); i++) {
			const char *host = hosts[i % ARRAY_LEN(hosts)];
			const char *path = random_paths[i / ARRAY_LEN(hosts)];
			const char *before = admitted(&current, host, path);
			const char *after = admitted(&result, host, path);

			if (!after != !admitted(&older, host, path) ||
			    (after && str_is_set(before) && !str_same(before, after)))
				fail_msg("%s%s admits %s after the rollback from %s to %s", host,
					 path, after ? after : "nobody", second, first);
		}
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

#define RIG_TEST(f) cmocka_unit_test_setup_teardown(f, setup, rig_down)

int main(void)
{
	static const struct CMUnitTest tests[] = {
		RIG_TEST(a_claim_has_one_owner),
		RIG_TEST(an_automatic_rollback_takes_no_claim),
		RIG_TEST(a_stack_swaps_hosts_but_cannot_repeat_one),
		RIG_TEST(a_token_needs_a_grant_for_each_claim),
		RIG_TEST(a_wildcard_grant_does_not_cover_the_hosts_of_others),
		RIG_TEST(taking_a_host_from_a_wildcard_needs_a_grant_for_all_paths),
		RIG_TEST(a_route_holds_a_valid_secret_of_its_stack),
		RIG_TEST(labels_of_earlier_releases_affect_only_their_service),
		RIG_TEST(labels_without_effect_are_reported),
		RIG_TEST(invalid_settings_are_refused),
		RIG_TEST(settings_keep_their_key_and_do_not_show_it),
		RIG_TEST(no_trusted_proxy_matches_every_address),
		RIG_TEST(a_trusted_service_is_bound_to_its_id),
		RIG_TEST(a_trusted_service_with_the_proxy_protocol_gets_a_warning),
		RIG_TEST(a_service_that_others_could_pose_as_is_not_trusted),
		RIG_TEST(a_teams_service_is_trusted_only_with_its_id),
		RIG_TEST(trusted_services_are_limited),
		RIG_TEST(a_scoped_token_cannot_replace_a_certificate),
		RIG_TEST(the_proxy_shares_no_port_or_host_with_a_service),
		RIG_TEST(a_named_route_owns_its_claims),
		RIG_TEST(an_automatic_rollback_gives_no_host_the_port_of_another_route),
		RIG_TEST(a_named_route_needs_the_same_grants),
		RIG_TEST(a_named_route_holds_a_valid_secret_of_its_stack),
		RIG_TEST(a_rollback_keeps_the_restrictions_of_a_host),
		RIG_TEST(a_rollback_keeps_a_restricted_path_apart),
		RIG_TEST(a_rollback_keeps_a_restricted_path_across_wildcards),
		RIG_TEST(each_host_of_a_route_keeps_its_own_restrictions),
		RIG_TEST(a_route_that_cannot_be_split_is_restricted_whole),
		RIG_TEST(random_rollbacks_open_nothing_and_serve_the_same_paths),
		RIG_TEST(automatic_rollbacks_and_those_of_clients_keep_restrictions),
		RIG_TEST(the_rollback_of_a_stack_keeps_restrictions_across_services),
		RIG_TEST(the_rollback_of_a_stack_keeps_the_restrictions_of_a_pruned_service),
		RIG_TEST(a_service_that_the_rollback_of_a_stack_leaves_keeps_its_path),
	};

	return RUN_TESTS(tests);
}
