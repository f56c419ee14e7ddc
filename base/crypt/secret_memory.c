/*
 * The allocator for locked memory. See secret_memory.h.
 *
 * The range is divided into cells, and each allocation takes the first run of cells that fits, so
 * the used part stays at the start. Only that part is accessible and locked. It grows in steps and
 * shrinks when much of it is free, so the kernel needs few mappings however many secrets there are.
 *
 * A hole is a run of free cells that is followed by an allocation. Adjacent holes are merged. The
 * search for a hole skips each group of cells in which none that is long enough begins.
 */
#include "base/crypt/secret_memory.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>

#include "base/limits/crypt.h"
#include "base/mem.h"

#define CELL 128u
#define CELLS (LIMIT_SECRET_MEMORY / CELL)
#define GROUP 128u      /* cells */
#define HOLE (1u << 31) /* marks a hole's length in `runs` */
#define STEP (64u << 10)
#define SPARE (1u << 20) /* free bytes at the end that trigger shrinking */

static struct {
	pthread_mutex_t lock;
	uint8_t *range;
	/* the length in cells of an allocation or hole, at its first and last cell; otherwise 0 */
	uint32_t *runs;
	uint32_t *longest; /* for each group: no hole that begins in it is longer */
	size_t top;        /* all cells from here on are free */
	size_t open;       /* bytes that can be accessed */
	size_t locked;     /* bytes that are locked */
	size_t ordinary;
	void (*report)(int why);
} m = {.lock = PTHREAD_MUTEX_INITIALIZER};

static void *reserve(size_t n, int protection)
{
	void *p = mmap(NULL, n, protection, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

	return p == MAP_FAILED ? NULL : p;
}

/* Reserves address space, which costs nothing until it is used. */
static bool range_reserve(void)
{
	uint8_t *range;

	if (m.range)
		return true;
	if (!m.runs)
		m.runs = reserve((CELLS + CELLS / GROUP) * sizeof(*m.runs), PROT_READ | PROT_WRITE);
	range = m.runs ? reserve(LIMIT_SECRET_MEMORY, PROT_NONE) : NULL;
	if (!range)
		return false;
	m.longest = m.runs + CELLS;
	(void)madvise(range, LIMIT_SECRET_MEMORY, MADV_DONTDUMP);
	__atomic_store_n(&m.range, range,
			 __ATOMIC_RELEASE); /* secret_owns() reads it without the lock */
	return true;
}

static void hole_add(size_t at, size_t n)
{
	m.runs[at] = m.runs[at + n - 1] = (uint32_t)n | HOLE;
	m.longest[at / GROUP] = MAX_OF(m.longest[at / GROUP], (uint32_t)n);
}

/* Returns the length of the hole whose first or last cell is `at`, or 0 if there is none. */
static size_t hole_length(size_t at)
{
	return m.runs[at] & HOLE ? m.runs[at] & ~HOLE : 0;
}

/* Removes the hole that begins at `at`, and returns its length. Returns 0 if there is none. */
static size_t hole_remove(size_t at)
{
	size_t n = hole_length(at);

	if (n)
		m.runs[at] = m.runs[at + n - 1] = 0;
	return n;
}

/* Returns the start of the first hole of `n` cells, or of the free tail, which may be too short. */
static size_t free_cells_find(size_t n)
{
	for (size_t group = 0; group * GROUP < m.top; group++) {
		size_t longest = 0;

		if (m.longest[group] < n)
			continue;
		for (size_t i = group * GROUP; i < (group + 1) * GROUP; i++) {
			/* Only a hole's first cell can follow an allocation. */
			if (!hole_length(i) || (i > 0 && (!m.runs[i - 1] || hole_length(i - 1))))
				continue;
			if (hole_length(i) >= n)
				return i;
			longest = MAX_OF(longest, hole_length(i));
		}
		m.longest[group] = (uint32_t)longest;
	}
	return m.top;
}

static size_t steps_up(size_t bytes)
{
	return (bytes + STEP - 1) / STEP * STEP;
}

/*
 * Retries each time, since RLIMIT_MEMLOCK may have been raised, and in steps, to get close to it.
 */
static int lock_more(void)
{
	while (m.locked < m.open) {
		if (mlock(m.range + m.locked, STEP) < 0)
			return -errno;
		m.locked += STEP;
	}
	return 0;
}

static bool open_up_to(size_t bytes)
{
	size_t end = steps_up(bytes);

	if (end > m.open && mprotect(m.range + m.open, end - m.open, PROT_READ | PROT_WRITE) < 0)
		return false;
	m.open = MAX_OF(m.open, end);
	return true;
}

static void give_back(void)
{
	size_t end = steps_up(m.top * CELL), n = m.open - end;

	if (n < SPARE)
		return;
	(void)munlock(m.range + end, n);
	(void)madvise(m.range + end, n, MADV_DONTNEED);
	(void)mprotect(m.range + end, n, PROT_NONE);
	m.open = end;
	m.locked = MIN_OF(m.locked, end);
}

static void *piece_make(size_t n, int *ret_why)
{
	size_t cells = (MAX_OF(n, (size_t)1) + CELL - 1) / CELL, at, hole;

	if (cells > CELLS || !range_reserve())
		return NULL;
	at = free_cells_find(cells);
	if (at > CELLS - cells || !open_up_to((at + cells) * CELL))
		return NULL;
	*ret_why = lock_more();
	hole = hole_remove(at);
	if (hole > cells)
		hole_add(at + cells, hole - cells);
	m.runs[at] = m.runs[at + cells - 1] = (uint32_t)cells;
	m.top = MAX_OF(m.top, at + cells);
	return m.range + at * CELL;
}

/* Clears `report`, so that the failure is reported only once. */
void secret_loose_found(int why)
{
	void (*report)(int) = __atomic_exchange_n(&m.report, NULL, __ATOMIC_ACQ_REL);

	if (report)
		report(why);
}

void *secret_new(size_t n)
{
	int why = 0;
	void *p;

	(void)pthread_mutex_lock(&m.lock);
	p = piece_make(n, &why);
	if (!p) {
		why = -ENOMEM;
		m.ordinary += n;
	}
	(void)pthread_mutex_unlock(&m.lock);
	if (why < 0)
		secret_loose_found(why);
	return p ? p : xcalloc(1, MAX_OF(n, (size_t)1));
}

void *secret_copy(const void *from, size_t n)
{
	void *p = secret_new(n);

	if (n)
		memcpy(p, from, n);
	return p;
}

bool secret_owns(const void *p)
{
	uint8_t *range = __atomic_load_n(&m.range, __ATOMIC_ACQUIRE);

	return range && (uintptr_t)p - (uintptr_t)range < LIMIT_SECRET_MEMORY;
}

static size_t cell_of(const void *p)
{
	size_t offset = (size_t)((const uint8_t *)p - m.range), at = offset / CELL;

	assert(offset % CELL == 0 && at < m.top && m.runs[at] && !hole_length(at));
	return at;
}

size_t secret_size(const void *p)
{
	size_t n;

	(void)pthread_mutex_lock(&m.lock);
	n = (size_t)m.runs[cell_of(p)] * CELL;
	(void)pthread_mutex_unlock(&m.lock);
	return n;
}

static void piece_free(void *p)
{
	size_t at = cell_of(p), n = m.runs[at], end = at + n;

	explicit_bzero(p, n * CELL); /* this also zeroes the next allocation here */
	m.runs[at] = m.runs[end - 1] = 0;
	if (at > 0 && hole_length(at - 1))
		at -= hole_remove(at - hole_length(at - 1));
	if (end < m.top)
		hole_add(at, end + hole_remove(end) - at);
	else
		m.top = at;
	give_back();
}

void secret_free(void *p, size_t n)
{
	if (!secret_owns(p)) {
		mem_burn(p, n);
		return;
	}
	(void)pthread_mutex_lock(&m.lock);
	piece_free(p);
	(void)pthread_mutex_unlock(&m.lock);
}

size_t secret_loose(void)
{
	size_t used, loose;

	(void)pthread_mutex_lock(&m.lock);
	used = m.top * CELL;
	loose = m.ordinary + (used > m.locked ? used - m.locked : 0);
	(void)pthread_mutex_unlock(&m.lock);
	return loose;
}

void secret_unlocked_report(void (*report)(int why))
{
	__atomic_store_n(&m.report, report, __ATOMIC_RELEASE);
}
