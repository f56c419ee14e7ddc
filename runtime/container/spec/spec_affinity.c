/*
 * CPU lists of execCPUAffinity.
 *
 * This file parses and validates them. See spec_affinity.h.
 */
#include "runtime/container/spec/spec_affinity.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/container/spec/spec_attrs.h"

int spec_affinity_read(const char *text, cpu_set_t *ret)
{
	const char *p = text;

	CPU_ZERO(ret);
	do {
		size_t n = strspn(p, "0123456789");
		unsigned long from = strtoul(p, NULL, 10), to = from;

		p += n;
		if (n && n < 5 && *p == '-') {
			n = strspn(++p, "0123456789");
			to = strtoul(p, NULL, 10);
			p += n;
		}
		if (!n || n > 4 || from > to || to >= CPU_SETSIZE || (*p && *p != ','))
			return -EINVAL;
		for (; from <= to; from++)
			CPU_SET(from, ret);
	} while (*p++);
	return 0;
}

int spec_affinity_check(const char *text, const char *name, struct err *e)
{
	cpu_set_t set;

	if (!text || spec_affinity_read(text, &set) == 0)
		return 0;
	return err_set(e, -EINVAL,
		       "config.json: process.execCPUAffinity.%s must be a list such as 0-2,7 of "
		       "CPUs below %d, not %.64s",
		       name, CPU_SETSIZE, text);
}
