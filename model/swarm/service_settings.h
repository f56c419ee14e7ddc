/*
 * Plain values of a service's containers, one row for each: its flag of `shoal service create`,
 * `update` and `plan`, its key in Compose files, and what the managers allow.
 *
 * To add a service flag for such a value:
 *
 * 1. Add a member to struct container_spec (service.h) and a row to its table
 *    (service_container.c) with the next free number. The tests in tests/unit/model say which lines
 *    field_numbers.txt and api_fields.txt then lack.
 * 2. Add a row here. The command line, Compose files and the managers' check follow from it.
 * 3. Say in agent/worker/task_container.c what it means for a container.
 * 4. Add cases to tests/host/test_service_flags.py and tests/host/test_stack_wire.py.
 *
 * A flag whose value is a list or an object of its own has its code in cli/service/service_flags.c
 * (and in service_update.c, when flags add to it and take away), cli/compose/service*.c and
 * manager/rules/.
 */
#pragma once

#include "model/swarm/service.h"

/* How the value is kept in struct container_spec. */
enum service_setting_type {
	SETTING_TEXT,         /* char * */
	SETTING_BOOL,         /* bool */
	SETTING_OPT_BOOL,     /* bool *: NULL is the node's own default */
	SETTING_NUMBER,       /* int64_t */
	SETTING_OPT_DURATION, /* int64_t *: nanoseconds; NULL is the default */
};

/*
 * X(member, type, flag, its letter or 0, key in Compose files, help, ...); what follows the help
 * are members of struct service_setting.
 */
#define SERVICE_SETTINGS(X)                                                                   \
	X(hostname, TEXT, "hostname", 0, "hostname", "Container hostname",                    \
	  .check = check_hostname)                                                            \
	X(dir, TEXT, "workdir", 'w', "working_dir", "Working directory inside the container", \
	  .check = check_dir)                                                                 \
	X(user, TEXT, "user", 'u', "user", "Username or UID")                                 \
	X(init, OPT_BOOL, "init", 0, "init", "Use an init inside each service container")     \
	X(tty, BOOL, "tty", 't', "tty", "Allocate a pseudo-TTY")                              \
	X(read_only, BOOL, "read-only", 0, "read_only",                                       \
	  "Mount the container's root filesystem as read only")                               \
	X(stop_signal, TEXT, "stop-signal", 0, "stop_signal", "Signal to stop the container", \
	  .check = check_signal)                                                              \
	X(stop_grace, OPT_DURATION, "stop-grace-period", 0, "stop_grace_period",              \
	  "Wait before killing a container (default 10s)", .usual = STOP_GRACE_DEFAULT,       \
	  .check = check_grace)                                                               \
	X(oom_score_adj, NUMBER, "oom-score-adj", 0, "oom_score_adj",                         \
	  "Tune host's OOM preferences (-1000 to 1000)", .min = -1000, .max = 1000,           \
	  .check = check_oom)                                                                 \
	X(isolation, TEXT, "isolation", 0, "isolation",                                       \
	  "Isolation mode (default; others are Windows')", .check = check_isolation)

struct service_setting {
	const char *flag;
	const char *key;
	enum service_setting_type type;
	size_t offset;    /* in struct container_spec */
	int64_t min, max; /* of a NUMBER, in Compose files */
	int64_t usual;    /* of an OPT_DURATION: what a key without a value means */
	/* NULL: every value goes. 0 or an error with a sentence. */
	int (*check)(const struct container_spec *s, struct err *e);
};
/* Ends with a row without a flag. */
extern const struct service_setting service_settings[];

/* By its key in Compose files; NULL for none. */
const struct service_setting *service_setting_of_key(const char *key);
/* Whether the managers take all of them: 0, -EINVAL or -ENOSYS. */
int service_settings_check(const struct container_spec *s, struct err *e);
