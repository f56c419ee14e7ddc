/*
 * Normalization of text files that users edit.
 *
 * Editors may add a byte-order mark or save UTF-16. Both are handled. Any other text that is not
 * UTF-8 is rejected with its line number, so that it is not silently misread.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"

/*
 * Converts `text`, the contents of the file `name`, in place to UTF-8 without a byte-order mark.
 * Returns -EINVAL if it is not valid or contains a NUL byte.
 */
int encoding_to_utf8(const char *name, struct buf *text, struct err *e);
