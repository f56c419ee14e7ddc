/*
 * Encoding systemd unit properties.
 *
 * Each function appends elements to a D-Bus array of type a(sv).
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "runtime/container/spec/spec.h"

void systemd_put_str(struct buf *b, const char *name, const char *value);
void systemd_put_bool(struct buf *b, const char *name, bool value);
void systemd_put_u64(struct buf *b, const char *name, uint64_t value);
/* Appends a property that is an array of one integer. */
void systemd_put_u32s(struct buf *b, const char *name, uint32_t value);
/*
 * Appends the limits that systemd knows, under their v2 names, which it also accepts on v1. systemd
 * does not touch other limits in a delegated cgroup.
 */
void systemd_put_resources(struct buf *b, const struct spec_resources *r);
