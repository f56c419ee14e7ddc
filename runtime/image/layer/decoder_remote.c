/*
 * Both sides of a decoder that runs in shoal-unpack. See decoder_remote.h.
 *
 * A request has new input if the earlier input is used up. Its type is the compression if it begins
 * a blob, and otherwise TAR_PLAIN. A response has output, and its value is the number of unconsumed
 * bytes.
 */
#include "runtime/image/layer/decoder_remote.h"

#include "runtime/image/unpack/serve.h"

enum decoder_response {
	DECODER_BETWEEN_STREAMS,
	DECODER_WITHIN_STREAM,
	DECODER_FAILED, /* this is the last output, and the next response is the error */
};

static int remote_call(struct decoder_remote *r, struct unpack_header *h, const void *body,
		       struct err *e)
{
	int rc = unpack_process_send(r->process, *h, body, -1, e);

	r->process->waited_ms = 0;
	return rc < 0 ? rc : unpack_process_receive(r->process, r->check, h, e);
}

int decoder_remote_run(struct decoder_remote *r, struct decoding *d, struct err *e)
{
	struct unpack_header h = {.type = (int32_t)(r->begun ? TAR_PLAIN : r->compression),
				  .size = r->has_input ? 0 : (uint32_t)d->in_n};
	int rc = 0;

	if (!r->process->pid)
		rc = r->begun ? err_set(e, -EIO, UNPACK_PROGRAM " has already failed")
			      : unpack_process_start(r->process, DECODER_TASK, -1, 0, 0, e);
	r->begun = true;
	if (rc == 0)
		rc = remote_call(r, &h, d->in, e);
	if (rc < 0)
		return rc;
	r->expansion = h.value < d->in_n ? 0 : r->expansion + h.size;
	if (h.type > DECODER_FAILED || r->expansion > LIMIT_UNPACK_EXPANSION ||
	    h.size > d->out_max || h.value > d->in_n ||
	    (h.type != DECODER_FAILED && h.size == 0 && h.value > 0))
		return unpack_invalid(e);
	unpack_process_read(r->process, d->out, h.size);
	d->out_n = h.size;
	if (h.type == DECODER_FAILED) {
		rc = remote_call(r, &(struct unpack_header){0}, NULL, e);
		return rc < 0 ? rc : unpack_invalid(e);
	}
	decoding_advance(d, h.value);
	d->within = h.type == DECODER_WITHIN_STREAM;
	r->has_input = d->in_n > 0;
	return 0;
}

/* Runs the decoder until it has output or needs input, and sends the result. */
static void decoder_respond(const struct decoder *decoder, void *state, struct decoding *d,
			    struct unpack_memory *memory)
{
	struct unpack_header h;
	struct err e = ERR_INIT;
	int rc;

	d->out_n = 0;
	do
		rc = decoder->run(state, d, &e);
	while (rc == 0 && d->out_n == 0 && d->in_n > 0);
	h = (struct unpack_header){DECODER_FAILED, (uint32_t)d->out_n, (uint32_t)d->in_n};
	if (rc == 0)
		h.type = d->within ? DECODER_WITHIN_STREAM : DECODER_BETWEEN_STREAMS;
	unpack_serve_send(h);
	if (rc < 0 && unpack_serve_receive(&h, NULL))
		unpack_serve_error(memory, rc, &e);
}

void decoder_serve(struct unpack_memory *memory)
{
	const struct decoder *decoder = NULL;
	struct decoding d = {.out = memory->response, .out_max = LIMIT_UNPACK_BLOCK};
	struct unpack_header h;
	void *state = NULL;

	while (unpack_serve_receive(&h, NULL)) {
		if (!decoder || h.type != TAR_PLAIN) {
			if (decoder)
				decoder->destroy(state);
			decoder = decoder_of((enum tar_compression)h.type);
			state = decoder->create();
			d.within = false;
		}
		if (h.size) {
			d.in = memory->request;
			d.in_n = h.size;
		}
		decoder_respond(decoder, state, &d, memory);
	}
}
