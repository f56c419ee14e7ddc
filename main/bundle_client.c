/*
 * The client's counterpart of bundle.c.
 *
 * Most commands look up no host name, and reading nsswitch.conf would add 5% to their startup. The
 * linker therefore sends the client's calls of getaddrinfo(), its only use of NSS, to this file.
 */
#include <netdb.h>
#include <pthread.h>
#include <sys/auxv.h>

#include "base/crypt/host_config.h"
#include "base/nss/nss.h"

__typeof__(getaddrinfo) __real_getaddrinfo, __wrap_getaddrinfo;

int __wrap_getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
		       struct addrinfo **ret)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	if (!getauxval(AT_BASE))
		(void)pthread_once(&once, nss_restrict);
	return __real_getaddrinfo(name, service, hints, ret);
}

__attribute__((constructor)) static void bundle_isolate(void)
{
	if (!getauxval(AT_BASE))
		crypto_ignore_host_config();
}
