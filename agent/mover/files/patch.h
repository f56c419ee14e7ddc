/*
 * Patching: bringing the large files of a version (copy.h) up to date before rsync runs.
 *
 * rsync reads a changed file three times, with slow checksums. Here the receiver sends a digest of
 * each block that it has, and the sender reads its file once and returns the blocks that differ. A
 * patched file gets the sender's size and mtime, so rsync only updates its other attributes.
 *
 * Both sides talk over a socket, and read nothing beyond the exchange. These functions block.
 */
#pragma once

#include "agent/mover/files/changes.h"
#include "base/crypt/gmac.h"

struct patch_config {
	const char *dir; /* DATA-ROOT/volumes, or a version */
	int socket;
	int64_t stall_ms; /* how long it waits for the other side */
	bool background;  /* use one thread, and lower the calling thread's priority for good */
};

/* The digests that a receiver has computed in advance, so that it need not read its files. */
struct patch_digests {
	char *dir;                 /* has a file for each inode */
	uint8_t key[GMAC_KEY_LEN]; /* random */
	struct scan_state scan;    /* the files whose digests are stored */
	bool current;              /* the owner clears this before the version's contents change */
};

/* Adds the file to the sender's list if it is large and has no holes, and the list has space. */
void patch_list_add(struct buf *list, const struct scanned_file *f);
/* Sends the list and the differing blocks. The files must not change meanwhile. */
int patch_send(const struct patch_config *c, const struct buf *list, struct err *e);

/*
 * Patches each listed file that is large in the version too, and has another size or mtime there.
 * Sets `ret_bytes` to their former size. After a failure, none has the sender's mtime unless it is
 * complete.
 */
int patch_receive(const struct patch_config *c, const struct patch_digests *d, uint64_t *ret_bytes,
		  struct err *e);
/* Stores the digests of the version's changed large files, and sets `current` if that succeeds. */
void patch_digests_update(struct patch_digests *d, const char *version,
			  const struct strmap *volumes, struct cancel *cancel);
