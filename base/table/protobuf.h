/*
 * Table rows for messages that another program's .proto file defines.
 *
 * FIELD_I32, FIELD_I64 and FIELD_TIME are encoded as Protocol Buffers' sint types, so they do not
 * match "int32" and "int64". Other types map as follows: "repeated bytes" is a FIELD_STRS if it
 * holds text, and "map<string, bytes>" is a FIELD_LIST of {1: key, 2: value}.
 */
#pragma once

#include "base/table/table.h"

/* An "int32" or "int64". Both are sign-extended to 64 bits, so the member is an int64_t. */
#define FIELD_INT(T, num, m) FIELD_PLAIN(T, num, m, FIELD_TYPE_U64, int64_t, NULL, 0)
