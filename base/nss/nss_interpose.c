/*
 * A replacement for glibc's getaddrinfo(). See nss_getaddrinfo_interposed() in nss.h.
 *
 * It has a file of its own because static programs cannot use it.
 */
#include <dlfcn.h>

#include "base/nss/nss.h"

int nss_getaddrinfo_interposed(const char *name, const char *service, const struct addrinfo *hints,
			       struct addrinfo **ret)
{
	__typeof__(getaddrinfo) *next;

	*(void **)&next = dlsym(RTLD_NEXT, "getaddrinfo");
	return nss_getaddrinfo_finish(next(name, service, hints, ret), name, service, hints, ret);
}
