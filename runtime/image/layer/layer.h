/*
 * Unpacking a layer for overlayfs, and reproducing its tar.
 *
 * These functions are independent of the store: the caller provides the directories and publishes
 * the result.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "base/cancel.h"
#include "base/table/table.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/layer/source.h"
#include "runtime/image/unpack/process.h"

/* The remedy for a damaged layer. Loading alone would skip the layer, because it exists. */
#define LAYER_DAMAGE_ADVICE                                                                   \
	"remove the images and containers that use this layer, then load or pull the images " \
	"again; copy out first what those containers have written outside volumes"

/*
 * The processes that unpack a layer. They may be used again only for higher layers of the same
 * image, whose chain IDs cover every tar that the extractor has parsed.
 */
struct layer_processes {
	struct unpack_process decoder, extractor;
};
void layer_processes_done(struct layer_processes *p);

struct layer_job {
	const struct ingest_blob *blob;
	const char *diff_id; /* the expected digest of the uncompressed tar */
	int layer_dir; /* an empty directory, which receives diff/ and either blob or recipe */
	uint64_t max_members;              /* 0 for LIMIT_LAYER_ENTRIES */
	struct cancel *cancel;             /* or NULL */
	struct layer_processes *processes; /* or NULL; initially zeroed */
};

struct layer_unpacked {
	int64_t size;   /* the total size of the layer's files */
	bool whiteouts; /* the layer needs layer_prune_whiteouts() */
};

/*
 * Unpacks the layer. This uses only the job's descriptors, and does not depend on the lower layers.
 * After an error the caller must remove `layer_dir`.
 *
 * Errors: -EBADMSG (corrupt tar, or digest mismatch), -EINVAL (a member was rejected), -EMSGSIZE (a
 * limit was exceeded), -ENOSPC, -ECANCELED, -EIO (shoal-unpack has failed).
 */
int layer_unpack(const struct layer_job *job, struct layer_unpacked *ret, struct err *e);
/*
 * Completes an unpacked layer by removing the whiteouts that hide nothing. `lowers` has the
 * directories of the lower layers, topmost first.
 */
int layer_prune_whiteouts(int layer_dir, const struct strs *lowers, struct err *e);

/* A reader that reproduces a layer's tar byte for byte. */
struct layer_reader;
/* Opens the layer's tar. `layer_dir` may then be closed, but the layer must not be deleted. */
int layer_reader_open(int layer_dir, const char *diff_id, struct layer_reader **ret, struct err *e);
/*
 * Reads the next bytes, which are valid until the next call. Returns their number, 0 at the end, or
 * -EUCLEAN if the files were modified on disk. That may be detected only at the end.
 */
ssize_t layer_reader_next(struct layer_reader *r, const void **ret, struct err *e);
void layer_reader_close(struct layer_reader *r); /* accepts NULL */

/* A layer's stored form: its original blob if that was gzip or zstd, and otherwise its tar. */
/* Describes the layer's stored form. May have to read the whole blob to compute its digest. */
struct layer_stored {
	char digest[DIGEST_TEXT_LEN + 1];
	uint64_t size;
	const char *compression; /* "gzip", "zstd", or "" for none */
};
int layer_stored(int layer_dir, const char *diff_id, struct layer_stored *ret, struct err *e);
/* Caches a compressed blob's digest for layer_stored(), which recomputes it if it is lost. */
void layer_digest_note(int layer_dir, const char *digest);
/* Like layer_reader_open(), but reads the stored form. */
int layer_reader_open_stored(int layer_dir, const struct layer_stored *stored,
			     struct layer_reader **ret, struct err *e);
/* Writes the layer's whole tar to `fd`. */
int layer_write(int layer_dir, const char *diff_id, int fd, struct err *e);
