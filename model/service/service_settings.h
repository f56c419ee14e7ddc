/*
 * The table of scalar container settings of a service.
 *
 * Each row defines a flag of `shoal service create`, `update` and `plan`, a key in Compose files,
 * and the managers' validation.
 *
 * To add a scalar service flag:
 * 1. Add a member to struct container_spec (service.h), and a row with the next free number to its
 *    table (service_container.c). The tests in tests/unit/model print the lines that
 *    field_numbers.txt and api_fields.txt then need.
 * 2. Add a row here. The CLI, the Compose reader and the managers' validation pick it up.
 * 3. Apply the value to the container in agent/worker/task_container.c.
 * 4. Add cases to tests/host/test_service_flags.py and tests/host/test_stack_wire.py.
 *
 * A flag whose value is a list or an object needs code in cli/service/service_flags.c (and in
 * service_update.c for its -add and -rm forms), in cli/compose/service*.c and in manager/rules/.
 */
#pragma once

#include "model/swarm/service.h"

/* How the value is stored in struct container_spec. */
enum service_setting_type {
	SETTING_TEXT,         /* char * */
	SETTING_BOOL,         /* bool */
	SETTING_OPT_BOOL,     /* bool *; NULL means the node's default */
	SETTING_NUMBER,       /* int64_t */
	SETTING_OPT_DURATION, /* int64_t *, in ns; NULL means the default */
};

/*
 * X(member, type, flag, short flag or 0, Compose key, help, ...). Any further arguments initialize
 * members of struct service_setting.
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
	  "Isolation mode (only default is supported)", .check = check_isolation)

struct service_setting {
	const char *flag;
	const char *key;
	enum service_setting_type type;
	size_t offset;    /* in struct container_spec */
	int64_t min, max; /* NUMBER: the range allowed in Compose files */
	int64_t usual;    /* OPT_DURATION: what a Compose key without a value means */
	/* Validates the value. NULL accepts any value. */
	int (*check)(const struct container_spec *s, struct err *e);
};
/* Ends with a row whose flag is NULL. */
extern const struct service_setting service_settings[];

/* Returns the setting with this Compose key, or NULL. */
const struct service_setting *service_setting_of_key(const char *key);
/* Validates all settings in the table. Returns 0, -EINVAL or -ENOSYS. */
int service_settings_check(const struct container_spec *s, struct err *e);
