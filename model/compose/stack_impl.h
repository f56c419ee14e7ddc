/*
 * Declarations shared by the files that build a stack.
 */
#pragma once

#include "model/compose/stack.h"
#include "model/compose/values.h"

#define WITHHELD_PROBLEM \
	"this needs a value that the swarm has not stored; replace " COMPOSE_WITHHELD " with it"

/* State while one service is being translated. */
struct service_maker {
	struct stack *stack;
	const struct compose_node *node;
	struct service_spec *spec;
	struct container_spec *c;
	struct strmap environment;
	struct strs without; /* variables to unset */
	char *depends;       /* value of DEPENDS_LABEL; NULL if there are no dependencies */
	const char *restart; /* value of `restart`, borrowed; may be NULL */
	struct compose_node const *restart_at;
};

/*
 * Returns the swarm-wide name of `key` in a top-level section ("networks", "volumes", "secrets" or
 * "configs"). The caller frees it. If `key` is not declared, records a problem at `at` and returns
 * NULL.
 */
char *stack_name_of(struct compose_project *p, const struct stack *s, const char *section,
		    const char *key, const struct compose_node *at);
bool stack_is_external(struct compose_project *p, const struct compose_node *declared);

/* Reads a top-level secret or config, apart from its name. Returns false if it is external. */
bool stack_blob_read(struct compose_project *p, enum compose_use use, const struct compose_node *n,
		     struct compose_blob *ret);
/* Returns a node that puts `text` into the stack other than as a secret's value, or NULL. */
const struct compose_node *stack_text_find(const struct compose_project *p, const struct stack *s,
					   const char *text);
/* Returns true if only builds that will run use the secret, so that the swarm does not get it. */
bool stack_secret_is_for_builds(const struct compose_project *p, const char *key);

/* Adds the positions of the objects of a stack that has no problems. */
void stack_positions(struct compose_project *p, const struct stack *s, struct compose_reading *ret);

void stack_services(struct compose_project *p, struct stack *s);
/* Ships or resolves the relative bind sources of all services, and lists them in s->relative. */
void stack_relative_read(struct compose_project *p, struct stack *s);
/* Sorts the service's unordered lists. Call it once the spec is complete. */
void stack_service_order(struct service_spec *s);
/* Reads `build`, and names the service's image if it has none. */
void stack_service_build(struct compose_project *p, struct service_maker *m);
/* Reads one entry of `ulimits`. */
void stack_ulimit_read(struct compose_project *p, const struct compose_node *n, struct ulimit *ret);
/* Reads the keys of service_local.c. Call it after all other keys, once the mode is set. */
void stack_service_local(struct compose_project *p, struct service_maker *m);
/* Adds the NAME=VALUE lines of one entry of `key`, which is env_file or label_file. */
void stack_pairs_file_read(struct compose_project *p, const struct compose_node *n, const char *key,
			   struct strmap *ret);
/* Reads `platform`. Call it after `deploy` and `build`. */
void stack_service_platform(struct compose_project *p, struct service_maker *m);
/* Returns the service's `network_mode`, or NULL if it is absent or empty. */
const struct compose_node *stack_network_mode(const struct compose_node *service);
/* Reads container_name, links and external_links. Call it after `networks` and `deploy`. */
void stack_service_names(struct compose_project *p, struct service_maker *m);
/* Gives the services the aliases of the links to them. Call it before they are sorted. */
void stack_links_apply(struct compose_project *p, struct stack *s);
/* Reads cap_add and cap_drop. */
void stack_service_caps(struct compose_project *p, struct service_maker *m);
/* Checks that all dependencies can be met, and sorts the services with dependencies first. */
void stack_depends_check(struct compose_project *p, struct stack *s);

/* Handlers for the keys of a service. `data` is a struct service_maker. */
#define STACK_KEY(name) \
	void name(struct compose_project *p, const struct compose_node *n, void *data)
STACK_KEY(stack_depends);
STACK_KEY(stack_deploy);
STACK_KEY(stack_ports);
STACK_KEY(stack_volumes);
STACK_KEY(stack_tmpfs);
STACK_KEY(stack_service_networks);
STACK_KEY(stack_service_secrets);
STACK_KEY(stack_service_configs);
STACK_KEY(stack_healthcheck);
