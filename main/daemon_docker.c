/*
 * The table of dockerd's settings that Shoal lacks, and the conversion of structured settings.
 */
#include "main/daemon_docker.h"

#include <errno.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "model/value/log_driver.h"

const struct docker_setting daemon_docker_settings[] = {
	{"storage-driver", {"\"overlay2\"", "\"overlayfs\""}, "Shoal always uses overlayfs"},
	{"storage-opts", {"[]"}, "Shoal always uses overlayfs"},
	{"log-driver", {"\"" LOG_DRIVER_DEFAULT "\""}, "set the driver for each container"},
	{"log-opts", {"{}"}, "set them for each container"},
	{"live-restore", {"true", "false"}, NULL}, /* containers always outlive the daemon */
	{"exec-opts",
	 {"[]", "[\"native.cgroupdriver=systemd\"]", "[\"native.cgroupdriver=cgroupfs\"]"},
	 "see --cgroup-parent"},
	{"default-runtime", {"\"runc\"", "\"shoal\""}, "Shoal always uses its own runtime"},
	{"runtimes", {"{}"}, "Shoal always uses its own runtime"},
	{"default-cgroupns-mode", {"\"private\""}, "set it for each container"},
	{"default-ipc-mode", {"\"private\""}, "set it for each container"},
	{"default-shm-size", {"\"64M\"", "\"64m\""}, "set it for each container"},
	{"selinux-enabled", {"false"}, NULL},
	{"userns-remap", {"\"\""}, NULL},
	{"no-new-privileges", {"false"}, "set it for each container"},
	{"iptables", {"true"}, NULL},
	{"ip6tables", {""}, NULL}, /* only IPv6 networks get IPv6 rules */
	{"ip-forward", {"true"}, NULL},
	{"userland-proxy", {""}, NULL}, /* only ports that need it use a relay */
	{"experimental", {""}, NULL},
	{"features", {""}, NULL},
	{"builder", {""}, NULL},
	{"containerd", {""}, NULL},
	{"tls", {"false"}, "forward the daemon's socket with ssh instead"},
	{"tlsverify", {"false"}, "forward the daemon's socket with ssh instead"},
	{"default-ulimits", {"{}"}, "set it for each container"},
	{"metrics-addr", {"\"\""}, NULL},
	{"authorization-plugins", {"[]"}, NULL},
	{"raw-logs", {""}, NULL},
	{"log-format", {"\"text\""}, NULL},
	{"swarm-default-advertise-addr",
	 {"\"\""},
	 "pass --advertise-addr to swarm init or swarm join"},
	{NULL, {NULL}, NULL},
};

int daemon_docker_setting(const char *key, const json_t *value, struct err *e)
{
	const struct docker_setting *s = daemon_docker_settings;
	auto_free char *text = NULL;

	while (s->key && strcasecmp(s->key, key) != 0)
		s++;
	if (!s->key)
		return -ENOENT;
	text = json_dumps(value, JSON_ENCODE_ANY | JSON_COMPACT);
	for (size_t i = 0; i < ARRAY_LEN(s->same) && s->same[i]; i++)
		if (!*s->same[i] || (text && strcmp(s->same[i], text) == 0))
			return 0;
	return err_set(e, -EINVAL,
		       "Shoal does not support this value of \"%s\": remove the setting%s%s",
		       s->key, s->instead ? "; " : "", str_or_empty(s->instead));
}

/*
 * Converts {"bridge": {"KEY": "VALUE"}} to ["bridge=KEY=VALUE"]. Values of any other shape are
 * copied unchanged, so that validation rejects them later.
 */
static json_t *options_as_flags(json_t *drivers)
{
	json_t *list = json_array(), *options, *value;
	const char *driver, *key;

	json_object_foreach (drivers, driver, options) {
		if (!json_is_object(options))
			(void)json_array_append(list, options);
		json_object_foreach (options, key, value) {
			const char *text = json_string_value(value);

			(void)json_array_append_new(
				list, text ? json_sprintf("%s=%s=%s", driver, key, text)
					   : json_incref(value));
		}
	}
	return list;
}

void daemon_docker_as_flags(json_t *root)
{
	json_t *pools = json_object_get(root, "default-address-pools"), *pool;
	json_t *drivers = json_object_get(root, "default-network-opts");
	size_t i;

	json_array_foreach (pools, i, pool) {
		const char *base = json_string_value(json_object_get(pool, "base"));
		long long size = json_integer_value(json_object_get(pool, "size"));

		if (json_is_object(pool))
			(void)json_array_set_new(
				pools, i,
				json_sprintf("base=%s,size=%lld", str_or_empty(base), size));
	}
	if (json_is_object(drivers))
		(void)json_object_set_new(root, "default-network-opts", options_as_flags(drivers));
}
