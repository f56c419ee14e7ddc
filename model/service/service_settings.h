/*
 * The tables of service settings.
 *
 * A row defines the flags of `shoal service create`, `update` and `plan`. For a member of struct
 * container_spec, it also defines the key in Compose files and the managers' validation.
 *
 * To add a flag for such a member, add a row here, and apply the value to the container in
 * agent/worker/task_container.c. Add cases to tests/host/test_service_flags.py and
 * tests/host/test_stack_wire.py. ARCHITECTURE.md has the steps for a new member.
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
	SETTING_SET,          /* struct strs without duplicates */
	SETTING_MAP,          /* struct strmap; items are KEY=VALUE */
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

/*
 * The lists. Each has the flag --NAME in `create`, and --NAME-add and --NAME-rm in `update`.
 *
 * REGULAR(member, type, NAME, short flag or 0, Compose key, help, help of -add, help of -rm)
 * CUSTOM(function, NAME, short flag or 0, help, help of -add, help of -rm)
 *
 * The functions are in cli/service/service_lists.c, and the Compose keys of these lists in
 * model/compose/service.c. The lists are applied in this order; those that query the daemon are
 * last.
 */
#define SERVICE_LISTS(REGULAR, CUSTOM)                                                             \
	REGULAR(labels, MAP, "container-label", 0, "labels", "Container labels",                   \
		"Add or update a container label", "Remove a container label by its key")          \
	REGULAR(sysctls, MAP, "sysctl", 0, "sysctls", "Sysctl options",                            \
		"Add or update a sysctl option", "Remove a sysctl option")                         \
	REGULAR(groups, SET, "group", 0, "group_add",                                              \
		"Set supplementary user groups for the container",                                 \
		"Add a supplementary user group to the container",                                 \
		"Remove a supplementary user group")                                               \
	CUSTOM(labels_edit, "label", 'l', "Service labels", "Add or update a service label",       \
	       "Remove a label by its key")                                                        \
	CUSTOM(env_edit, "env", 'e', "Set environment variables",                                  \
	       "Add or update an environment variable", "Remove an environment variable")          \
	CUSTOM(dns_servers_edit, "dns", 0, "Set custom DNS servers",                               \
	       "Add or update a custom DNS server", "Remove a custom DNS server")                  \
	CUSTOM(dns_search_edit, "dns-search", 0, "Set custom DNS search domains",                  \
	       "Add or update a custom DNS search domain", "Remove a DNS search domain")           \
	CUSTOM(dns_options_edit, "dns-option", 0, "Set DNS options", "Add or update a DNS option", \
	       "Remove a DNS option")                                                              \
	CUSTOM(hosts_edit, "host", 0, "Set custom host-to-IP mappings (host:ip)",                  \
	       "Add a custom host-to-IP mapping (host:ip)",                                        \
	       "Remove a custom host-to-IP mapping (host[:ip])")                                   \
	CUSTOM(ulimits_edit, "ulimit", 0, "Ulimit options", "Add or update a ulimit option",       \
	       "Remove a ulimit option")                                                           \
	CUSTOM(mounts_edit, "mount", 0, "Attach a filesystem mount to the service",                \
	       "Add or update a mount on a service", "Remove a mount by its target path")          \
	CUSTOM(devices_edit, "device", 0,                                                          \
	       "Add a host device to the containers, on nodes that allow it", "Add a host device", \
	       "Remove a device by its path on the host")                                          \
	CUSTOM(security_edit, "security-opt", 0,                                                   \
	       "Security options (no-new-privileges, seccomp=FILE|unconfined, "                    \
	       "apparmor=unconfined)",                                                             \
	       "Add or update a security option", "Remove a security option by its key")           \
	CUSTOM(generics_edit, "generic-resource", 0,                                               \
	       "User defined resources to reserve (KIND=NUMBER)",                                  \
	       "Add a user defined resource (KIND=NUMBER)",                                        \
	       "Remove a user defined resource by its kind")                                       \
	CUSTOM(constraints_edit, "constraint", 0, "Placement constraints",                         \
	       "Add or update a placement constraint", "Remove a constraint")                      \
	CUSTOM(preferences_edit, "placement-pref", 0,                                              \
	       "Add a placement preference (spread=node.labels.NAME)",                             \
	       "Add a placement preference", "Remove a placement preference")                      \
	CUSTOM(ports_edit, "publish", 'p', "Publish a port as a node port",                        \
	       "Add or update a published port", "Remove a published port by its target port")     \
	CUSTOM(secrets_edit, "secret", 0, "Specify secrets to expose to the service",              \
	       "Add or update a secret on a service", "Remove a secret")                           \
	CUSTOM(configs_edit, "config", 0, "Specify configurations to expose to the service",       \
	       "Add or update a config file on a service", "Remove a configuration file")          \
	CUSTOM(networks_edit, "network", 0, "Network attachments (NAME or name=NAME,alias=ALIAS)", \
	       "Add a network", "Remove a network")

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
