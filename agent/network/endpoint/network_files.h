/*
 * The network files of a container.
 */
#pragma once

#include "agent/network/state/state.h"

struct network_files;
/* Whether they can be made from what the container asks for. -EINVAL, in the user's terms. */
int network_files_check(const struct container *c, struct err *e);
struct network_files *network_files_new(struct networks *nets, const struct container *c,
					const struct net_sandbox *sandbox);
int network_files_write(const struct network_files *f, struct err *e);
/* For a container that runs: its own and its links' lines in hosts, and resolv.conf if `resolv`. */
int network_files_update(const struct network_files *f, bool resolv, struct err *e);
void network_files_free(struct network_files *f);
/* What --dns and similar options say about the embedded server. */
struct network_dns {
	struct dns_upstream upstreams[LIMIT_DNS_UPSTREAMS];
	size_t n;
	bool keep_single;
};
/* Reads the host's file. Blocks. */
int network_dns_read(const struct strs *servers, const struct strs *options,
		     struct network_dns *ret, struct err *e);
/* "name:address"; `ret_name` is within `text`. -EINVAL with the sentence. */
int extra_host_parse(const char *text, struct net_ip *ret_ip, bool *ret_gateway,
		     size_t *ret_name_len, struct err *e);
