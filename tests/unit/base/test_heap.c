/*
 * Tests of base/heap.h: that trimming reaches all arenas, when it happens, and huge pages.
 */
#include <malloc.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/heap.h"
#include "base/limits/heap.h"
#include "base/mem.h"
#include "unit/test.h"

#define THREADS 24
#define BURST (1 << 20)
#define BUSY_US (HEAP_CHECK_MS * 1000)

static char *bursts[THREADS];
static pthread_barrier_t all_allocated;

static void *burst_run(void *arg)
{
	char **block = arg;

	*block = xmalloc(BURST);
	explicit_bzero(*block, BURST);
	(void)pthread_barrier_wait(&all_allocated);
	free(*block);
	return NULL;
}

/* Counts the bursts whose middle page is still resident. */
static unsigned bursts_resident(void)
{
	unsigned n = 0;

	for (size_t i = 0; i < THREADS; i++) {
		char *middle = bursts[i] + BURST / 2;
		unsigned char resident = 0;

		middle -= (uintptr_t)middle % (size_t)getpagesize();
		n += mincore(middle, 1, &resident) == 0 && resident & 1;
	}
	return n;
}

static void all_arenas_keep_freed_memory_until_they_are_trimmed(void **state)
{
	pthread_t threads[THREADS];

	heap_configure();
	assert_int_equal(pthread_barrier_init(&all_allocated, NULL, THREADS), 0);
	for (size_t i = 0; i < THREADS; i++)
		assert_int_equal(pthread_create(&threads[i], NULL, burst_run, &bursts[i]), 0);
	for (size_t i = 0; i < THREADS; i++)
		assert_int_equal(pthread_join(threads[i], NULL), 0);
	if (mallinfo2().arena == 0) /* a sanitizer has replaced malloc */
		return;
	assert_in_range(bursts_resident(), THREADS / 2, THREADS);
	assert_true(heap_trim());
	assert_int_equal(bursts_resident(), 0);
}

static void a_sparse_block_is_not_resident_even_if_its_memory_was_used_before(void **state)
{
	size_t page = (size_t)getpagesize();
	unsigned char resident = 1;
	char *block;

	heap_configure();
	block = xmalloc(2 * BURST);
	explicit_bzero(block, 2 * BURST);
	free(block);
	block = xmalloc_sparse(BURST);
	assert_int_equal(mincore(block + BURST / 2 - (uintptr_t)block % page, 1, &resident), 0);
	assert_int_equal(resident & 1, 0);
	explicit_bzero(block, BURST);
	free(block);
	free(xmalloc_sparse(1));
}

static void a_large_heap_is_not_trimmed(void **state)
{
	void *p = mmap(NULL, LIMIT_HEAP_TRIM, PROT_READ | PROT_WRITE,
		       MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);

	assert_true(p != MAP_FAILED);
	assert_false(heap_trim());
	assert_int_equal(munmap(p, LIMIT_HEAP_TRIM), 0);
	assert_true(heap_trim());
}

static bool heap_is_advised(void)
{
	FILE *f = fopen("/proc/self/smaps", "re");
	bool in_heap = false, advised = false;
	char line[512];

	assert_non_null(f);
	while (fgets(line, sizeof line, f)) {
		in_heap |= strstr(line, "[heap]") != NULL;
		if (strncmp(line, "VmFlags:", 8) != 0)
			continue;
		advised |= in_heap && strstr(line, " hg");
		in_heap = false;
	}
	(void)fclose(f);
	return advised;
}

static void only_a_large_heap_gets_huge_pages(void **state)
{
	void *blocks[LIMIT_HEAP_TRIM / BURST + 1];

	heap_configure();
	heap_use_huge_pages();
	assert_false(heap_is_advised());
	for (size_t i = 0; i < ARRAY_LEN(blocks); i++)
		blocks[i] = xmalloc(2 * BURST);
	heap_use_huge_pages();
	if (mallinfo2().arena != 0 && access("/sys/kernel/mm/transparent_hugepage", F_OK) == 0)
		assert_true(heap_is_advised());
	for (size_t i = 0; i < ARRAY_LEN(blocks); i++)
		free(blocks[i]);
}

static bool check_after(struct heap_trimmer *t, int64_t cpu_us, int64_t faults)
{
	return heap_trimmer_check(
		t, (struct heap_usage){t->checked.cpu_us + cpu_us, t->checked.faults + faults});
}

static void a_trim_follows_work_once_the_process_is_quiet(void **state)
{
	struct heap_trimmer t = {0};

	assert_false(check_after(&t, 0, 0));
	assert_false(check_after(&t, BUSY_US, 1000));
	assert_true(check_after(&t, 100, 0));
	assert_false(check_after(&t, 100, 1));
	/* Removing objects takes time, but no new pages. */
	for (int i = 0; i < 10; i++)
		assert_false(check_after(&t, BUSY_US, 0));
	assert_true(check_after(&t, 100, 0));
}

/* Work that waits for the kernel looks quiet, and frees its memory after the trim. */
static void the_last_trim_is_repeated_once(void **state)
{
	struct heap_trimmer t = {0};

	assert_true(check_after(&t, 0, 1000));
	for (int i = 1; i < HEAP_REPEAT_MS / HEAP_CHECK_MS; i++)
		assert_false(check_after(&t, 0, 0));
	assert_false(check_after(&t, BUSY_US, 0));
	assert_true(check_after(&t, 0, 0));
	for (int i = 0; i < 10 * HEAP_REPEAT_MS / HEAP_CHECK_MS; i++)
		assert_false(check_after(&t, 0, 0));
}

static void trims_are_rate_limited(void **state)
{
	const int periods = 5;
	struct heap_trimmer t = {0};
	int trims = 0;

	for (int i = 0; i < LIMIT_HEAP_TRIMS; i++)
		assert_true(check_after(&t, 0, 1000));
	for (int i = 0; i < periods * LIMIT_HEAP_TRIM_MS / HEAP_CHECK_MS; i++)
		trims += check_after(&t, 0, 1000);
	assert_int_equal(trims, periods);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		/* This comes first, because a sanitizer keeps what the next test frees. */
		TEST(a_large_heap_is_not_trimmed),
		TEST(all_arenas_keep_freed_memory_until_they_are_trimmed),
		TEST(a_sparse_block_is_not_resident_even_if_its_memory_was_used_before),
		TEST(only_a_large_heap_gets_huge_pages),
		TEST(a_trim_follows_work_once_the_process_is_quiet),
		TEST(the_last_trim_is_repeated_once),
		TEST(trims_are_rate_limited),
	};

	return RUN_TESTS(tests);
}
