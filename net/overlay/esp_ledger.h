/*
 * Records the ESP states that this host has created in its current life (see esp.c).
 *
 * Creating a state twice would reuse AES-GCM nonces. The ledger is a file next to the transit
 * namespace and contains no keys. Internal to net.
 */
#pragma once

#include "base/buf.h"
#include "net/overlay/transit.h"

struct esp_made {
	uint64_t epoch;
	uint32_t spi, lives;
};

struct esp_ledger {
	struct buf made; /* array of struct esp_made */
	size_t known;    /* entries read from the file, which come first and are sorted */
};

/* Reads the ledger, omitting epochs that the swarm has dropped, since those never return. */
int esp_ledger_read(const struct net_host *h, const struct net_transit_keys *keys,
		    struct esp_ledger *ret, struct err *e);
/*
 * Records a desired state. Returns false if a new life must begin: either the state was created
 * before and is no longer in the kernel, or the ledger already has LIMIT_ESP_LEDGER entries.
 */
bool esp_ledger_admit(struct esp_ledger *l, struct esp_made state, bool in_kernel);
int esp_ledger_write(const struct net_host *h, struct esp_ledger *l, struct err *e);
void esp_ledger_done(struct esp_ledger *l);
void esp_ledger_remove(const struct net_host *h);
