/*
 * The states of ESP that this host has made in its present life, so that it makes none twice. They
 * are named, without their keys, in a file beside the transit namespace. Internal to net.
 */
#pragma once

#include "base/buf.h"
#include "net/overlay/transit.h"

struct esp_made {
	uint64_t epoch;
	uint32_t spi, lives;
};

struct esp_ledger {
	struct buf made; /* of struct esp_made */
	size_t known;    /* how many were read: these come first, in order */
};

/* Leaves out epochs that the swarm has dropped, as they never come back. */
int esp_ledger_read(const struct net_host *h, const struct net_transit_keys *keys,
		    struct esp_ledger *ret, struct err *e);
/*
 * Notes a state that is wanted. False: this life has to end, because the state was made before and
 * is not in the kernel, or because there are LIMIT_ESP_LEDGER already.
 */
bool esp_ledger_admit(struct esp_ledger *l, struct esp_made state, bool in_kernel);
int esp_ledger_write(const struct net_host *h, struct esp_ledger *l, struct err *e);
void esp_ledger_done(struct esp_ledger *l);
void esp_ledger_remove(const struct net_host *h);
