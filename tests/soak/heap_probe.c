/*
 * A library for LD_PRELOAD that reports how many bytes a daemon has allocated.
 *
 * Resident memory varies by megabytes with fragmentation and trimming, which hides small leaks.
 * This library writes malloc's own count to each client of the Unix socket $SOAK_HEAP_SOCKET.
 *
 * With $SOAK_PLANT_LEAK, the daemon also leaks memory and a descriptor whenever it is measured.
 */
#include <fcntl.h>
#include <malloc.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define LEAKED_BYTES (64 << 10)

static int listener;
static bool leaks;
static void *volatile leaked;

static void *probe_serve(void *arg)
{
	for (int client; (client = accept(listener, NULL, NULL)) >= 0; close(client)) {
		struct mallinfo2 heap = mallinfo2();

		(void)dprintf(client, "%zu", heap.uordblks + heap.hblkhd);
		if (leaks && open("/dev/null", O_RDONLY | O_CLOEXEC) >= 0)
			leaked = malloc(LEAKED_BYTES);
	}
	return arg;
}

__attribute__((constructor)) static void probe_start(void)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	const char *path = getenv("SOAK_HEAP_SOCKET");
	sigset_t all, before;
	pthread_t thread;

	if (!path)
		return;
	(void)unsetenv("LD_PRELOAD"); /* The daemon's children must not take over the socket. */
	leaks = getenv("SOAK_PLANT_LEAK") != NULL;
	(void)snprintf(address.sun_path, sizeof address.sun_path, "%s", path);
	(void)unlink(path);
	listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	(void)sigfillset(&all);
	(void)pthread_sigmask(SIG_SETMASK, &all, &before);
	if (listener < 0 || bind(listener, (struct sockaddr *)&address, sizeof address) < 0 ||
	    listen(listener, 1) < 0 || pthread_create(&thread, NULL, probe_serve, NULL) != 0)
		abort();
	(void)pthread_sigmask(SIG_SETMASK, &before, NULL);
}
