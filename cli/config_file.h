/*
 * The docker CLI's configuration directory and its config.json, which `shoal` shares.
 */
#pragma once

#include <jansson.h>

#include "cli/cli.h"

struct config_file {
	char *path;
	json_t *root; /* an object */
};

/* Returns --config, $DOCKER_CONFIG or ~/.docker. The caller frees it. */
char *config_dir(const struct cli *c);
/* Reads config.json. A missing or empty file counts as an empty object. */
int config_file_read(const struct cli *c, struct config_file *ret, struct err *e);
void config_file_done(struct config_file *f);
/* Parses a JSON file of the docker CLI. `*ret` is NULL if the file is missing or empty. */
int config_json_read(const char *path, json_t **ret, struct err *e);
/* Returns a member of an object. As in Go, the key's case does not matter. */
json_t *config_member(const json_t *object, const char *key);
