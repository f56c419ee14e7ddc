/*
 * Dependencies between services.
 *
 * A label lists the services that must reach a condition before this service's tasks start:
 *
 *   shoal.depends_on=NAME:CONDITION[:optional],...
 *
 * NAME is a service's full name ("web_db"). CONDITION is service_started, service_healthy or
 * service_completed_successfully, as in Compose files. An optional dependency applies only while
 * that service exists. The label is parsed on every use.
 */
#pragma once

#include "model/swarm/service.h"

enum depend_condition { DEPEND_STARTED, DEPEND_HEALTHY, DEPEND_COMPLETED };

struct depend {
	char *service;
	enum depend_condition condition;
	bool optional;
};

struct depends {
	struct depend *v;
	size_t n;
};

bool depends_is_set(const struct service_spec *spec);
/* Parses the label; without it, `ret` is empty. Returns 0 or -EINVAL. Free with depends_done(). */
int depends_read(const struct service_spec *spec, struct depends *ret, struct err *e);
void depends_done(struct depends *d);
/* Returns the condition as it is written in the label, such as "service_healthy". */
const char *depend_condition_name(enum depend_condition c);
/* Returns 0 or -EINVAL. */
int depend_condition_parse(const char *text, enum depend_condition *ret);
