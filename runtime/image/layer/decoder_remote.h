/*
 * Running a decoder in shoal-unpack.
 *
 * That process has no privileges and no files. It is never the one that extracts the tar, so a
 * layer's files are created only from bytes that the daemon has hashed.
 */
#pragma once

#include "runtime/image/layer/decoder.h"
#include "runtime/image/unpack/process.h"

#define DECODER_TASK "decompress"

struct decoder_remote {
	struct unpack_process *process; /* started if necessary; the caller stops it */
	struct unpack_check check;
	enum tar_compression compression;
	bool begun;       /* the process has a decoder for this blob */
	bool has_input;   /* the process has the unconsumed input */
	size_t expansion; /* bytes of output since it last consumed input */
};

/* Like the function `run` of a decoder. `d->out_max` must be LIMIT_UNPACK_BLOCK. */
int decoder_remote_run(struct decoder_remote *r, struct decoding *d, struct err *e);
/* Decodes blobs in shoal-unpack until the daemon closes the socket. */
void decoder_serve(struct unpack_memory *memory);
