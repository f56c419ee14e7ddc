/*
 * The catalogue of Shoal's own labels.
 *
 * Features for which the Engine API has no field are configured with labels that begin with
 * "shoal.", so that Docker's clients and Compose files can use them. This table documents them for
 * the reference; each feature parses and validates its own labels. A test fails if the sources use
 * a label that is missing here, or the other way around.
 */
#pragma once

enum label_scope {
	LABEL_SCOPE_SERVICE,
	LABEL_SCOPE_CONTAINER,
	LABEL_SCOPE_NETWORK, /* a driver option, strictly speaking */
	LABEL_SCOPE_SECRET,  /* or a config */
	LABEL_SCOPE_NODE,
};

/* The texts may quote literals in backticks. */
struct label_info {
	const char *name;
	enum label_scope scope;
	const char *values;
	const char *by_default; /* NULL if the feature is off without the label */
	const char *meaning;
};

/* Ends with a row whose name is NULL. */
extern const struct label_info label_catalogue[];
