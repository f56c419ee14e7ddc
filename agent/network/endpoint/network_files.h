/*
 * A container's /etc/hosts, /etc/resolv.conf and /etc/hostname.
 *
 * The inputs are copied on the event loop. The thread pool then reads the host's files and writes
 * the container's.
 */
#pragma once

#include "agent/network/state/state.h"

struct network_files;
/* Checks that the files can be generated from the container's settings. Returns 0 or -EINVAL. */
int network_files_check(const struct container *c, struct err *e);
/* Copies the inputs. `sandbox` may be NULL. */
struct network_files *network_files_new(struct networks *nets, const struct container *c,
					const struct net_sandbox *sandbox);
/* Writes all three files. Blocks. */
int network_files_write(const struct network_files *f, struct err *e);
/*
 * Updates a running container's files: its own and its links' lines in hosts, and also resolv.conf
 * if `resolv` is set. Blocks.
 */
int network_files_update(const struct network_files *f, bool resolv, struct err *e);
void network_files_free(struct network_files *f);
/* How the embedded DNS server forwards a container's queries. */
struct network_dns {
	struct dns_upstream upstreams[LIMIT_DNS_UPSTREAMS];
	size_t n;
	bool keep_single;
};
/* Combines the container's DNS servers and options with the host's resolv.conf. Blocks. */
int network_dns_read(const struct strs *servers, const struct strs *options,
		     struct network_dns *ret, struct err *e);
/*
 * Parses "name:address" or "name=address". The name is the first *ret_name_len bytes of `text`. For
 * "host-gateway" it sets *ret_gateway instead of *ret_ip. Returns 0 or -EINVAL.
 */
int extra_host_parse(const char *text, struct net_ip *ret_ip, bool *ret_gateway,
		     size_t *ret_name_len, struct err *e);
