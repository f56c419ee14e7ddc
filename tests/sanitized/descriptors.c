/*
 * Showing ThreadSanitizer the descriptors that libuv closes.
 *
 * libuv closes them through syscall(), which ThreadSanitizer does not intercept, so the next thread
 * that gets the same number would seem to race with the event loop. A suppression would also hide
 * real uses of a closed descriptor.
 */
#include <dlfcn.h>
#include <stdarg.h>
#include <sys/syscall.h>
#include <unistd.h>

#define SYSCALL_ARGUMENTS 6

extern const char __executable_start[], etext[];
void __sanitizer_syscall_pre_impl_close(long fd); /* gcc installs no header for it */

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
