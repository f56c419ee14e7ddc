/*
 * Generates a container's resolv.conf, hosts and hostname, and reads the host's resolv.conf.
 *
 * The agent writes the files. The behaviour follows resolv.conf(5) and Docker.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/buf.h"
#include "base/addr.h"

#define RESOLV_SERVERS 8  /* most name servers kept (libc uses three) */
#define RESOLV_SEARCH 32  /* most search domains kept */
#define RESOLV_OPTIONS 32 /* most options kept */

struct resolv_conf {
	struct net_ip servers[RESOLV_SERVERS];
	size_t server_count;
	char *search[RESOLV_SEARCH];
	size_t search_count;
	char *options[RESOLV_OPTIONS];
	size_t option_count;
};

#define auto_resolv CLEANUP(resolv_done) struct resolv_conf
#define RESOLV_INIT ((struct resolv_conf){0})

/* Parses resolv.conf text, skipping what it does not understand. Free with resolv_done(). */
void resolv_parse(const char *text, struct resolv_conf *ret);
void resolv_done(struct resolv_conf *r);

/*
 * Reads /etc/resolv.conf. A missing file counts as empty. If it lists only systemd-resolved's stub
 * (127.0.0.53) and `reaches_stub` is false, this returns the servers behind the stub instead, which
 * lack its split DNS.
 */
int resolv_read_host(bool reaches_stub, struct resolv_conf *ret, struct err *e);

/* The values of --dns, --dns-search and --dns-option. An empty list means the host's values. */
struct resolv_user {
	const struct net_ip *servers;
	size_t server_count;
	const char *const *search; /* a single "." means no search domains */
	size_t search_count;
	const char *const *options;
	size_t option_count;
};

/*
 * Appends the resolv.conf of a container that uses the embedded server: nameserver 127.0.0.11, the
 * search domains, and the options, with ndots:0 unless they set ndots. One string may hold several
 * blank-separated words. Returns -EMSGSIZE if `ret` is full, and -EINVAL for a domain or option
 * that is empty or contains a control character.
 */
int resolv_build_embedded(const struct resolv_conf *host, const struct resolv_user *user,
			  struct buf *ret);
/*
 * Appends the resolv.conf of a container on the default bridge, which lists the upstream servers
 * directly. The host's loopback servers are unreachable from there and are omitted. If none remain,
 * falls back to Google's public servers, as Docker does.
 */
int resolv_build_plain(const struct resolv_conf *host, const struct resolv_user *user, bool ipv6,
		       struct buf *ret);
/*
 * Stores the embedded server's upstreams in `ret` and returns their number. They are the user's, or
 * else the host's, including loopback ones, since those are queried from the host's namespace.
 */
size_t resolv_upstreams(const struct resolv_conf *host, const struct resolv_user *user,
			struct net_ip *ret, size_t max);
/*
 * Returns whether the user specified this upstream. If so, it is queried from inside the container.
 */
bool resolv_user_names(const struct resolv_user *user, const struct net_ip *upstream);
/* Returns whether the user's options set ndots above 0. */
bool resolv_user_sets_ndots(const struct resolv_user *user);

struct hosts_entry {
	struct net_ip ip;
	const char *names; /* one or more, separated by blanks */
};

/*
 * Appends /etc/hosts: localhost, the well-known IPv6 names if `ipv6` is set, then the entries.
 * Returns -EINVAL for an invalid entry, or -EMSGSIZE.
 */
int hosts_build(const struct hosts_entry *entries, size_t count, bool ipv6, struct buf *ret);
/* Appends /etc/hostname: the name and a newline. */
int hostname_build(const char *hostname, struct buf *ret);
