/*
 * Separating the programs of a release from the host's libraries.
 *
 * glibc and OpenSSL load the modules that the host's configuration names, but those are built for
 * the host's versions and not for the ones that a release carries. Other builds use the host's
 * libraries, and therefore its configuration.
 */
#include <sys/auxv.h>

#include "base/crypt/host_config.h"
#include "base/nss/nss.h"

__attribute__((constructor)) static void bundle_isolate(void)
{
	if (getauxval(AT_BASE)) /* the kernel has started the host's loader */
		return;
	nss_restrict();
	crypto_ignore_host_config();
}
