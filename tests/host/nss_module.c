/*
 * A module of the host, for test_host_modules.py. It records each program that loads it.
 *
 * As the NSS source `sss`, it knows the host server.local and the large group `operators`, and
 * never answers for the group `hangs`.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <netdb.h>
#include <nss.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define MEMBERS 20000

enum nss_status _nss_sss_gethostbyname2_r(const char *name, int family, struct hostent *ret,
					  char *space, size_t n, int *error, int *host_error);
enum nss_status _nss_sss_getgrnam_r(const char *name, struct group *ret, char *space, size_t n,
				    int *error);

__attribute__((constructor)) static void load_record(void)
{
	int fd = open("/run/loaded", O_WRONLY | O_APPEND | O_CLOEXEC);

	if (fd >= 0) {
		dprintf(fd, "%s\n", program_invocation_short_name);
		close(fd);
	}
}

enum nss_status _nss_sss_gethostbyname2_r(const char *name, int family, struct hostent *ret,
					  char *space, size_t n, int *error, int *host_error)
{
	static struct in_addr address;
	static char *addresses[] = {(char *)&address, NULL};

	if (family != AF_INET || strcmp(name, "server.local") != 0) {
		*host_error = HOST_NOT_FOUND;
		return NSS_STATUS_NOTFOUND;
	}
	inet_pton(AF_INET, "192.0.2.1", &address);
	*ret = (struct hostent){(char *)name, addresses + 1, AF_INET, sizeof address, addresses};
	return NSS_STATUS_SUCCESS;
}

enum nss_status _nss_sss_getgrnam_r(const char *name, struct group *ret, char *space, size_t n,
				    int *error)
{
	static char *members[MEMBERS + 1];

	if (strcmp(name, "hangs") == 0)
		pause();
	if (strcmp(name, "operators") != 0)
		return NSS_STATUS_NOTFOUND;
	for (int i = 0; i < MEMBERS; i++)
		members[i] = (char *)"someone";
	*ret = (struct group){(char *)name, (char *)"*", 1234567, members};
	return NSS_STATUS_SUCCESS;
}
