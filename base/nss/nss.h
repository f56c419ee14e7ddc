/*
 * Looking up hosts and groups without loading the host's NSS modules.
 *
 * /etc/nsswitch.conf names the sources of each database. `files` and `dns` are built into glibc.
 * Every other source, such as mdns, myhostname or sss, is a module that fits only the host's glibc,
 * and not the one that a release carries. A restricted process uses the built-in sources itself. If
 * they do not know a name and the host has other sources, it runs the host's getent(1).
 *
 * The lookups block, and are safe in a process with several threads.
 */
#pragma once

#include <netdb.h>
#include <sys/types.h>

#include "base/err.h"

/* Limits this process to the built-in sources. Call it before any thread or lookup starts. */
void nss_restrict(void);

/* Like getaddrinfo(), but a restricted process also finds the names of the other sources. */
int nss_getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
		    struct addrinfo **ret);
/* The second step of nss_getaddrinfo(), for a getaddrinfo() that has returned `result`. */
int nss_getaddrinfo_finish(int result, const char *name, const char *service,
			   const struct addrinfo *hints, struct addrinfo **ret);
/*
 * The same as nss_getaddrinfo(), for a program in which the linker gives it the name getaddrinfo.
 * shoald does that, because libcurl resolves names itself and has no option for another resolver.
 */
int nss_getaddrinfo_interposed(const char *name, const char *service, const struct addrinfo *hints,
			       struct addrinfo **ret);

/* Finds a group by its name. Returns 0 or -ENOENT. */
int nss_group_find(const char *name, gid_t *ret, struct err *e);
