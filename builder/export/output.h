/*
 * The writers of the outputs. This header is private to builder/export.
 */
#pragma once

#include "builder/common/job.h"
#include "builder/export/options.h"

/* One output that is being written. */
struct exporting {
	const struct build_job *job;
	const struct build_result *result;
	const struct output *output;
	size_t position; /* among the outputs, which is how the client knows it */
	bool indexed;    /* the result is treated as one for several platforms */
	bool inline_cache;
	struct build_vertex *vertex;
	struct strmap *response;
};

/* output_image.c: to the store and to registries; to a tar of an OCI layout. */
int output_image(const struct exporting *x, struct err *e);
int output_layout(const struct exporting *x, struct err *e);
/* output_files.c: the root file system, to a directory or a tar. */
int output_local(const struct exporting *x, struct err *e);
int output_tar(const struct exporting *x, struct err *e);

/* The client's file for an output, with progress. */
struct output_file {
	const struct exporting *x;
	struct build_stream *stream;
	struct build_status status;
	uint64_t reported_ms;
};
int output_file_open(const struct exporting *x, struct output_file *ret, struct err *e);
/* Writes to the struct output_file `arg`. */
int output_file_write(void *arg, const void *p, size_t n, struct err *e);
/* Finishes the file unless `status` is an error, and frees it. Returns the final status. */
int output_file_close(struct output_file *f, int status, struct err *e);
