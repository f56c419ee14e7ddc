/*
 * Unpacking one layer into a directory that overlayfs can use, and writing its tar again. Knows no
 * store: the caller names the directories and makes the result visible. Used inside runtime/image
 * only.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "base/table/table.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/layer/source.h"

/* Ends the message about a damaged layer. Loading alone would skip the layer, since it exists. */
#define LAYER_DAMAGE_ADVICE                                                                   \
	"remove the images and containers that use this layer, then load or pull the images " \
	"again; copy out first what those containers have written outside volumes"

struct layer_job {
	const struct ingest_blob *blob;
	const char *diff_id; /* of the tar in it, which is checked here */
	int layer_dir; /* an empty directory of ours: gets diff/, and blob (compressed) or recipe */
	const struct strs *lowers; /* directories of the layers below, top-most first */
	uint64_t max_members;      /* 0: LIMIT_LAYER_ENTRIES */
};

/*
 * Unpacks the layer. `ret_size` is the bytes of its files. -EBADMSG for a damaged tar or another
 * digest than `diff_id`, -EINVAL for members that are refused, -EMSGSIZE past a bound, -ENOSPC.
 * The caller removes `layer_dir` then.
 */
int layer_unpack(const struct layer_job *job, int64_t *ret_size, struct err *e);

/*
 * The tar of the layer in `layer_dir`, piece by piece, exactly as `diff_id` says. The directory may
 * be closed meanwhile; the layer must stay.
 */
struct layer_reader;
int layer_reader_open(int layer_dir, const char *diff_id, struct layer_reader **ret, struct err *e);
/*
 * The next bytes, valid until the next call: their number, 0 at the end, -EUCLEAN when the files
 * have been changed on the disk, which may show at the end only.
 */
ssize_t layer_reader_next(struct layer_reader *r, const void **ret, struct err *e);
void layer_reader_close(struct layer_reader *r); /* NULL is allowed */

/* A layer in the form that the store keeps: a compressed blob as it came, or else the tar. */
struct layer_stored {
	char digest[DIGEST_TEXT_LEN + 1];
	uint64_t size;
	const char *compression; /* "gzip", "zstd", "": none */
};
int layer_stored(int layer_dir, const char *diff_id, struct layer_stored *ret, struct err *e);
/* Spares layer_stored() reading a compressed blob. A note that is lost is made again. */
void layer_digest_note(int layer_dir, const char *digest);
/* As layer_reader_open(), in that form. */
int layer_reader_open_stored(int layer_dir, const struct layer_stored *stored,
			     struct layer_reader **ret, struct err *e);
/* Writes all of it to `fd`. */
int layer_write(int layer_dir, const char *diff_id, int fd, struct err *e);
