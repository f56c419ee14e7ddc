/*
 * The daemon's getaddrinfo().
 *
 * libcurl resolves names itself, and has no option for another resolver. This definition takes the
 * place of glibc's in the whole process, so that every caller finds the names of base/nss.h.
 */
#include <dlfcn.h>

#include "base/nss.h"

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): glibc's names are reserved
int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
		struct addrinfo **ret)
{
	__typeof__(getaddrinfo) *next;

	*(void **)&next = dlsym(RTLD_NEXT, "getaddrinfo");
	return nss_getaddrinfo_finish(next(name, service, hints, ret), name, service, hints, ret);
}
