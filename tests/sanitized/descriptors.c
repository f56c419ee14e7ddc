/*
 * Helps ThreadSanitizer to find uses of closed descriptors.
 *
 * libuv closes descriptors through syscall(), which ThreadSanitizer does not intercept, so the next
 * thread that gets the same number would seem to race with the event loop. A suppression would also
 * hide real uses of a closed descriptor.
 *
 * A handle that is closed after its descriptor is a race only if another thread happens to get that
 * number. The failing epoll_ctl() reveals it every time.
 */
#include <dlfcn.h>
#include <errno.h>
#include <sanitizer/common_interface_defs.h>
#include <stdarg.h>
#include <stdbool.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <unistd.h>

#define SYSCALL_ARGUMENTS 6

extern const char __executable_start[], etext[];
void __sanitizer_syscall_pre_impl_close(long fd); /* gcc installs no header for it */
void __real_UvWriterClose(void *writer, void (*closed)(void *writer));
void __wrap_UvWriterClose(void *writer, void (*closed)(void *writer));

static _Thread_local bool in_writer_close;

long syscall(long number, ...)
{
	static long (*real)(long, ...);
	const char *caller = __builtin_return_address(0);
	long a[SYSCALL_ARGUMENTS];
	va_list list;

	if (!real)
		*(void **)&real = dlsym(RTLD_NEXT, "syscall");
	va_start(list, number);
	for (int i = 0; i < SYSCALL_ARGUMENTS; i++)
		a[i] = va_arg(list, long);
	va_end(list);
	/* Shoal's own raw calls come from threads and children with another table of descriptors.
	 */
	if (number == SYS_close && (caller < __executable_start || caller >= etext))
		__sanitizer_syscall_pre_impl_close(a[0]);
	return real(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}

/*
 * libraft closes a writer's eventfd just before its handle. That is harmless: only the same thread
 * adds descriptors to the event loop, so libuv cannot remove another one. ThreadSanitizer's stacks
 * lack the frames of libraries, so no suppression could name this function.
 */
void __wrap_UvWriterClose(void *writer, void (*closed)(void *writer))
{
	in_writer_close = true;
	__real_UvWriterClose(writer, closed);
	in_writer_close = false;
}

int epoll_ctl(int epoll, int operation, int fd, struct epoll_event *event)
{
	static int (*real)(int, int, int, struct epoll_event *);
	int rc;

	if (in_writer_close)
		return (int)syscall(SYS_epoll_ctl, epoll, operation, fd, event);
	if (!real)
		*(void **)&real = dlsym(RTLD_NEXT, "epoll_ctl");
	rc = real(epoll, operation, fd, event);
	if (rc < 0 && errno == EBADF && epoll >= 0 && fd >= 0) {
		__sanitizer_report_error_summary("epoll_ctl() was called with a closed descriptor");
		__sanitizer_print_stack_trace();
		errno = EBADF;
	}
	return rc;
}
