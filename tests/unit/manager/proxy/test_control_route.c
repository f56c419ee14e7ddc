/*
 * Tests of the ownership of HTTP routes, their grants and secrets, and the proxy's settings.
 */
#include "unit/manager/proxy/route_rig.h"

#include "base/limits/network/proxy_front.h"
#include "base/limits/swarm/routes.h"
#include "base/str.h"
#include "manager/rules/update/service_spec.h"

#define BLOG_AT(labels) "{'Name':'blog_db','Labels':{'" LABEL_STACK "':'blog'," labels "}}"
#define PORT_443                                                                                 \
	SHOP_WEB("'EndpointSpec':{'Ports':[{'TargetPort':80,'PublishedPort':443,'PublishMode':'" \
		 "host'}]}")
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
	};

	return RUN_TESTS(tests);
}
