/*
 * See daemon_docker.h.
 */
#include "main/daemon_docker.h"

#include <errno.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "model/log_driver.h"

/* What dockerd has and Shoal has not; `same` are the values that ask for what is so here. */
static const struct setting {
	const char *key;
	const char *same[4]; /* as JSON; "" stands for each value */
	const char *instead; /* NULL: there is nothing like it yet */
} settings[] = {
	{"storage-driver",
	 {"\"overlay2\"", "\"overlayfs\""},
	 "images are always kept with overlay"},
	{"storage-opts", {"[]"}, "images are always kept with overlay"},
	{"log-driver", {"\"" LOG_DRIVER_DEFAULT "\""}, "set the driver for each container"},
	{"log-opts", {"{}"}, "set them for each container"},
	{"live-restore", {"true", "false"}, NULL}, /* containers outlive the daemon in any case */
	{"exec-opts",
	 {"[]", "[\"native.cgroupdriver=systemd\"]", "[\"native.cgroupdriver=cgroupfs\"]"},
	 "see --cgroup-parent"},
	{"default-runtime", {"\"runc\"", "\"shoal\""}, "Shoal has a runtime of its own"},
	{"runtimes", {"{}"}, "Shoal has a runtime of its own"},
	{"default-cgroupns-mode", {"\"private\""}, "set it for each container"},
	{"default-ipc-mode", {"\"private\""}, "set it for each container"},
	{"default-shm-size", {"\"64M\"", "\"64m\""}, "set it for each container"},
	{"selinux-enabled", {"false"}, NULL},
	{"userns-remap", {"\"\""}, NULL},
	{"no-new-privileges", {"false"}, "set it for each container"},
	{"iptables", {"true"}, NULL},
	{"ip6tables", {""}, NULL}, /* nothing is published over IPv6 yet */
	{"ip-forward", {"true"}, NULL},
	{"ip-masq", {"true"}, NULL},
	{"icc", {"true"}, NULL},
	{"ipv6", {"false"}, NULL},
	{"userland-proxy", {""}, NULL}, /* there is none, and none is needed */
	{"experimental", {""}, NULL},
	{"features", {""}, NULL},
	{"builder", {""}, NULL},
	{"containerd", {""}, NULL},
	{"tls", {"false"}, "reach the daemon by ssh"},
	{"tlsverify", {"false"}, "reach the daemon by ssh"},
	{"bip", {"\"\""}, NULL},
	{"default-address-pools", {"[]"}, "give each network its subnet"},
	{"default-ulimits", {"{}"}, "set it for each container"},
	{"metrics-addr", {"\"\""}, NULL},
	{"authorization-plugins", {"[]"}, NULL},
	{"mtu", {"0", "1500"}, "give the network its MTU"},
	{"raw-logs", {""}, NULL},
	{"log-format", {"\"text\""}, NULL},
	{"swarm-default-advertise-addr", {"\"\""}, "set it with `swarm init` and `swarm join`"},
};

int daemon_docker_setting(const char *key, const json_t *value, struct err *e)
{
	const struct setting *s = settings;
	auto_free char *text = NULL;

	while (s < settings + ARRAY_LEN(settings) && strcasecmp(s->key, key) != 0)
		s++;
	if (s == settings + ARRAY_LEN(settings))
		return -ENOENT;
	text = json_dumps(value, JSON_ENCODE_ANY | JSON_COMPACT);
	for (size_t i = 0; i < ARRAY_LEN(s->same) && s->same[i]; i++)
		if (!*s->same[i] || (text && strcmp(s->same[i], text) == 0))
			return 0;
	return err_set(e, -EINVAL,
		       "Shoal does not support this value of \"%s\": remove the setting%s%s",
		       s->key, s->instead ? "; " : "", str_or_empty(s->instead));
}
