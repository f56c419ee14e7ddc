/*
 * Fuzzes the parsers of the container runtime.
 *
 * The first byte selects the input: an image's passwd and group files, JSON documents (config.json
 * with its seccomp policy, shim.json, process.json), shim protocol frames, or container output for
 * the log.
 *
 * Input: An image's users and groups, a container's output, and the shim's messages
 * Runs in: `shoal-shim` and `shoald`, as root
 * Covers: runtime/container/process/user.c:piece_*,next_line,user_find*,gids_add,list_has,add_*
 * Covers: runtime/container/process/user.c:resolve_*,user_resolve_*
 * Covers: runtime/container/shim/shim_config.c:*_check,*_parse
 * Covers: runtime/container/shim/shim_proto.c:get_*,shim_get_*,shim_parse*
 * Covers: runtime/container/shim/json_log.c:*_is_plain,*escape*
 */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits/container.h"
#include "base/mem.h"
#include "runtime/container/shim/json_log.h"
#include "runtime/container/seccomp/seccomp_filter.h"
#include "runtime/container/shim/shim_config.h"
#include "runtime/container/shim/shim_proto.h"
#include "runtime/container/spec/spec.h"
#include "runtime/container/process/user.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void try_users(const char *text, size_t n)
{
	auto_free char *name = xstrndup(text, n);
	size_t half = n / 2;
	struct user_info u;

	/* Numeric IDs are used as given, whatever the files contain. */
	if (user_resolve_text(text, half, text + half, n - half, "1234:77", NULL, &u, NULL) == 0) {
		assert(u.uid == 1234 && u.gid == 77);
		user_info_done(&u);
	}
	if (user_resolve_text(text, half, text + half, n - half, "web", NULL, &u, NULL) == 0)
		user_info_done(&u);
	/* The first line also serves as the requested user, and as an additional group. */
	name[strcspn(name, "\n")] = '\0';
	if (user_resolve_text(text, n, text, n, name, NULL, &u, NULL) == 0)
		user_info_done(&u);
	if (user_resolve_text(text, n, text, n, "", (const char *[]){name, NULL}, &u, NULL) == 0)
		user_info_done(&u);
}

/* A parsed policy either compiles to whole BPF instructions or is rejected. */
static void try_filter(const struct spec *s)
{
	struct buf b = BUF_INIT(SECCOMP_BPF_MAX);
	unsigned int flags = 0;

	if (s->linux_.seccomp.default_action &&
	    seccomp_spec_compile(&s->linux_.seccomp, &b, &flags, NULL) == 0)
		assert(b.len && b.len % 8 == 0);
	buf_done(&b);
}

/* A parsed spec can be written and parsed again. */
static void try_documents(const char *text, size_t n)
{
	struct buf b = BUF_INIT(LIMIT_SPEC_JSON * 2);
	struct spec_resources r;
	struct spec_process p;
	struct shim_config c;
	struct spec s, t;

	if (spec_parse(text, n, 0, &s, NULL) == 0) {
		assert(spec_write(&s, &b) == 0);
		assert(spec_parse(buf_text(&b), b.len, SPEC_STRICT, &t, NULL) == 0);
		spec_done(&t);
		try_filter(&s);
		spec_done(&s);
	}
	if (shim_config_parse(text, n, &c, NULL) == 0)
		shim_config_done(&c);
	if (spec_process_parse(text, n, &p, NULL) == 0)
		spec_process_done(&p);
	if (spec_resources_parse(text, n, &r, NULL) == 0)
		spec_resources_done(&r);
	buf_done(&b);
}

static void try_frames(const uint8_t *data, size_t n)
{
	struct shim_parser p;
	struct shim_frame f;

	shim_parser_init(&p);
	while (n) {
		size_t step = n < LIMIT_SHIM_READ ? n : LIMIT_SHIM_READ;

		if (shim_parser_feed(&p, data, step) < 0)
			break;
		while (shim_parser_next(&p, &f) == 1) {
			struct shim_state st;
			struct shim_error se;
			uint32_t v[4];

			(void)shim_get_state(&f, &st, v);
			(void)shim_get_error(&f, &se);
			(void)shim_get_log_report(&f, &(struct shim_log_report){0});
			(void)shim_get_u32s(&f, v, 4);
		}
		data += step;
		n -= step;
	}
	shim_parser_done(&p);
}

static void try_log(const char *text, size_t n)
{
	struct buf b = BUF_INIT(LIMIT_LOG_PIECE * 6 + 256);

	json_log_escape(&b, text, n < LIMIT_LOG_PIECE ? n : LIMIT_LOG_PIECE);
	assert(buf_status(&b) == 0);
	for (size_t i = 0; i < b.len; i++)
		assert((unsigned char)b.p[i] >= 0x20);
	buf_done(&b);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size == 0)
		return 0;
	switch (data[0] % 4) {
	case 0:
		try_users((const char *)data + 1, size - 1);
		break;
	case 1:
		try_documents((const char *)data + 1, size - 1);
		break;
	case 2:
		try_frames(data + 1, size - 1);
		break;
	default:
		try_log((const char *)data + 1, size - 1);
		break;
	}
	return 0;
}
