/*
 * An LD_PRELOAD library that shifts the wall clock of one daemon.
 *
 * The offset in seconds is read on every call from the file that CLOCK_OFFSET names. The monotonic
 * clock is shifted too if CLOCK_UPTIME is set, so that the time has really passed for the daemon.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static long offset_s(void)
{
	const char *path = getenv("CLOCK_OFFSET");
	char text[32] = "";
	int fd = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;

	if (fd < 0)
		return 0;
	if (read(fd, text, sizeof(text) - 1) < 0)
		text[0] = '\0';
	close(fd);
	return strtol(text, NULL, 10);
}

static long uptime_offset_s(void)
{
	return getenv("CLOCK_UPTIME") ? offset_s() : 0;
}

int clock_gettime(clockid_t clock, struct timespec *ret)
{
	int rc = (int)syscall(SYS_clock_gettime, clock, ret);

	if (rc == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE))
		ret->tv_sec += offset_s();
	if (rc == 0 && (clock == CLOCK_MONOTONIC || clock == CLOCK_MONOTONIC_COARSE))
		ret->tv_sec += uptime_offset_s();
	return rc;
}

int gettimeofday(struct timeval *restrict ret, void *restrict zone)
{
	struct timespec now;

	(void)zone;
	(void)clock_gettime(CLOCK_REALTIME, &now);
	*ret = (struct timeval){.tv_sec = now.tv_sec, .tv_usec = now.tv_nsec / 1000};
	return 0;
}

time_t time(time_t *ret)
{
	struct timespec now;

	(void)clock_gettime(CLOCK_REALTIME, &now);
	if (ret)
		*ret = now.tv_sec;
	return now.tv_sec;
}

/* The kernel compares these deadlines with its own clocks. */
int pthread_cond_timedwait(pthread_cond_t *cond, pthread_mutex_t *lock,
			   const struct timespec *until)
{
	__typeof__(pthread_cond_timedwait) *real = dlsym(RTLD_NEXT, __func__);
	struct timespec unshifted = {until->tv_sec - uptime_offset_s(), until->tv_nsec};

	return real(cond, lock, &unshifted);
}

int pthread_cond_clockwait(pthread_cond_t *cond, pthread_mutex_t *lock, clockid_t clock,
			   const struct timespec *until)
{
	__typeof__(pthread_cond_clockwait) *real = dlsym(RTLD_NEXT, __func__);
	struct timespec unshifted = {until->tv_sec - uptime_offset_s(), until->tv_nsec};

	return real(cond, lock, clock, &unshifted);
}
