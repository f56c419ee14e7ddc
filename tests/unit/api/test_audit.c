/*
 * Tests of the local audit files, and of the coalescing of repeated records.
 */
#include "unit/test.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

#include "api/audit/coalesce.h"
#include "api/audit/journal.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/mem.h"

#define TEXT(s) ((char *)(uintptr_t)(s))

static char top[64];
static struct journal journal;

static int journal_setup(void **state)
{
	auto_free char *dir = NULL;

	(void)snprintf(top, sizeof top, "/tmp/shoal-audit-XXXXXX");
	assert_non_null(mkdtemp(top));
	dir = xasprintf("%s/audit", top);
	journal_init(&journal, dir, "test", LIMIT_AUDIT_ANONYMOUS_FILE);
	return 0;
}

static int journal_teardown(void **state)
{
	journal_done(&journal);
	return dir_remove(AT_FDCWD, top, NULL);
}

/* Appends a record whose status is `number`. */
static int add_from(struct caller caller, int number)
{
	auto_buf line = BUF_INIT(LIMIT_AUDIT_LINE);
	char id[AUDIT_ID_LEN + 1];
	struct audit_record r = {.o.id = id, .caller = caller, .status = number};

	audit_id(AUDIT_HOST, clock_wall_ns(), 0, id);
	(void)json_write(&audit_record_table, &r, &line);
	(void)buf_addc(&line, '\n');
	return journal_append(&journal, &line);
}

static int add(int number)
{
	return add_from((struct caller){0}, number);
}

/* Reads to the end, checks that the numbers are consecutive up to `last`, and returns the first. */
static int read_up_to(struct journal_reader *reader, int last)
{
	int first = 0, n = 0;

	for (; journal_next(reader); n++) {
		struct audit_record r = {0};

		assert_int_equal(journal_record(reader, &r), 0);
		first = n ? first : r.status;
		assert_int_equal(r.status, first + n);
		table_done(&audit_record_table, &r);
	}
	assert_int_equal(first + n - 1, last);
	journal_reader_close(reader);
	return first;
}

static int read_from(struct journal_position *at, int last)
{
	struct journal_reader reader;
	int first;

	journal_reader_open(&reader, &journal);
	journal_seek(&reader, *at);
	first = read_up_to(&reader, last);
	*at = reader.at;
	return first;
}

static void positions_and_readers_survive_rotations(void **state)
{
	struct journal_position at = {0}, early;
	struct journal_reader snapshot;
	struct stat st;
	int n = 1;

	assert_int_equal(read_from(&at, -1), 0);
	assert_int_equal(add(n), 0);
	assert_int_equal(read_from(&at, 1), 1);
	early = at;
	journal_reader_open(&snapshot, &journal);
	for (uint64_t round = 1; round <= 3; round++) {
		int first = n + 1;

		while (journal.rotations < round)
			assert_int_equal(add(++n), 0);
		assert_int_equal(read_from(&at, n), first);
	}
	assert_int_equal(read_up_to(&snapshot, 1), 1);
	assert_true(read_from(&early, n) > n / 3);
	assert_int_equal(stat(journal.paths[JOURNAL_PREVIOUS], &st), 0);
	assert_in_range(st.st_size, LIMIT_AUDIT_ANONYMOUS_FILE - 500, LIMIT_AUDIT_ANONYMOUS_FILE);
	assert_int_equal(st.st_mode & 0777, 0600);
}

/* The flood comes from the tokens of one OIDC rule, and then from the addresses of one site. */
static void a_flood_rotates_out_no_other_caller(void **state)
{
	struct journal_reader reader;
	int quiet = 0;

	for (int i = 0; i < 20; i++) {
		assert_int_equal(
			add_from((struct caller){.kind = CALLER_TOKEN, .name = TEXT("ci")}, 7), 0);
		assert_int_equal(add_from((struct caller){.address = TEXT("192.0.2.1:1")}, 7), 0);
	}
	for (unsigned i = 0; journal.rotations < 6; i++) {
		auto_free char *name = xasprintf("ci:%u", i);
		auto_free char *address = xasprintf("[2001:db8:0:%x::1]:1", i);
		const struct caller job = {.kind = CALLER_TOKEN, .name = name},
				    host = {.address = address};

		assert_int_equal(add_from(journal.rotations < 3 ? job : host, 1), 0);
	}
	for (journal_reader_open(&reader, &journal); journal_next(&reader);)
		quiet += memmem(reader.line, reader.line_len, "\"Status\":7", 10) != NULL;
	assert_int_equal(quiet, 40);
	assert_true(reader.sizes[JOURNAL_RETAINED] <= LIMIT_AUDIT_ANONYMOUS_FILE / 2);
	journal_reader_close(&reader);
}

static void damage(const void *p, size_t n)
{
	auto_close int fd = open(journal.paths[JOURNAL_CURRENT], O_WRONLY | O_APPEND | O_CLOEXEC);

	assert_int_equal(file_write_fd(fd, p, n), 0);
	journal.intact = false; /* as after a restart */
}

static void damage_spoils_no_other_record(void **state)
{
	static const char zeros[5 * LIMIT_AUDIT_LINE];
	struct journal_position at = {0};

	assert_int_equal(add(1), 0);
	damage("{\"ID\":\"h.00", 11);
	assert_int_equal(read_from(&at, 1), 1);
	assert_int_equal(add(2), 0);
	damage(zeros, sizeof zeros);
	assert_int_equal(add(3), 0);
	assert_int_equal(read_from(&at, 3), 2);

	assert_int_equal(dir_remove(AT_FDCWD, journal.dir, NULL), 0);
	assert_int_equal(add(4), 0);
	assert_int_equal(read_from(&at, 4), 4);
}

static void an_unreadable_file_hides_no_other(void **state)
{
	struct journal_reader reader;
	int n = 0;

	while (journal.rotations == 0)
		assert_int_equal(add(++n), 0);
	journal_reader_open(&reader, &journal);
	(void)close(
		reader.fds[JOURNAL_PREVIOUS]); /* reading it fails, although it could be opened */
	reader.fds[JOURNAL_PREVIOUS] = open(top, O_RDONLY | O_CLOEXEC);
	assert_int_equal(read_up_to(&reader, n), n);
	assert_non_null(strstr(reader.failure.msg, "test.log.1"));

	assert_int_equal(unlink(journal.paths[JOURNAL_PREVIOUS]), 0);
	assert_int_equal(mkfifo(journal.paths[JOURNAL_PREVIOUS], 0600), 0);
	journal_reader_open(&reader, &journal);
	assert_int_equal(read_up_to(&reader, n), n);
	assert_int_equal(reader.failure.code, -EINVAL);
}

struct sum {
	size_t records, requests;
};

static void sum_add(void *arg, enum audit_class cls, const struct audit_record *r)
{
	struct sum *sum = arg;

	sum->records++;
	sum->requests += MAX_OF(r->count, 1u);
}

/* Sends 3,000 refusals, whose callers and operations repeat with the given periods. */
static size_t flood(enum audit_class cls, unsigned callers, unsigned operations)
{
	struct coalescer c = {0};
	struct sum sum = {0};

	for (unsigned i = 0; i < 3000; i++) {
		auto_free char *address = xasprintf("192.0.2.%u:%u", i % callers, i);
		auto_free char *name = xasprintf("ci:%u", i);
		auto_free char *operation = xasprintf("%u", i % operations);
		struct audit_record r = {.caller = {.address = address, .operation = operation},
					 .status = 403};

		if (cls == AUDIT_ERROR) { /* each request has another token of one OIDC rule */
			r.caller.kind = CALLER_TOKEN;
			r.caller.name = r.caller.identity = name;
		}
		if (coalescer_admit(&c, cls, &r))
			sum_add(&sum, cls, &r);
	}
	coalescer_flush(&c, sum_add, &sum);
	coalescer_flush(&c, sum_add, &sum);
	coalescer_reset(&c);
	assert_int_equal(sum.requests, 3000);
	return sum.records;
}

static void floods_are_counted(void **state)
{
	assert_int_equal(flood(AUDIT_ERROR, 1, 1), 2);
	assert_int_equal(flood(AUDIT_ERROR, 250, 3000), LIMIT_AUDIT_DISTINCT + 1);
	assert_int_equal(flood(AUDIT_ANONYMOUS, 1, 3000), LIMIT_AUDIT_DISTINCT_ANONYMOUS + 1);
	assert_int_equal(flood(AUDIT_ANONYMOUS, 250, 1), 2 * LIMIT_AUDIT_CALLERS + 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(positions_and_readers_survive_rotations,
						journal_setup, journal_teardown),
		cmocka_unit_test_setup_teardown(damage_spoils_no_other_record, journal_setup,
						journal_teardown),
		cmocka_unit_test_setup_teardown(an_unreadable_file_hides_no_other, journal_setup,
						journal_teardown),
		cmocka_unit_test_setup_teardown(a_flood_rotates_out_no_other_caller, journal_setup,
						journal_teardown),
		TEST(floods_are_counted),
	};

	return RUN_TESTS(tests);
}
