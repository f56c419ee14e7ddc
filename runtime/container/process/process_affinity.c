/*
 * CPU affinity of exec processes.
 *
 * This file applies execCPUAffinity. See process.h.
 */
#include <errno.h>

#include "runtime/container/process/process.h"
#include "runtime/container/spec/spec_affinity.h"

int process_set_affinity(const char *text, struct err *e)
{
	cpu_set_t set;

	if (!text || spec_affinity_read(text, &set) < 0)
		return 0; /* already validated by the parser */
	if (sched_setaffinity(0, sizeof(set), &set) < 0)
		return err_sys(e, "cannot set process.execCPUAffinity to %s", text);
	return 0;
}
