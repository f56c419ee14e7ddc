/*
 * Name lookups in the programs of a release.
 *
 * glibc loads the modules that /etc/nsswitch.conf names, but the host's modules are built for the
 * host's glibc and not for the one that a release carries. A program of a release therefore uses
 * only the services that are built into glibc. Other builds follow nsswitch.conf.
 */
#include <nss.h>
#include <sys/auxv.h>

__attribute__((constructor)) static void name_service_restrict(void)
{
	if (getauxval(AT_BASE)) /* the kernel has started the host's loader */
		return;
	(void)__nss_configure_lookup("hosts", "files dns");
	(void)__nss_configure_lookup("services", "files");
	(void)__nss_configure_lookup("passwd", "files");
	(void)__nss_configure_lookup("group", "files");
}
