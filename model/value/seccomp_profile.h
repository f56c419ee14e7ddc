/*
 * Custom seccomp profiles in Docker's format.
 *
 * A profile comes from --security-opt seccomp=FILE or from a service's Privileges.Seccomp.Profile.
 * Managers validate it, and the engine converts it for the runtime. The format follows moby's
 * profiles/seccomp.
 */
#pragma once

#include "base/table/table.h"

struct seccomp_arg {
	uint64_t index, value, value_two;
	char *op;
};
extern const struct table seccomp_arg_table;

/* The conditions under which a rule is included or excluded. */
struct seccomp_when {
	struct strs caps;
	struct strs arches; /* "amd64", "arm64", … */
	char *min_kernel;   /* "4.8" */
};
extern const struct table seccomp_when_table;

struct seccomp_rule {
	char *name; /* the legacy form of `names` */
	struct strs names;
	char *action;
	uint64_t *errno_ret;
	LIST_OF(struct seccomp_arg) args;
	struct seccomp_when includes, excludes;
};
extern const struct table seccomp_rule_table;

struct seccomp_arch {
	char *arch;
	struct strs sub;
};
extern const struct table seccomp_arch_table;

struct seccomp_profile {
	char *default_action;
	uint64_t *default_errno_ret;
	struct strs architectures;
	LIST_OF(struct seccomp_arch) arch_map;
	struct strs flags;
	char *listener_path;
	LIST_OF(struct seccomp_rule) rules;
};
extern const struct table seccomp_profile_table;

/*
 * Parses and validates a profile into the zeroed `ret`, which table_done() frees. Returns 0,
 * -EINVAL, or -ENOSYS for an unsupported feature.
 */
int seccomp_profile_read(const char *text, size_t n, struct seccomp_profile *ret, struct err *e);
/* Returns whether the rule applies to this architecture, kernel and set of capabilities. */
bool seccomp_rule_applies(const struct seccomp_rule *r, const char *arch, const char *kernel,
			  bool (*has_cap)(const void *arg, const char *cap), const void *arg);
