/*
 * An LD_PRELOAD library that plants the fault that PLANTED_FAULT names, for test_detection.py.
 *
 * The fault happens once, when the program first calls read(). By then shoal-compose has dropped
 * its privileges and loaded its seccomp filter.
 */
#include <dlfcn.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define BLOCK_BYTES 4321

static char *volatile block;
static volatile int number = INT_MAX;
static atomic_bool written;

static void *planted_leak(void *unused)
{
	block = malloc(BLOCK_BYTES);
	block = NULL;
	return NULL;
}

static void *planted_race(void *unused)
{
	number = 0;
	atomic_store_explicit(&written, 1, memory_order_relaxed);
	return NULL;
}

static void fault_plant(const char *fault)
{
	pthread_t thread;

	if (strcmp(fault, "overflow") == 0) {
		block = malloc(BLOCK_BYTES);
		block[BLOCK_BYTES] = 0;
	} else if (strcmp(fault, "undefined") == 0) {
		number++;
	} else if (strcmp(fault, "leak") == 0) {
		/* A thread that has exited leaves no copy of the pointer on a stack. */
		(void)pthread_create(&thread, NULL, planted_leak, NULL);
		(void)pthread_join(thread, NULL);
	} else if (strcmp(fault, "race") == 0) {
		(void)pthread_create(&thread, NULL, planted_race, NULL);
		while (!atomic_load_explicit(&written, memory_order_relaxed))
			(void)sched_yield();
		number = 1;
		(void)pthread_join(thread, NULL);
	}
}

/* The programs that the daemon starts have no sanitizer, so they could not load this library. */
__attribute__((constructor)) static void preload_unset(void)
{
	unsetenv("LD_PRELOAD");
}

ssize_t read(int fd, void *buffer, size_t size)
{
	static atomic_flag planted = ATOMIC_FLAG_INIT;
	const char *fault = getenv("PLANTED_FAULT");
	ssize_t (*real)(int, void *, size_t);

	if (fault && !atomic_flag_test_and_set(&planted))
		fault_plant(fault);
	*(void **)&real = dlsym(RTLD_NEXT, "read");
	return real(fd, buffer, size);
}
