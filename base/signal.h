/*
 * Signal names.
 *
 * The numbers are the kernel's, including the two real-time signals that libc reserves. The module
 * needs only libc, so shoal-oci can use it.
 */
#pragma once

/*
 * Parses "SIGTERM", "term", "15", "RTMIN+3" or "RTMAX-1" into a number from 1 to 64. NULL and ""
 * yield 0. Returns 0 or -EINVAL.
 */
int signal_parse(const char *text, int *ret);
