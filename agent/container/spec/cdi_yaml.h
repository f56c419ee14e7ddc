/*
 * Reading CDI specifications that are written in YAML.
 */
#pragma once

#include <jansson.h>

#include "base/err.h"

/* Converts a YAML document to the equivalent JSON value, which the caller releases. */
int cdi_yaml_read(const char *text, size_t n, json_t **ret, struct err *e);
