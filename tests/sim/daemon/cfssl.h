/*
 * Simulated cfssl servers, which sign certificates as external CAs.
 */
#pragma once

#include "sim/daemon/host.h"

#define CFSSL_URLS 2

/* A CA. It exists until the end of the history. */
struct cfssl {
	char *root, *key; /* PEM */
	char *urls[CFSSL_URLS];
};

/* Start a CA with a new root, or with an existing one. They return NULL if there are too many. */
const struct cfssl *cfssl_new(void);
const struct cfssl *cfssl_adopt(const char *root, const struct bytes *key);
/* Returns the CA that signs with the PEM `root`, or NULL. */
const struct cfssl *cfssl_find(const char *root);
/* Sets the lifetime of the node certificates that all CAs issue. */
void cfssl_life_set(int64_t ns);

/* Makes some URLs slow, unreliable or unreachable, for some seconds or until cfssl_repair(). */
void cfssl_fault(void);
void cfssl_repair(void);
