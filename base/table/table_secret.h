/*
 * Finds secrets in the output of tlv_write(), without decoding it.
 */
#pragma once

#include "base/table/table.h"

/* Returns whether a FIELD_SECRET is present. Stops at data that tlv_read() would refuse. */
bool tlv_holds_secret(const struct table *t, const void *p, size_t n);
