/*
 * The library that a release preloads into its copy of nft.
 *
 * nft looks up the names of protocols and services, for which glibc would load the modules that the
 * host's nsswitch.conf names. They are built for another glibc; see bundle.c.
 */
#include <nss.h>
#include <stddef.h>

__attribute__((constructor)) static void lookups_restrict(void)
{
	static const char *const databases[] = {"group", "hosts", "passwd", "protocols",
						"services"};

	for (size_t i = 0; i < sizeof databases / sizeof *databases; i++)
		(void)__nss_configure_lookup(databases[i], "files");
}
