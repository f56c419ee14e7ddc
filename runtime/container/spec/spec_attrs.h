/*
 * Process scheduling attributes in config.json.
 *
 * They are validated when the document is parsed, and converted again when process_attrs.c applies
 * them.
 */
#pragma once

#include "base/err.h"
#include "runtime/container/spec/spec.h"

struct sched_attr;

/* Validates scheduler, ioPriority and execCPUAffinity. Returns 0 or -EINVAL. */
int spec_attrs_check(const struct spec_process *p, struct err *e);
/* Converts process.scheduler to the argument of sched_setattr(2). Returns 0 or -EINVAL. */
int spec_scheduler_read(const struct spec_scheduler *s, struct sched_attr *ret, struct err *e);
/* Converts process.ioPriority to the argument of ioprio_set(2). Returns 0 or -EINVAL. */
int spec_io_priority_read(const struct spec_io_priority *p, int *ret, struct err *e);
/* Returns 0 if `text` is NULL or a valid CPU list, else -EINVAL. `name` is the property's name. */
int spec_affinity_check(const char *text, const char *name, struct err *e);
