/*
 * A manager to which tests deploy services with HTTP routes.
 */
#pragma once

#include "unit/manager/access/policy_rig.h"

#include "manager/rules/proxy/proxy_routes.h"
#include "model/value/labels.h"
#include "model/wire/stack/stack_request.h"

#define HOST(name) "'shoal.http.host':'" name "'"
#define AND(label, value) ",'shoal.http." label "':'" value "'"
#define NAMED(host) "'shoal.http.ui.host':'" host "'"
#define WEB_AT(labels) SHOP_WEB("'Labels':{" labels "}")
#define API_AT(labels) "{'Name':'shop_api','Labels':{" labels "}}"
#define USER(name) name ":$5$salt$aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define SHOP_USERS "{'Name':'shop_users','Labels':{'" LABEL_STACK "':'shop','shoal.rotate':'true'}}"

static inline int setup(void **state)
{
	struct node *n;

	rig_up();
	n = object_clone(&store_node(store, "self")->o);
	n->description.feature_level = FEATURE_LEVEL;
	put(&store_node(store, "self")->o, &n->o);
	return 0;
}

static inline int route_status(const char *service)
{
	auto_route r = {0};

	return proxy_route_get(store, id_of(service), &r, &last);
}

/* Applies the stack shop with these services, and returns the request's result. */
static inline int stack_try(const char *first, const char *second, const char *third)
{
	const char *const texts[] = {first, second, third};
	struct stack_request r = {.name = xstrdup("shop")};
	int rc;

	for (size_t i = 0; i < ARRAY_LEN(texts) && texts[i]; i++) {
		auto_free struct service_spec *spec = service_parse(texts[i]);

		*LIST_ADD(&r.content.services) = *spec;
	}
	rc = ask_as("ci", (struct control_request){.op = CONTROL_STACK_APPLY, .stack = &r});
	table_done(&stack_request_table, &r);
	return rc;
}

/* Applies the stack shop with these services, and returns whether that changed the store. */
static inline bool stack_changes(const char *first, const char *second, const char *third)
{
	uint64_t before = store_version(store);

	assert_done(stack_try(first, second, third));
	return store_version(store) != before;
}

#define RIG_TEST(f) cmocka_unit_test_setup_teardown(f, setup, rig_down)
