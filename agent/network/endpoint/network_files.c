/*
 * Generates a container's hosts, resolv.conf and hostname files. See network_files.h.
 */
#include "agent/network/endpoint/network_files.h"

#include <ctype.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "agent/engine/engine_defaults.h"
#include "agent/network/endpoint/network_links.h"
#include "agent/network/state/hostnet.h"
#include "base/file.h"
#include "base/fs/lookup.h"
#include "base/limits/network/dns.h"
#include "base/limits/network/network.h"
#include "net/dns/resolvconf.h"

struct network_files {
	char *hosts_path;
	char *resolv_path;
	char *hostname_path;
	char *hostname;
	bool of_host;  /* host networking: start from the host's files */
	bool embedded; /* use the embedded DNS server, 127.0.0.11 */
	bool ipv6;
	bool loopback6; /* the container's loopback device has ::1 */
	struct strs dns, search, options;
	LIST_OF(struct hosts_entry) entries;
	struct strs names; /* owns the strings of `entries` */
	struct strs extra;
	struct strs unlinked;     /* aliases whose lines must be removed */
	struct net_ip gateway[2]; /* the IPv4 and IPv6 addresses for "host-gateway" */
};

int extra_host_parse(const char *text, struct net_ip *ret_ip, bool *ret_gateway,
		     size_t *ret_name_len, struct err *e)
{
	size_t n = strcspn(text, ":=");
	char address[NET_IP_TEXT + 2];
	size_t len;

	if (n == 0 || !text[n])
		return err_set(e, -EINVAL,
			       "bad format for add-host: \"%.100s\" (HostConfig.ExtraHosts)", text);
	for (size_t i = 0; i < n; i++)
		if (isspace((unsigned char)text[i]) || iscntrl((unsigned char)text[i]))
			return err_set(
				e, -EINVAL,
				"bad format for add-host: \"%.100s\" (HostConfig.ExtraHosts)",
				text);
	*ret_name_len = n;
	*ret_gateway = strcmp(text + n + 1, "host-gateway") == 0;
	if (*ret_gateway)
		return 0;
	(void)snprintf(address, sizeof address, "%s", text + n + 1);
	len = strlen(address);
	if (address[0] == '[' && address[len - 1] == ']') {
		address[len - 1] = '\0';
		memmove(address, address + 1, len - 1);
	}
	if (net_ip_parse(address, ret_ip) < 0)
		return err_set(e, -EINVAL,
			       "invalid IP address in add-host: \"%.100s\" (HostConfig.ExtraHosts)",
			       text + n + 1);
	return 0;
}

static void strs_copy(struct strs *to, const struct strs *from)
{
	STRS_EACH (s, from)
		strs_add(to, s);
}

/* Maps the container's host name to its addresses, except those on the gateway bridge. */
static void own_entries(struct network_files *f, const struct container *c,
			const struct net_sandbox *sandbox)
{
	const char *domain = c->config.domainname;
	int short_name = (int)strcspn(f->hostname, ".");
	auto_free char *full = str_is_set(domain)
				       ? xasprintf("%s.%s %s", f->hostname, domain, f->hostname)
				       : xstrdup(f->hostname);

	/* Make "a.b.c" resolvable as "a" too. */
	*LIST_ADD(&f->names) = short_name && f->hostname[short_name]
				       ? xasprintf("%s %.*s", full, short_name, f->hostname)
				       : xstrdup(full);
	for (size_t i = 0; sandbox && i < sandbox->eps.n; i++) {
		const struct net_ep *ep = sandbox->eps.v[i];

		for (size_t at = 0; !ep->hidden && at < ARRAY_LEN(ep->ip); at++)
			if (ep->ip[at].ip.family)
				*LIST_ADD(&f->entries) =
					(struct hosts_entry){ep->ip[at].ip, f->names.v[0]};
		f->ipv6 |= ep->ip[1].ip.family != 0;
		f->embedded |= ep->net->dns;
	}
}

static void link_entry(void *arg, const char *alias, const struct container *to,
		       const struct net_ep *ep)
{
	struct network_files *f = arg;
	bool renamed = strcmp(alias, to->name) != 0;
	auto_free char *names = xasprintf("%s %s%s%s", alias, to->config.hostname,
					  renamed ? " " : "", renamed ? to->name : "");

	strs_add(&f->unlinked, alias); /* its old line may have a former name of the container */
	strs_add(&f->names, names);
	for (size_t at = 0; at < ARRAY_LEN(ep->ip); at++)
		if (ep->ip[at].ip.family)
			*LIST_ADD(&f->entries) =
				(struct hosts_entry){ep->ip[at].ip, f->names.v[f->names.n - 1]};
}

/*
 * Returns an address for "host-gateway": the gateway of the network "bridge", or of the
 * container's default route if that network is disabled.
 */
static struct net_ip host_gateway(const struct networks *nets, const struct net_sandbox *sandbox,
				  int at)
{
	const struct engine_network_live *net = hostnet_by_name(nets, "bridge");

	for (size_t i = 0; !net && sandbox && i < sandbox->eps.n; i++)
		if (sandbox->eps.v[i]->gateway)
			net = sandbox->eps.v[i]->net;
	return net ? net->gateway[at].ip : (struct net_ip){0};
}

static bool is_ipv6_off(const struct strmap *sysctls)
{
	static const char *const keys[] = {"net.ipv6.conf.all.disable_ipv6",
					   "net.ipv6.conf.lo.disable_ipv6"};

	for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
		const char *value = strmap_get(sysctls, keys[i]);

		if (value && strcmp(value, "1") == 0)
			return true;
	}
	return false;
}

struct network_files *network_files_new(struct networks *nets, const struct container *c,
					const struct net_sandbox *sandbox)
{
	struct network_files *f = xcalloc(1, sizeof *f);
	const struct dns_config dns = names_settings(nets, c);
	const char *mode = str_or_empty(c->host.network_mode);

	f->hosts_path = xstrdup(c->hosts_path);
	f->resolv_path = xstrdup(c->resolv_path);
	f->hostname_path = xstrdup(c->hostname_path);
	f->hostname =
		str_is_set(c->config.hostname) ? xstrdup(c->config.hostname) : xstrndup(c->id, 12);
	f->of_host = strcmp(mode, "host") == 0;
	strs_copy(&f->dns, &dns.nameservers);
	strs_copy(&f->search, &dns.search);
	strs_copy(&f->options, &dns.options);
	engine_extra_hosts(nets->engine, &c->host.extra_hosts, &f->extra);
	for (int at = 0; at < 2; at++)
		f->gateway[at] = host_gateway(nets, sandbox, at);
	f->loopback6 = !is_ipv6_off(&c->host.sysctls);
	own_entries(f, c, sandbox);
	links_each(nets, c, link_entry, f);
	if (sandbox)
		strs_copy(&f->unlinked, &sandbox->unlinked);
	return f;
}

static int files_name_check(const char *what, const char *name, struct err *e)
{
	auto_buf text = BUF_INIT(LIMIT_RESOLV_CONF);

	if (!name || !*name)
		return 0;
	if (strlen(name) > HOST_NAME_MAX)
		return err_set(e, -EINVAL, "the %s %.20s… is longer than %d characters", what, name,
			       HOST_NAME_MAX);
	if (hostname_build(name, &text) < 0)
		return err_set(e, -EINVAL,
			       "the %s \"%s\" contains whitespace or a control character", what,
			       name);
	return 0;
}

static int files_dns_check(const char *what, const struct resolv_user *user, struct err *e)
{
	static const struct resolv_conf host;
	auto_buf text = BUF_INIT(LIMIT_RESOLV_CONF);
	int rc = resolv_build_plain(&host, user, true, &text);

	if (rc == -EMSGSIZE)
		return err_set(e, -EINVAL, "the DNS %s exceed %u KiB in total", what,
			       LIMIT_RESOLV_CONF >> 10);
	return rc < 0 ? err_set(e, -EINVAL,
				"one of the DNS %s is empty or contains a control character", what)
		      : 0;
}

int network_files_check(const struct container *c, struct err *e)
{
	const struct resolv_user search = {.search = (const char *const *)c->host.dns_search.v,
					   .search_count = c->host.dns_search.n};
	const struct resolv_user options = {.options = (const char *const *)c->host.dns_options.v,
					    .option_count = c->host.dns_options.n};
	size_t extra = 0;
	int rc = files_name_check("host name", c->config.hostname, e);

	if (rc == 0)
		rc = files_name_check("domain name", c->config.domainname, e);
	if (rc == 0)
		rc = files_dns_check("search domains", &search, e);
	if (rc == 0)
		rc = files_dns_check("options", &options, e);
	STRS_EACH (line, &c->host.extra_hosts)
		extra += strlen(line) + NET_IP_TEXT;
	if (rc == 0 && extra > LIMIT_RESOLV_CONF / 2) /* leave room for its own names */
		rc = err_set(e, -EINVAL, "the extra hosts exceed %u KiB in total",
			     LIMIT_RESOLV_CONF >> 11);
	return rc;
}

void network_files_free(struct network_files *f)
{
	free(f->hosts_path);
	free(f->resolv_path);
	free(f->hostname_path);
	free(f->hostname);
	free(f->entries.v);
	strs_done(&f->dns);
	strs_done(&f->search);
	strs_done(&f->options);
	strs_done(&f->names);
	strs_done(&f->extra);
	strs_done(&f->unlinked);
	free(f);
}

/*
 * Writes in place, because the file may be bind-mounted. It is rewritten at every start, so it is
 * not synced.
 */
static int files_text_write(const char *path, const struct buf *text, struct err *e)
{
	auto_close int fd = -1;
	int rc;

	if (!path)
		return 0;
	fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0644);
	if (fd < 0)
		return err_sys(e, "cannot write %s", path);
	rc = file_write_fd(fd, buf_text(text), text->len);
	if (rc == 0 && ftruncate(fd, (off_t)text->len) < 0) /* last, so that it is never empty */
		rc = -errno;
	return rc < 0 ? err_code(e, rc, "cannot write %s", path) : 0;
}

static int files_built(const char *path, const char *name, int rc, const struct buf *text,
		       struct err *e)
{
	if (rc == -EMSGSIZE)
		return err_set(
			e, rc,
			"the container's %s would be larger than %zu KiB: remove some entries",
			name, text->max >> 10);
	if (rc < 0)
		return err_code(e, rc, "cannot generate the container's %s", name);
	return files_text_write(path, text, e);
}

static int extra_entries(const struct network_files *f, struct buf *text, struct err *e)
{
	char address[NET_IP_TEXT];
	struct net_ip ip;
	bool gateway;
	size_t n;

	STRS_EACH (extra, &f->extra) {
		int rc = extra_host_parse(extra, &ip, &gateway, &n, e);

		if (rc < 0)
			return rc;
		if (gateway)
			ip = f->gateway[f->gateway[0].family ? 0 : 1];
		if (!ip.family)
			return err_set(e, -EINVAL,
				       "unable to derive the IP value for host-gateway: "
				       "there is no bridge network");
		(void)buf_addf(text, "%s\t%.*s\n", net_ip_format(&ip, address), (int)n, extra);
		if (gateway && ip.family == AF_INET && f->gateway[1].family)
			(void)buf_addf(text, "%s\t%.*s\n", net_ip_format(&f->gateway[1], address),
				       (int)n, extra);
	}
	return buf_status(text);
}

static size_t hosts_limit(const struct network_files *f)
{
	return f->of_host ? LIMIT_HOSTS_FILE : LIMIT_RESOLV_CONF;
}

static int hosts_write(const struct network_files *f, struct err *e)
{
	auto_buf text = BUF_INIT(hosts_limit(f));
	int rc;

	if (f->of_host) {
		rc = file_read_at(AT_FDCWD, "/etc/hosts", &text);
		if (rc == -ENOENT)
			rc = 0;
		if (rc == 0 && text.len && text.p[text.len - 1] != '\n')
			rc = buf_addc(&text, '\n');
	} else {
		rc = f->loopback6 ? file_exists(AT_FDCWD, "/proc/net/if_inet6") : 0;
		if (rc >= 0)
			rc = hosts_build(f->entries.v, f->entries.n, rc > 0, &text);
	}
	if (rc == 0) {
		rc = extra_entries(f, &text, e);
		if (rc < 0 && e && e->code)
			return rc;
	}
	return files_built(f->hosts_path, "/etc/hosts", rc, &text, e);
}

static size_t ips_read(const struct strs *texts, struct net_ip *ret, size_t max)
{
	size_t n = 0;

	STRS_EACH (text, texts)
		if (n < max && net_ip_parse(text, &ret[n]) == 0)
			n++;
	return n;
}

static int resolv_write(const struct network_files *f, struct err *e)
{
	auto_buf text = BUF_INIT(LIMIT_RESOLV_CONF);
	auto_resolv host = RESOLV_INIT;
	struct net_ip servers[RESOLV_SERVERS];
	struct resolv_user user = {
		.servers = servers,
		.server_count = ips_read(&f->dns, servers, RESOLV_SERVERS),
		.search = (const char *const *)f->search.v,
		.search_count = f->search.n,
		.options = (const char *const *)f->options.v,
		.option_count = f->options.n,
	};
	int rc = resolv_read_host(f->embedded || f->of_host, &host, e);

	if (rc < 0)
		return rc;
	if (f->of_host && !user.server_count) { /* it can reach servers on the host's loopback */
		user.servers = host.servers;
		user.server_count = host.server_count;
	}
	if (f->of_host && !f->dns.n && !f->search.n && !f->options.n) {
		rc = file_read_at(AT_FDCWD, "/etc/resolv.conf", &text);
		rc = rc == -ENOENT ? 0 : rc;
	} else if (f->embedded) {
		rc = resolv_build_embedded(&host, &user, &text);
	} else {
		rc = resolv_build_plain(&host, &user, f->ipv6, &text);
	}
	return files_built(f->resolv_path, "/etc/resolv.conf", rc, &text, e);
}

int network_files_write(const struct network_files *f, struct err *e)
{
	auto_buf text = BUF_INIT(LIMIT_RESOLV_CONF);
	int rc = hosts_write(f, e);

	if (rc < 0)
		return rc;
	rc = resolv_write(f, e);
	if (rc < 0)
		return rc;
	return files_built(f->hostname_path, "/etc/hostname", hostname_build(f->hostname, &text),
			   &text, e);
}

/* Whether this hosts line is a generated one that `entries` replaces. --add-host lines are not. */
static bool hosts_line_is_ours(const struct network_files *f, const char *line, const char *extra)
{
	const char *tab = strchr(line, '\t');
	auto_free char *first = tab ? xstrndup(tab + 1, strcspn(tab + 1, " ")) : NULL;

	return tab && (strs_has(&f->names, tab + 1) || strs_has(&f->unlinked, first)) &&
	       !strstr(extra, line) && strncmp(line, "127.", 4) != 0;
}

/* Replaces the generated lines, and keeps those that the container added itself. */
static int hosts_update(const struct network_files *f, struct err *e)
{
	auto_buf old = BUF_INIT(hosts_limit(f));
	auto_buf extra = BUF_INIT(LIMIT_RESOLV_CONF);
	auto_buf text = BUF_INIT(hosts_limit(f));
	auto_free char *lines = NULL;
	char address[NET_IP_TEXT];
	int rc = file_read_at(AT_FDCWD, f->hosts_path, &old);

	if (rc == -EMSGSIZE)
		return files_built(f->hosts_path, "/etc/hosts", rc, &old, e);
	if (rc < 0)
		return err_code(e, rc, "cannot read the container's /etc/hosts");
	(void)extra_entries(f, &extra, NULL);
	lines = xstrdup(buf_text(&old));
	for (char *rest = lines; str_is_set(rest);) {
		const char *line = strsep(&rest, "\n");

		if (!hosts_line_is_ours(f, line, buf_text(&extra)))
			(void)buf_addf(&text, "%s\n", line);
	}
	LIST_EACH (entry, &f->entries)
		(void)buf_addf(&text, "%s\t%s\n", net_ip_format(&entry->ip, address), entry->names);
	if (buf_status(&text) == 0 && strcmp(buf_text(&old), buf_text(&text)) == 0)
		return 0;
	return files_built(f->hosts_path, "/etc/hosts", buf_status(&text), &text, e);
}

int network_files_update(const struct network_files *f, bool resolv, struct err *e)
{
	int rc = resolv ? resolv_write(f, e) : 0;

	return rc < 0 ? rc : hosts_update(f, e);
}

int network_dns_read(const struct strs *servers, const struct strs *options,
		     struct network_dns *ret, struct err *e)
{
	auto_resolv host = RESOLV_INIT;
	struct net_ip own[RESOLV_SERVERS], found[LIMIT_DNS_UPSTREAMS];
	struct resolv_user user = {
		.servers = own,
		.server_count = ips_read(servers, own, RESOLV_SERVERS),
		.options = (const char *const *)options->v,
		.option_count = options->n,
	};
	int rc = resolv_read_host(true, &host, e);

	if (rc < 0)
		return rc;
	ret->n = resolv_upstreams(&host, &user, found, LIMIT_DNS_UPSTREAMS);
	for (size_t i = 0; i < ret->n; i++)
		ret->upstreams[i] = (struct dns_upstream){
			.ip = found[i], .inside = resolv_user_names(&user, &found[i])};
	ret->keep_single = resolv_user_sets_ndots(&user);
	return 0;
}
