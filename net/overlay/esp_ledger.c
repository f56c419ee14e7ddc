/*
 * Reads and writes the ledger of ESP states.
 */
#include "net/overlay/esp_ledger.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/limits/network/encryption.h"
#include "base/mem.h"

#define LEDGER_BYTES (LIMIT_ESP_LEDGER * sizeof(struct esp_made))

static char *ledger_path(const struct net_host *h)
{
	return xasprintf("%s/encrypted-states", h->netns_dir);
}

static int made_order(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct esp_made));
}

/* All peers have the same epochs, so check the first. Without peers, keep everything. */
static bool epoch_is_dropped(const struct net_transit_keys *keys, uint64_t epoch)
{
	if (!keys->count)
		return false;
	for (size_t i = 0; i < keys->peers[0].key_count; i++)
		if (keys->peers[0].keys[i].epoch == epoch)
			return false;
	return true;
}

int esp_ledger_read(const struct net_host *h, const struct net_transit_keys *keys,
		    struct esp_ledger *ret, struct err *e)
{
	auto_free char *path = ledger_path(h);
	auto_buf file = BUF_INIT(LEDGER_BYTES);
	int rc = file_read_at(AT_FDCWD, path, &file);
	struct esp_made state;

	*ret = (struct esp_ledger){.made = BUF_INIT(LEDGER_BYTES)};
	if (rc < 0 && rc != -ENOENT)
		return err_code(e, rc, "cannot read %s", path);
	for (size_t at = 0; at + sizeof state <= file.len; at += sizeof state) {
		memcpy(&state, file.p + at, sizeof state);
		if (!epoch_is_dropped(keys, state.epoch))
			(void)buf_add(&ret->made, &state, sizeof state);
	}
	ret->known = ret->made.len / sizeof state;
	return 0;
}

bool esp_ledger_admit(struct esp_ledger *l, struct esp_made state, bool in_kernel)
{
	if (l->known && bsearch(&state, l->made.p, l->known, sizeof state, made_order))
		return in_kernel;
	return buf_add(&l->made, &state, sizeof state) == 0;
}

int esp_ledger_write(const struct net_host *h, struct esp_ledger *l, struct err *e)
{
	size_t n = l->made.len / sizeof(struct esp_made);
	auto_free char *path = ledger_path(h);
	int rc;

	if (n == l->known)
		return 0;
	qsort(l->made.p, n, sizeof(struct esp_made), made_order);
	rc = file_write_unsynced(AT_FDCWD, path, l->made.p, l->made.len, 0600);
	return rc < 0 ? err_code(e, rc, "cannot write %s", path) : 0;
}

void esp_ledger_done(struct esp_ledger *l)
{
	buf_done(&l->made);
}

void esp_ledger_remove(const struct net_host *h)
{
	auto_free char *path = ledger_path(h);

	(void)unlink(path);
}
