/*
 * See daemon_options.h. One table of flags, whose names are the keys of daemon.json as well; a
 * value may stand in one place only, as dockerd has it.
 */
#include "main/daemon_options.h"

#include <fcntl.h>
#include <getopt.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/file.h"
#include "base/limits/daemon.h"
#include "base/limits/network.h"
#include "base/limits/resources.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/text/encoding.h"
#include "main/daemon_docker.h"
#include "model/wire/share.h"
#include "model/host/task_rights.h"
#include "net/dns/resolvconf.h"
#include "runtime/container/cgroup/cgroup.h"

#define T struct daemon_options
static const struct field daemon_options_fields[] = {
	FIELD_STR(T, 0, data_root, "data-root", 0),
	FIELD_STR(T, 0, exec_root, "exec-root", 0),
	FIELD_STR(T, 0, pidfile, "pidfile", 0),
	FIELD_STRS(T, 0, hosts, "hosts", 0),
	FIELD_STR(T, 0, group, "group", 0),
	FIELD_STR(T, 0, log_level, "log-level", 0),
	FIELD_BOOL(T, 0, debug, "debug", 0),
	FIELD_STRS(T, 0, labels, "labels", 0),
	FIELD_STRS(T, 0, generic, "node-generic-resources", 0),
	FIELD_BOOL(T, 0, privileged_tasks, "allow-privileged-tasks", 0),
	FIELD_STRS(T, 0, task_devices, "allow-task-devices", 0),
	FIELD_STR(T, 0, image_sharing, "image-sharing", 0),
	FIELD_BOOL(T, 0, init, "init", 0),
	FIELD_STR(T, 0, init_path, "init-path", 0),
	FIELD_STR(T, 0, bridge, "bridge", 0),
	FIELD_STR(T, 0, network.bip[0], "bip", 0),
	FIELD_STR(T, 0, network.bip[1], "bip6", 0),
	FIELD_STR(T, 0, network.fixed_cidr[0], "fixed-cidr", 0),
	FIELD_STR(T, 0, network.fixed_cidr[1], "fixed-cidr-v6", 0),
	FIELD_BOOL(T, 0, network.ipv6, "ipv6", 0),
	FIELD_OPT_BOOL(T, 0, network.icc, "icc", 0),
	FIELD_OPT_BOOL(T, 0, network.masquerade, "ip-masq", 0),
	FIELD_STR(T, 0, network.ip, "ip", 0),
	FIELD_I64(T, 0, network.mtu, "mtu", 0),
	FIELD_STRS(T, 0, network.pools, "default-address-pools", 0),
	FIELD_STRS(T, 0, network.options, "default-network-opts", 0),
	FIELD_STR(T, 0, cgroup_parent, "cgroup-parent", 0),
	FIELD_STR(T, 0, shim, "shim", 0),
	FIELD_I64(T, 0, shutdown_timeout, "shutdown-timeout", 0),
	FIELD_I64(T, 0, election_ms, "election-ms", 0),
	FIELD_I64(T, 0, heartbeat_ms, "heartbeat-ms", 0),
	FIELD_I64(T, 0, data_path_port, "data-path-port", 0),
	FIELD_STRS(T, 0, dns.nameservers, "dns", 0),
	FIELD_STRS(T, 0, dns.search, "dns-search", 0),
	FIELD_STRS(T, 0, dns.options, "dns-opts", 0),
	FIELD_STRS(T, 0, registry.mirrors, "registry-mirrors", 0),
	FIELD_STRS(T, 0, registry.insecure, "insecure-registries", 0),
	FIELD_STR(T, 0, registry.certs, "registry-certs", 0),
	FIELD_I64(T, 0, registry.downloads, "max-concurrent-downloads", 0),
	FIELD_I64(T, 0, registry.uploads, "max-concurrent-uploads", 0),
	FIELD_I64(T, 0, registry.attempts, "max-download-attempts", 0),
	/* In the file these stand in "proxies", as dockerd has it. */
	FIELD_STR(T, 0, registry.proxies.http, "http-proxy", 0),
	FIELD_STR(T, 0, registry.proxies.https, "https-proxy", 0),
	FIELD_STR(T, 0, registry.proxies.none, "no-proxy", 0),
};
#undef T
TABLE_DEFINE(daemon_options, daemon_options_fields);

#define SHUTDOWN_TIMEOUT_S 15

static const struct flag {
	const char *name; /* after "--" */
	char letter;      /* 0: none */
	const char *key;  /* of daemon.json; NULL: of no field */
	const char *arg;  /* what it takes; NULL: nothing */
	const char *help;
} flags[] = {
	{"data-root", 0, "data-root", "DIR", "folder for persistent data (/var/lib/shoal)"},
	{"exec-root", 0, "exec-root", "DIR", "folder for runtime state (/run/shoal)"},
	{"pidfile", 'p', "pidfile", "FILE",
	 "file for the daemon's process id (EXEC-ROOT/shoald.pid)"},
	{"host", 'H', "hosts", "URL",
	 "socket of the API; may be repeated (" DAEMON_SOCKET "): unix://PATH, "
	 "tcp://ADDRESS:PORT, fd://"},
	{"group", 'G', "group", "GROUP", "group that may use the unix socket, besides root"},
	{"config-file", 0, NULL, "FILE",
	 "file with settings, named like these flags (" DAEMON_CONFIG_FILE ")"},
	{"log-level", 'l', "log-level", "LEVEL", "debug, info, warn, error or fatal (info)"},
	{"debug", 'D', "debug", NULL, "the same as --log-level=debug"},
	{"label", 0, "labels", "KEY=VALUE", "label of this host; may be repeated"},
	{"node-generic-resource", 0, "node-generic-resources", "KIND=VALUE",
	 "resource that tasks can reserve here: \"SSD=3\" or \"GPU=UUID1\"; may be repeated"},
	{"allow-privileged-tasks", 0, "allow-privileged-tasks", NULL,
	 "allow privileged tasks of the swarm on this node"},
	{"allow-task-device", 0, "allow-task-devices", "PATH",
	 "allow tasks of the swarm to use this device of the host; may be repeated"},
	{"image-sharing", 0, "image-sharing", "on|off",
	 "take images from other nodes of the swarm, and send them there (on)"},
	{"init", 0, "init", NULL, "run an init in each container, unless it says otherwise"},
	{"init-path", 0, "init-path", "PROGRAM", "shoal-init (beside this program)"},
	{"bridge", 'b', "bridge", "DEVICE",
	 "device of the network \"bridge\"; \"none\" leaves that network out"},
	{"bip", 0, "bip", "CIDR", "the host's address in the network \"bridge\""},
	{"bip6", 0, "bip6", "CIDR", "the same for IPv6"},
	{"fixed-cidr", 0, "fixed-cidr", "CIDR",
	 "addresses for containers in the network \"bridge\""},
	{"fixed-cidr-v6", 0, "fixed-cidr-v6", "CIDR", "the same for IPv6"},
	{"ipv6", 0, "ipv6", NULL, "give the network \"bridge\" IPv6"},
	{"icc", 0, "icc", "true|false",
	 "containers in the network \"bridge\" reach each other (true)"},
	{"ip-masq", 0, "ip-masq", "true|false",
	 "what leaves the network \"bridge\" gets the host's address (true)"},
	{"ip", 0, "ip", "ADDRESS",
	 "where ports of the network \"bridge\" are published (everywhere)"},
	{"mtu", 0, "mtu", "BYTES", "MTU of the network \"bridge\" (1500)"},
	{"default-address-pool", 0, "default-address-pools", "POOL",
	 "where this host's networks get subnets: base=10.10.0.0/16,size=24; may be repeated"},
	{"default-network-opt", 0, "default-network-opts", "OPTION",
	 "option of new networks of this host: DRIVER=KEY=VALUE; may be repeated"},
	{"cgroup-parent", 0, "cgroup-parent", "PATH",
	 "parent cgroup of the containers (/shoal, or in shoal.slice)"},
	{"shim", 0, "shim", "PROGRAM", "shoal-shim (beside this program)"},
	{"shutdown-timeout", 0, "shutdown-timeout", "SECONDS",
	 "seconds that stopping may take (15); containers keep running"},
	{"election-ms", 0, "election-ms", "MS",
	 "election timeout of managers, in milliseconds (300)"},
	{"heartbeat-ms", 0, "heartbeat-ms", "MS", "a leader's heartbeat (50)"},
	{"data-path-port", 0, "data-path-port", "PORT", "UDP port of overlays (4789)"},
	{"dns", 0, "dns", "ADDRESS", "name server of containers; may be repeated (the host's)"},
	{"dns-search", 0, "dns-search", "DOMAIN",
	 "search domain of containers; may be repeated (the host's)"},
	{"dns-opt", 0, "dns-opts", "OPTION",
	 "resolver option of containers; may be repeated (the host's)"},
	{"registry-mirror", 0, "registry-mirrors", "URL",
	 "asked for images of Docker Hub first, may be repeated"},
	{"insecure-registry", 0, "insecure-registries", "HOST",
	 "a registry, or a subnet of them, whose certificate is not checked and which may speak "
	 "plain HTTP, may be repeated"},
	{"registry-certs", 0, "registry-certs", "DIR",
	 "certificates that are trusted for one registry: HOST:PORT/ca.crt "
	 "(/etc/docker/certs.d)"},
	{"max-concurrent-downloads", 0, "max-concurrent-downloads", "N",
	 "layers pulled at once (3)"},
	{"max-concurrent-uploads", 0, "max-concurrent-uploads", "N", "layers pushed at once (5)"},
	{"max-download-attempts", 0, "max-download-attempts", "N",
	 "how often a request that fails is made (5)"},
	{"http-proxy", 0, "http-proxy", "URL", "reaches registries over HTTP (HTTP_PROXY)"},
	{"https-proxy", 0, "https-proxy", "URL", "reaches registries over HTTPS (HTTPS_PROXY)"},
	{"no-proxy", 0, "no-proxy", "HOSTS", "registries that are reached without (NO_PROXY)"},
	{"validate", 0, NULL, NULL, "check the flags and the settings file, then exit"},
	{"version", 'v', NULL, NULL, "print the version"},
	{"help", 'h', NULL, NULL, "print this help"},
};

static const struct field *field_of(const char *key)
{
	for (size_t i = 0; i < daemon_options_table.n_fields; i++)
		if (strcasecmp(daemon_options_table.fields[i].json, key) == 0)
			return &daemon_options_table.fields[i];
	return NULL;
}

static int set_field(struct daemon_options *o, const struct flag *flag, const char *value,
		     struct err *e)
{
	const struct field *f = field_of(flag->key);
	void *at = (char *)o + f->offset;
	char *end;

	switch (f->type) {
	case FIELD_TYPE_BOOL:
		*(bool *)at = true;
		return 0;
	case FIELD_TYPE_OPT_BOOL:
		if (strcmp(value, "true") != 0 && strcmp(value, "false") != 0)
			return err_set(e, -EINVAL, "--%s takes true or false, not \"%.64s\"",
				       flag->name, value);
		free(*(bool **)at);
		*(bool **)at = xmemdup(&(bool){*value == 't'}, sizeof(bool));
		return 0;
	case FIELD_TYPE_STR:
		str_set(at, value);
		return 0;
	case FIELD_TYPE_STRS:
		strs_add(at, value);
		return 0;
	default:
		errno = 0;
		*(int64_t *)at = strtoll(value, &end, 10);
		if (errno || *end || !*value)
			return err_set(e, -EINVAL, "--%s takes a number, not \"%.64s\"", flag->name,
				       value);
		return 0;
	}
}

static bool options_is_given(const struct daemon_options *o, const struct field *f)
{
	const void *at = (const char *)o + f->offset;

	switch (f->type) {
	case FIELD_TYPE_BOOL:
		return *(const bool *)at;
	case FIELD_TYPE_OPT_BOOL:
		return *(bool *const *)at != NULL;
	case FIELD_TYPE_STR:
		return *(char *const *)at != NULL;
	case FIELD_TYPE_STRS:
		return ((const struct strs *)at)->n > 0;
	default:
		return *(const int64_t *)at != 0;
	}
}

/* ---- Flags ---- */

static void long_options(struct option *ret, char *ret_short)
{
	*ret_short++ = ':'; /* errors are ours to tell */
	for (size_t i = 0; i < ARRAY_LEN(flags); i++) {
		ret[i] = (struct option){.name = flags[i].name,
					 .has_arg = flags[i].arg ? required_argument : no_argument,
					 .val = 256 + (int)i};
		if (!flags[i].letter)
			continue;
		*ret_short++ = flags[i].letter;
		if (flags[i].arg)
			*ret_short++ = ':';
	}
	ret[ARRAY_LEN(flags)] = (struct option){0};
	*ret_short = '\0';
}

static const struct flag *flag_of(int value)
{
	for (size_t i = 0; i < ARRAY_LEN(flags); i++)
		if (value == 256 + (int)i || (flags[i].letter && value == flags[i].letter))
			return &flags[i];
	return NULL;
}

static int read_flags(int argc, char *const *argv, struct daemon_options *o, char **ret_file,
		      enum daemon_request *ret_request, struct err *e)
{
	struct option options[ARRAY_LEN(flags) + 1];
	char letters[2 * ARRAY_LEN(flags) + 2];
	int value, rc;

	long_options(options, letters);
	optind = 1;
	while ((value = getopt_long(argc, argv, letters, options, NULL)) >= 0) {
		const struct flag *flag = flag_of(value);

		if (!flag)
			return err_set(e, -EINVAL, "%s: %.128s; see shoald --help",
				       value == ':' ? "this flag needs a value" : "unknown flag",
				       argv[optind - 1]);
		if (flag->key) {
			rc = set_field(o, flag, optarg, e);
			if (rc < 0)
				return rc;
		} else if (flag->letter) {
			*ret_request = flag->letter == 'v' ? DAEMON_VERSION : DAEMON_HELP;
		} else if (!flag->arg) {
			*ret_request = DAEMON_VALIDATE;
		} else {
			str_set(ret_file, optarg);
		}
	}
	if (optind < argc)
		return err_set(e, -EINVAL, "unexpected argument: %.128s; see shoald --help",
			       argv[optind]);
	return 0;
}

/* ---- The file ---- */

static int check_foreign(const char *path, const char *key, const json_t *value, struct err *e)
{
	int rc = daemon_docker_setting(key, value, e);

	if (rc == -ENOENT)
		return err_set(e, -EINVAL, "%s: there is no setting \"%.64s\"; see shoald --help",
			       path, key);
	return rc < 0 ? err_wrap(e, "%s", path) : 0;
}

/* dockerd has its proxies in an object of their own. */
static int proxies_lift(const char *path, json_t *root, json_t *proxies, struct err *e)
{
	const char *key;
	json_t *value;

	json_object_foreach (proxies, key, value) {
		if (strcmp(key, "http-proxy") != 0 && strcmp(key, "https-proxy") != 0 &&
		    strcmp(key, "no-proxy") != 0)
			return err_set(e, -EINVAL, "%s: proxies: there is no setting \"%.64s\"",
				       path, key);
		(void)json_object_set(root, key, value);
	}
	return 0;
}

static int options_read_keys(const char *path, json_t *root, struct daemon_options *ret,
			     struct err *e)
{
	json_t *proxies = json_object_get(root, "proxies");
	const char *key;
	json_t *value;
	int rc = 0;

	daemon_docker_as_flags(root);
	if (json_is_object(proxies)) {
		rc = proxies_lift(path, root, proxies, e);
		json_object_del(root, "proxies");
	}
	json_object_foreach (root, key, value)
		if (rc == 0 && !field_of(key))
			rc = check_foreign(path, key, value, e);
	if (rc == 0 && json_read_value(&daemon_options_table, root, ret, e) < 0)
		rc = err_wrap(e, "%s", path);
	return rc;
}

static int options_read_file(const char *path, bool asked, struct daemon_options *ret,
			     struct err *e)
{
	auto_buf text = BUF_INIT(LIMIT_FILE_SMALL);
	json_error_t where;
	json_t *root;
	int rc = file_read_at(AT_FDCWD, path, &text);

	if (rc == -ENOENT && !asked)
		return 0;
	if (rc < 0)
		return err_code(e, rc, "cannot read %s", path);
	rc = encoding_settle(path, &text, e);
	if (rc < 0 || !buf_text(&text)[strspn(buf_text(&text), " \t\r\n")])
		return rc;
	root = json_loadb(text.p, text.len, JSON_REJECT_DUPLICATES, &where);
	rc = json_is_object(root) ? options_read_keys(path, root, ret, e)
				  : err_set(e, -EINVAL, "%s is not a JSON object: line %d: %s",
					    path, where.line, where.text);
	json_decref(root);
	return rc;
}

/* Moves what the file says to where nothing stands. */
static int options_merge(struct daemon_options *o, struct daemon_options *file, struct err *e)
{
	for (size_t i = 0; i < daemon_options_table.n_fields; i++) {
		const struct field *f = &daemon_options_table.fields[i];
		size_t size = f->type == FIELD_TYPE_STRS   ? sizeof(struct strs)
			      : f->type == FIELD_TYPE_BOOL ? sizeof(bool)
			      : f->type == FIELD_TYPE_I64  ? sizeof(int64_t)
							   : sizeof(void *);
		char *from = (char *)file + f->offset, *to = (char *)o + f->offset;

		if (!options_is_given(file, f))
			continue;
		if (options_is_given(o, f))
			return err_set(e, -EINVAL,
				       "\"%s\" is specified both as a flag and in the "
				       "configuration file: remove one of them",
				       f->json);
		memcpy(to, from, size);
		memset(from, 0, size);
	}
	return 0;
}

static void set_default(char **at, const char *value)
{
	if (!*at)
		*at = xstrdup(value);
}

static int options_dns_check(const struct dns_config *dns, struct err *e)
{
	const struct resolv_user user = {.search = (const char *const *)dns->search.v,
					 .search_count = dns->search.n,
					 .options = (const char *const *)dns->options.v,
					 .option_count = dns->options.n};
	auto_buf text = BUF_INIT(LIMIT_RESOLV_CONF);
	struct net_ip ip;

	STRS_EACH (server, &dns->nameservers)
		if (net_ip_parse(server, &ip) < 0)
			return err_set(e, -EINVAL, "--dns takes an IP address, not \"%.64s\"",
				       server);
	if (resolv_build_embedded(&RESOLV_INIT, &user, &text) < 0)
		return err_set(e, -EINVAL,
			       "a value of --dns-search or --dns-opt is empty, too long, or has a "
			       "control character");
	return 0;
}

static int options_check(const struct daemon_options *o, struct err *e)
{
	const struct {
		const char *name, *path;
	} paths[] = {{"--data-root", o->data_root}, {"--exec-root", o->exec_root}};
	enum log_level level;

	for (size_t i = 0; i < ARRAY_LEN(paths); i++)
		if (paths[i].path[0] != '/')
			return err_set(e, -EINVAL, "%s must be an absolute path, not \"%.255s\"",
				       paths[i].name, paths[i].path);
	if (log_level_parse(o->log_level, &level) < 0)
		return err_set(e, -EINVAL, "--log-level: there is no level \"%.64s\"",
			       o->log_level);
	STRS_EACH (label, &o->labels)
		if (!strchr(label, '=') || label[0] == '=')
			return err_set(e, -EINVAL,
				       "bad attribute format: --label %.128s is not "
				       "KEY=VALUE",
				       label);
	if (share_setting_read("--image-sharing", o->image_sharing, e) < 0)
		return -EINVAL;
	if (o->task_devices.n > LIMIT_TASK_DEVICES)
		return err_set(e, -EINVAL, "--allow-task-device: more than %u devices",
			       LIMIT_TASK_DEVICES);
	STRS_EACH (path, &o->task_devices) {
		struct device_mapping d = {path, path, (char *)"rwm"};

		if (device_mapping_check(&d, e) < 0)
			return err_wrap(e, "--allow-task-device");
	}
	if (o->data_path_port < 0 || o->data_path_port > UINT16_MAX || o->shutdown_timeout < 0 ||
	    o->election_ms < 0 || o->heartbeat_ms < 0)
		return err_set(e, -EINVAL, "a port, time or timeout is out of range");
	if (o->cgroup_parent[0] != '/')
		return err_set(e, -EINVAL,
			       "--cgroup-parent must begin with a slash, not \"%.128s\"",
			       o->cgroup_parent);
	if (options_dns_check(&o->dns, e) < 0)
		return -EINVAL;
	if (network_config_check(&o->network, e) < 0)
		return -EINVAL;
	return registry_settings_check(&o->registry, e);
}

/* Whether systemd has passed one to this process, and not to another that has started it. */
static bool has_socket(void)
{
	const char *pid = getenv("LISTEN_PID");

	return getenv("LISTEN_FDS") && pid && strtol(pid, NULL, 10) == (long)getpid();
}

int daemon_options_read(int argc, char *const *argv, struct daemon_options *ret,
			enum daemon_request *ret_request, struct err *e)
{
	struct daemon_options file = {0};
	auto_free char *path = NULL;
	int rc;

	*ret = (struct daemon_options){0};
	*ret_request = DAEMON_RUN;
	rc = read_flags(argc, argv, ret, &path, ret_request, e);
	if (rc == 0 && (*ret_request == DAEMON_RUN || *ret_request == DAEMON_VALIDATE)) {
		rc = options_read_file(path ? path : DAEMON_CONFIG_FILE, path != NULL, &file, e);
		if (rc == 0)
			rc = options_merge(ret, &file, e);
		table_done(&daemon_options_table, &file);
	}
	if (rc == 0) {
		set_default(&ret->data_root, "/var/lib/shoal");
		set_default(&ret->exec_root, "/run/shoal");
		set_default(&ret->cgroup_parent, cgroup_home(CGROUP_ROOT));
		set_default(&ret->log_level, ret->debug ? "debug" : "info");
		if (!ret->pidfile)
			ret->pidfile = xasprintf("%s/shoald.pid", ret->exec_root);
		if (ret->hosts.n == 0)
			strs_add(&ret->hosts, has_socket() ? "fd://" : DAEMON_SOCKET);
		if (ret->shutdown_timeout == 0)
			ret->shutdown_timeout = SHUTDOWN_TIMEOUT_S;
		rc = options_check(ret, e);
	}
	if (rc < 0)
		table_done(&daemon_options_table, ret);
	return rc;
}

void daemon_options_help(struct buf *ret)
{
	buf_adds(ret, "Usage: shoald [OPTIONS]\n\nThe daemon of one Shoal node.\n\nOptions:\n");
	for (size_t i = 0; i < ARRAY_LEN(flags); i++) {
		auto_free char *name = xasprintf("--%s%s%s", flags[i].name, flags[i].arg ? " " : "",
						 str_or_empty(flags[i].arg));

		if (flags[i].letter)
			buf_addf(ret, "  -%c, %-28s %s\n", flags[i].letter, name, flags[i].help);
		else
			buf_addf(ret, "      %-28s %s\n", name, flags[i].help);
	}
}
