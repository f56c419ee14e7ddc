/*
 * The policy for a task's image, privileges, resources, logging, secrets and configs.
 */
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "base/str.h"
#include "manager/access/policy_impl.h"

int policy_image(struct policy *p, const void *value)
{
	const char *image = *(char *const *)value;

	return policy_printable(p, value) < 0 ? -EACCES : policy_image_check(p, "", image);
}

int policy_image_check(struct policy *p, const char *member, const char *image)
{
	auto_free char *repository = NULL;
	auto_free char *grant = NULL;
	auto_free char *why = NULL;

	if (access_image_check(p->token, image, NULL) == 0)
		return 0;
	repository = grant_image_repository(str_or_empty(image));
	if (!repository)
		return policy_refuse(
			p, member,
			"must name a repository, not an image ID or a template, because "
			"the token has image= grants");
	grant = xasprintf("image=%s", repository);
	why = xasprintf("needs the grant %.220s", grant);
	return policy_refuse_for(p, member, grant, why);
}

int policy_runtime(struct policy *p, const void *value)
{
	return strcmp(*(char *const *)value, "container") == 0 ? 0 : policy_admin_only(p, "");
}

int policy_isolation(struct policy *p, const void *value)
{
	return strcmp(*(char *const *)value, "default") == 0 ? 0 : policy_admin_only(p, "");
}

/* Every container has these (runtime/container/spec/defaults.c), so adding them back is free. */
static bool capability_is_default(const char *name)
{
	static const char *const defaults[] = {
		"AUDIT_WRITE", "CHOWN",   "DAC_OVERRIDE",     "FOWNER",    "FSETID",
		"KILL",        "MKNOD",   "NET_BIND_SERVICE", "NET_RAW",   "SETFCAP",
		"SETGID",      "SETPCAP", "SETUID",           "SYS_CHROOT"};

	for (size_t i = 0; i < ARRAY_LEN(defaults); i++)
		if (strcasecmp(name, defaults[i]) == 0)
			return true;
	return false;
}

int policy_capabilities(struct policy *p, const void *value)
{
	const struct strs *names = value;

	STRS_EACH (name, names) {
		const char *bare = strncasecmp(name, "CAP_", 4) == 0 ? name + 4 : name;

		if (!capability_is_default(bare) && policy_need(p, "", GRANT_CAPABILITY, bare) < 0)
			return -EACCES;
	}
	return 0;
}

int policy_sysctls(struct policy *p, const void *value)
{
	const struct strmap *sysctls = value;

	LIST_EACH (sysctl, sysctls)
		if (policy_need(p, "", GRANT_SYSCTL, sysctl->key) < 0)
			return -EACCES;
	return 0;
}

/* Databases commonly set the free limits. Those affect only capacity. */
int policy_ulimit(struct policy *p, const void *value)
{
	static const char *const free_limits[] = {"nofile", "nproc", "stack", NULL};
	const struct ulimit *u = value;
	const char *name = str_or_empty(u->name);

	return str_is_one_of(name, free_limits) ? 0 : policy_need(p, "", GRANT_ULIMIT, name);
}

/* A negative score makes the kernel kill the processes of others first. */
int policy_oom_score(struct policy *p, const void *value)
{
	return *(const int64_t *)value >= 0 ? 0 : policy_need(p, "", GRANT_PRIVILEGED, NULL);
}

static bool mode_is_default(const char *mode)
{
	return !str_is_set(mode) || strcmp(mode, "default") == 0;
}

int policy_seccomp(struct policy *p, const void *value)
{
	const struct seccomp_opts *o = value;

	if (mode_is_default(o->mode) && !o->profile.n)
		return 0;
	return policy_need(p, "", GRANT_UNCONFINED, NULL);
}

int policy_apparmor(struct policy *p, const void *value)
{
	const struct apparmor_opts *o = value;

	return mode_is_default(o->mode) ? 0 : policy_need(p, "", GRANT_UNCONFINED, NULL);
}

int policy_selinux_disable(struct policy *p, const void *value)
{
	(void)value;
	return policy_need(p, "", GRANT_UNCONFINED, NULL);
}

int policy_resource_kind(struct policy *p, const void *value)
{
	const struct generic_resource *r = value;
	int rc = r->named ? policy_need(p, "", GRANT_RESOURCE, str_or_empty(r->named->kind)) : 0;

	if (rc == 0 && r->discrete)
		rc = policy_need(p, "", GRANT_RESOURCE, str_or_empty(r->discrete->kind));
	return rc;
}

/* ---- Logging ---- */

/* The options of every driver, and those of the drivers that write to the container's directory. */
static const char *const log_options_free[] = {"tag",
					       "labels",
					       "labels-regex",
					       "env",
					       "env-regex",
					       "mode",
					       "max-buffer-size",
					       "cache-disabled",
					       "cache-max-size",
					       "cache-max-file",
					       "max-size",
					       "cache-compress",
					       "max-file",
					       "compress",
					       NULL};
/* The options of drivers that need a grant. Those that name files of the host are left out. */
static const char *const log_options_granted[] = {"syslog-address",
						  "syslog-facility",
						  "syslog-format",
						  "syslog-tls-skip-verify",
						  "gelf-address",
						  "gelf-compression-type",
						  "gelf-compression-level",
						  "gelf-tcp-max-reconnect",
						  "gelf-tcp-reconnect-delay",
						  "fluentd-address",
						  "fluentd-async",
						  "fluentd-async-connect",
						  "fluentd-async-reconnect-interval",
						  "fluentd-buffer-limit",
						  "fluentd-max-retries",
						  "fluentd-retry-wait",
						  "fluentd-request-ack",
						  "fluentd-sub-second-precision",
						  "fluentd-write-timeout",
						  "fluentd-read-timeout",
						  NULL};

/* A Unix socket is a file of the host, and may be that of the daemon. */
static bool log_option_is_socket(const struct strmap_entry *option)
{
	return strstr(option->key, "-address") && strncasecmp(option->value, "unix", 4) == 0 &&
	       strchr(option->value, '/');
}

/* Without a name, the options go to the node's default driver, which may be any. */
int policy_log_driver(struct policy *p, const void *value)
{
	static const char *const local[] = {"", "json-file", "local", "none", NULL};
	const struct driver *d = value;
	bool is_local = str_is_one_of(str_or_empty(d->name), local);

	if (!is_local && policy_need(p, ".Name", GRANT_LOG_DRIVER, d->name) < 0)
		return -EACCES;
	LIST_EACH (option, &d->options)
		if (!str_is_one_of(option->key, log_options_free) &&
		    (is_local || !str_is_one_of(option->key, log_options_granted) ||
		     log_option_is_socket(option)))
			return policy_key_admin_only(p, ".Options", option->key);
	return 0;
}

/* ---- Secrets and configs ---- */

/* Tasks get the object with this ID, whatever name the reference gives. */
static bool reference_is_visible(const struct policy *p, enum object_kind kind, const char *id)
{
	const struct object *o = store_get(p->store, kind, str_or_empty(id));

	return o && access_sees(p->token, p->store, o);
}

int policy_secret_ref(struct policy *p, const void *value)
{
	const struct secret_ref *ref = value;

	if (reference_is_visible(p, KIND_SECRET, ref->id) ||
	    policy_is_planned(p, KIND_SECRET, ref->name))
		return 0;
	return policy_unknown_object(p, GRANT_SECRET, ref->name);
}

int policy_config_ref(struct policy *p, const void *value)
{
	const struct config_ref *ref = value;

	if (reference_is_visible(p, KIND_CONFIG, ref->id) ||
	    policy_is_planned(p, KIND_CONFIG, ref->name))
		return 0;
	return policy_unknown_object(p, GRANT_CONFIG, ref->name);
}
