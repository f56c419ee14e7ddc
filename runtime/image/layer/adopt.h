/*
 * Turning a directory into a layer without copying its files.
 *
 * The directory is the upper directory of an overlay that is no longer mounted, or a merge of other
 * layers. Its canonical tar has the members in byte order of their names, each directory directly
 * before its content, with times in whole seconds and no user names. That tar is never stored: one
 * pass computes its digest and its recipe, and changes the directory into exactly what
 * layer_unpack() would create from it. Only the times stay as they are; times.h lists them.
 */
#pragma once

#include "base/cancel.h"
#include "base/table/table.h"
#include "runtime/image/format/digest.h"

/*
 * The options for an overlay whose upper directory will be adopted. They override the kernel's
 * defaults, under which that directory may refer to lower files instead of containing them.
 */
#define ADOPT_OVERLAY_OPTIONS "index=off,metacopy=off,redirect_dir=off"

struct adopt_job {
	int layer_dir;             /* contains diff/, and receives the recipe and the times */
	const struct strs *lowers; /* directories of the lower layers, topmost first */
	const int64_t *epoch_s;    /* the tar has no later time; or NULL */
	struct cancel *cancel;     /* or NULL */
};

struct adopted {
	char diff_id[DIGEST_TEXT_LEN + 1];
	int64_t size;       /* total bytes of the files */
	uint64_t n_members; /* 0 if the layer changes nothing */
	uint64_t n_times;   /* members whose times differ from those in the tar */
};

/*
 * Adopts the directory, which no other process may modify. After an error the caller must remove
 * it.
 *
 * Errors: -EINVAL (a file cannot be part of a layer), -EMSGSIZE (a limit was exceeded), -ENOSPC,
 * -ECANCELED.
 */
int layer_adopt(const struct adopt_job *job, struct adopted *ret, struct err *e);

/*
 * Fills the empty diff/ of `job` with the merged changes of `layers`, which are diff directories,
 * topmost first. Files are shared through hard links. Call layer_adopt() or layer_link_tar() next.
 */
int layer_link_files(const struct adopt_job *job, const struct strs *layers, struct err *e);

enum layer_copy {
	LAYER_COPY_TAR,    /* all files, with the times of the tar */
	LAYER_COPY_EXACT,  /* all files, with their exact times */
	LAYER_COPY_LISTED, /* enough to mount on top of the layer for the exact times */
};
/*
 * Fills the empty diff/ of `job` with a copy of the diff directory `from`, using the list of times
 * in `times_dir`. It makes no hard links to `from`, because link counts are visible in containers.
 * `*ret_size` is the number of bytes that were copied.
 */
int layer_copy_files(const struct adopt_job *job, const char *from, int times_dir,
		     enum layer_copy kind, int64_t *ret_size, struct err *e);
/* Shares the recipe or the blob between layers that have the same tar, given their diff/ paths. */
int layer_link_tar(const char *from, const char *to, struct err *e);
