/*
 * Loading OCI bundles.
 *
 * A bundle is a directory with a config.json. Paths in it that are relative to the bundle are made
 * absolute.
 */
#pragma once

#include "base/buf.h"
#include "runtime/oci/oci.h"

/*
 * Appends rules that allow the default devices (runtime-spec, "Default Devices"), as runc does, so
 * that no other rule can deny them. Does nothing if the spec has no device rules.
 */
void bundle_add_device_rules(struct spec *s);

/*
 * Loads the bundle at `path`, or in the working directory if it is NULL. `*ret_path` is its
 * absolute path, which the caller frees. If the config has no device rules, only the default
 * devices are allowed.
 */
int bundle_load(const char *path, char **ret_path, struct spec *ret, struct err *e);
