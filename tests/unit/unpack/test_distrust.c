/*
 * How the daemon handles a shoal-unpack that crashes, hangs or sends wrong responses.
 */
#include "unit/unpack/fixture.h"

#include <sys/syscall.h>

#include "base/clock.h"
#include "base/limits/image.h"
#include "base/spawn.h"
#include "runtime/image/archive/archive.h"
#include "runtime/image/layer/blob.h"
#include "runtime/image/layer/layer.h"
#include "runtime/image/layer/layer_extract.h"

enum action {
	FINISH,
	CRASH,
	EXIT,
	SPIN,
	READ_FOREVER,
	SEND,
	REPORT,
	REPORT_LONG,
	CLEAN_UP,
	DEEP,
	CHANGE_INPUT
};

/* The input of the task and of the decoder, which tells them what to do. */
struct script {
	char magic[4];
	enum action action;
	struct unpack_header header;
	struct unpack_record record;
	char name[16];
};
#define GZIP "\x1f\x8b\x08"
#define SCRIPT(...) (&(struct script){__VA_ARGS__})

static int report_long(const struct unpack_io *io, size_t n, struct err *why)
{
	auto_free char *name = memset(xcalloc(1, n + 1), 'a', n);
	int rc = 0;

	for (int i = 0; rc == 0 && i < 3; i++)
		rc = io->report(io->arg, &(struct unpack_report){.name = name}, why);
	return rc;
}

static int script_run(const struct unpack_io *io, struct err *why)
{
	const struct script *s;
	const void *p;

	if (io->input(io->arg, &p, why) <= 0)
		return -EIO;
	s = p;
	switch (s->action) {
	case CRASH:
		abort();
	case EXIT:
		_exit(0);
	case SPIN:
		spin();
	case READ_FOREVER:
		for (;;)
			(void)io->input(io->arg, &p, why);
	case SEND:
		unpack_serve_send(s->header);
		return 0;
	case REPORT:
		(void)mknodat(io->root, "fifo", S_IFIFO | 0600, 0);
		return io->report(io->arg,
				  &(struct unpack_report){s->record.type, s->record.offset,
							  s->record.size, s->name, NULL, false},
				  why);
	case REPORT_LONG:
		return report_long(io, s->record.size, why);
	case CLEAN_UP:
		while (io->input(io->arg, &p, why) >= 0)
			;
		return mkdirat(io->root, "cleaned", 0700);
	case DEEP:
		for (int i = 0, dir = io->root;
		     i <= LIMIT_LAYER_DEPTH && mkdirat(dir, "d", 0700) == 0; i++)
			dir = openat(dir, "d", O_DIRECTORY);
		return 0;
	case CHANGE_INPUT:
		return syscall(SYS_getrandom, p, 1, 0) < 0 ? -errno : 0;
	default:
		return 0;
	}
}

/* Responds with the script's header. Its output is zeros. */
static void script_decode(struct unpack_memory *memory)
{
	const struct script *s = (const void *)memory->request;

	while (unpack_serve_receive(&(struct unpack_header){0}, NULL)) {
		if (s->action == SPIN)
			spin();
		unpack_serve_send(s->header);
	}
}

static const struct unpack_task layer = {"layer", UNPACK_MOUNT, script_run};
static const struct unpack_task list = {"list", UNPACK_NO_FILES, script_run};
static char diff_id[DIGEST_TEXT_LEN + 1];

static int unpack(const struct script *s)
{
	auto_close int fd = spawn_input(s, sizeof *s);
	const struct ingest_blob blob = {.fd = fd, .size = sizeof *s, .digest = diff_id};
	struct layer_unpacked result;

	digest_of(s, sizeof *s, diff_id);
	assert_ok(dir_remove(root, "diff", &e), &e);
	assert_ok(dir_remove(root, "recipe", &e), &e);
	return layer_unpack(
		&(struct layer_job){.blob = &blob, .diff_id = diff_id, .layer_dir = root}, &result,
		&e);
}

static void assert_fails(int rc, int code, const char *text)
{
	if (rc != code || !strstr(e.msg, text))
		fail_msg("expected %d and \"%s\", but got %d and \"%s\"", code, text, rc, e.msg);
}

static void a_crash_or_an_early_exit_fails_only_that_layer(void **state)
{
	assert_fails(unpack(SCRIPT(.action = CRASH)), -EIO, "shoal-unpack was killed by signal 6");
	assert_fails(unpack(SCRIPT(.action = EXIT)), -EIO, "shoal-unpack exited with status 0");
	assert_ok(unpack(SCRIPT(.action = FINISH)), &e);
}

static void a_process_without_progress_is_killed(void **state)
{
	assert_ok(configure(LIMIT_UNPACK_STALL_MS / 1000), &e);
	assert_fails(unpack(SCRIPT(.action = SPIN)), -EIO, "made no progress");
	assert_fails(unpack(SCRIPT(.action = READ_FOREVER)), -EIO, "made no progress");
	assert_fails(unpack(SCRIPT(.magic = GZIP, .action = SPIN)), -EIO, "made no progress");
}

static void invalid_responses_are_refused(void **state)
{
	static const struct script scripts[] = {
		{.action = SEND, .header = {UNPACK_DONE + 1, 0, 0}},
		{.action = SEND, .header = {UNPACK_DONE, LIMIT_UNPACK_RESPONSE + 1, 0}},
		{.action = SEND, .header = {UNPACK_DONE, 1, 0}},
		{.action = SEND, .header = {UNPACK_DONE, sizeof(struct unpack_record) + 1, 0}},
		{.action = SEND, .header = {INT32_MIN, 0, 0}},
		{.action = SEND, .header = {-EINVAL, ERR_MSG_MAX, 0}},
		{.action = REPORT, .record = {LAYER_REPORT_SIZE + 1, 0, 0}},
		{.action = REPORT, .record = {LAYER_REPORT_SIZE, 0, UINT64_MAX}},
		{.action = REPORT, .record = {LAYER_REPORT_FILE, sizeof(struct script) + 1, 0}},
		{.action = REPORT, .record = {LAYER_REPORT_FILE, 1, sizeof(struct script)}},
		{.action = REPORT_LONG, .record.size = 4096},
		{.magic = GZIP, .header = {0, LIMIT_UNPACK_BLOCK + 1, 0}},
		{.magic = GZIP, .header = {0, 1, sizeof(struct script) + 1}},
		{.magic = GZIP, .header = {0, 0, sizeof(struct script)}},
	};

	for (size_t i = 0; i < ARRAY_LEN(scripts); i++)
		assert_fails(unpack(&scripts[i]), -EIO, "sent an invalid response");
}

static void wrong_output_of_the_decoder_fails_the_digest(void **state)
{
	assert_fails(unpack(SCRIPT(.magic = GZIP, .header.size = LIMIT_UNPACK_BLOCK)), -EBADMSG,
		     "digest mismatch");
}

static void output_without_consumed_input_is_limited(void **state)
{
	auto_close int fd = spawn_input(
		SCRIPT(.magic = GZIP, .header = {0, LIMIT_UNPACK_BLOCK, sizeof(struct script)}),
		sizeof(struct script));
	auto_blob *blob = NULL;
	const void *p;

	assert_ok(blob_open_file(fd, true, &blob, &e), &e);
	for (size_t i = 0; i < LIMIT_UNPACK_EXPANSION / LIMIT_UNPACK_BLOCK; i++)
		assert_int_equal(blob_next(blob, &p, &e), LIMIT_UNPACK_BLOCK);
	assert_fails((int)blob_next(blob, &p, &e), -EIO, "invalid response");
}

static void the_extractor_cannot_change_the_bytes_that_are_hashed(void **state)
{
	assert_int_equal(unpack(SCRIPT(.action = CHANGE_INPUT)), -EFAULT);
}

static void reported_paths_and_created_files_are_checked(void **state)
{
	auto_close int tar = spawn_input("", 0);

	assert_fails(
		unpack(SCRIPT(.action = REPORT, .record.type = LAYER_REPORT_OPAQUE, .name = "..")),
		-EXDEV, "cannot open directory ..");
	assert_ok(unpack(SCRIPT(.action = REPORT, .record = {LAYER_REPORT_FILE, 0, 1},
				.name = "fifo")),
		  &e);
	assert_fails(layer_write(root, diff_id, tar, &e), -EUCLEAN, "cannot open the layer's file");
	assert_ok(unpack(SCRIPT(.action = DEEP)), &e);
	assert_fails(layer_prune_whiteouts(root, &(struct strs){0}, &e), -EINVAL,
		     "directories deep");
}

static int archive_read(uint64_t offset, uint64_t size)
{
	auto_close int fd =
		spawn_input(SCRIPT(.action = REPORT, .record = {TAR_FILE, offset, size}),
			    sizeof(struct script));

	return image_archive_read(fd, root, &(struct image_archive){0}, &e);
}

static void a_member_outside_of_its_archive_is_refused(void **state)
{
	assert_fails(archive_read(sizeof(struct script) + 1, 0), -EIO, "invalid response");
	assert_fails(archive_read(1, UINT64_MAX), -EBADMSG, "it ends within");
}

static bool has_input;
static size_t reported_bytes;

static ssize_t script_input(void *script, const void **ret, struct err *why)
{
	has_input = true;
	*ret = script;
	return sizeof(struct script);
}

static int report_count(void *arg, const struct unpack_report *r, struct err *why)
{
	reported_bytes += strlen(r->name);
	return 0;
}

static int cancel_after_input(void *arg, struct err *why)
{
	return has_input ? -ECANCELED : 0;
}

static int run(struct script *s, int (*check)(void *arg, struct err *why))
{
	has_input = false;
	return unpack_run(&(struct unpack_job){.task = &layer,
					       .root = root,
					       .input = script_input,
					       .report = report_count,
					       .arg = s,
					       .check.run = check},
			  &e);
}

static void reports_that_fill_a_response_arrive_completely(void **state)
{
	const size_t most = LIMIT_UNPACK_RESPONSE - sizeof(struct unpack_record) - 2;

	assert_ok(run(SCRIPT(.action = REPORT_LONG, .record.size = most), NULL), &e);
	assert_int_equal(reported_bytes, 3 * most);
	assert_int_equal(run(SCRIPT(.action = REPORT_LONG, .record.size = most + 1), NULL),
			 -EMSGSIZE);
}

static void a_cancelled_process_may_clean_up_and_is_then_killed(void **state)
{
	uint64_t start = clock_mono_ms();

	assert_int_equal(run(SCRIPT(.action = SPIN), cancel_after_input), -ECANCELED);
	assert_true(clock_mono_ms() - start >= LIMIT_UNPACK_STOP_MS);
	assert_int_equal(run(SCRIPT(.action = CLEAN_UP), cancel_after_input), -ECANCELED);
	assert_int_equal(access("root/cleaned", F_OK), 0);
}

static void without_the_program_nothing_is_unpacked(void **state)
{
	assert_int_equal(unpack_configure(&(struct unpack_config){.program = "missing"}, &e), -EIO);
	assert_fails(unpack(SCRIPT(.action = FINISH)), -EIO, "cannot open missing");
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		CASE(a_crash_or_an_early_exit_fails_only_that_layer),
		CASE(a_process_without_progress_is_killed),
		CASE(invalid_responses_are_refused),
		CASE(wrong_output_of_the_decoder_fails_the_digest),
		CASE(output_without_consumed_input_is_limited),
		CASE(the_extractor_cannot_change_the_bytes_that_are_hashed),
		CASE(reported_paths_and_created_files_are_checked),
		CASE(a_member_outside_of_its_archive_is_refused),
		CASE(reports_that_fill_a_response_arrive_completely),
		CASE(a_cancelled_process_may_clean_up_and_is_then_killed),
		CASE(without_the_program_nothing_is_unpacked),
	};

	if (argc > 1)
		unpack_main(argc, argv, (const struct unpack_task *[]){&layer, &list, NULL},
			    script_decode);
	return is_privileged() ? RUN_TESTS(tests) : SKIP_TESTS(tests, NEEDS_PRIVILEGES);
}
