/*
 * Writing a JSON document as a Compose file. The daemon does not link a YAML emitter for this.
 */
#pragma once

#include <jansson.h>

#include "base/buf.h"

/* Appends the object in YAML's block style. Dollar signs in values are escaped as "$$". */
void yaml_out_write(json_t *document, struct buf *ret);
