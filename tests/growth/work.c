/*
 * Runs the test program under callgrind, and reads the totals of the profiles that it writes.
 */
#include "growth/work.h"

#include <errno.h>
#include <ftw.h>
#include <inttypes.h>
#include <limits.h>
#include <spawn.h>
#include <sys/wait.h>

#include <valgrind/callgrind.h>

#define PROFILES_VARIABLE "SHOAL_WORK_PROFILES"
/* Memory allocation and thread wake-ups make a few system calls at arbitrary times. */
#define SYSCALLS_SLACK 8
#define SETTLING_REQUESTS 32
#define SETTLING_BYTES 33333

static unsigned profiles_written;

static void profile_path(char path[PATH_MAX], unsigned profile)
{
	(void)snprintf(path, PATH_MAX, "%s/profile.%u", getenv(PROFILES_VARIABLE), profile);
}

/*
 * Makes malloc merge and sort the chunks that the setup has freed, which it would otherwise do in
 * a counted call. A large request does that for up to 10,000 chunks.
 */
static void heap_settle(void)
{
	for (int i = 0; i < SETTLING_REQUESTS; i++) {
		void *volatile block = malloc(SETTLING_BYTES);

		free(block);
	}
}

void work_begin(void)
{
	if (!SANITIZED && !RUNNING_ON_VALGRIND)
		fail_msg("main() must call work_run_counted() first");
	heap_settle();
	/* CALLGRIND_ZERO_STATS would leave some of the earlier counts in the next totals. */
	CALLGRIND_DUMP_STATS;
	profiles_written++;
}

void work_add_profile(struct work *work, const char *path)
{
	const uint64_t before = work->instructions;
	char line[256];
	FILE *file;

	file = fopen(path, "re");
	if (!file)
		fail_msg("cannot open %s: %s", path, strerror(errno));
	while (fgets(line, sizeof(line), file)) {
		char *rest = line + strlen("totals:");

		if (strncmp(line, "totals:", strlen("totals:")) != 0)
			continue;
		work->instructions += strtoull(rest, &rest, 10);
		work->syscalls += strtoull(rest, NULL, 10); /* left out if there were none */
	}
	(void)fclose(file);
	if (work->instructions == before)
		fail_msg("%s has no totals", path);
}

struct work work_end(void)
{
	struct work work = {0};
	char path[PATH_MAX];

	CALLGRIND_DUMP_STATS;
	if (SANITIZED)
		return work;
	work.profile = ++profiles_written;
	profile_path(path, work.profile);
	work_add_profile(&work, path);
	return work;
}

bool work_within(struct work small, struct work large, unsigned percent)
{
	char small_path[PATH_MAX], large_path[PATH_MAX];

	if (SANITIZED)
		return true;
	print_message("work: %" PRIu64 " and %" PRIu64 " instructions (%.2f times), %" PRIu64
		      " and %" PRIu64 " system calls\n",
		      small.instructions, large.instructions,
		      (double)large.instructions / (double)small.instructions, small.syscalls,
		      large.syscalls);
	/* The smaller size may just have fitted into the heap, so its count is rounded up. */
	if (large.instructions * 100 <= small.instructions * percent &&
	    large.syscalls <= (small.syscalls + 1) * percent / 100 + SYSCALLS_SLACK)
		return true;
	if (!small.profile)
		return false;
	profile_path(small_path, small.profile);
	profile_path(large_path, large.profile);
	print_message("The limit is %.2f times. Run callgrind_annotate on %s and %s to see why.\n",
		      percent / 100.0, small_path, large_path);
	return false;
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
	return remove(path);
}

/* Returns the exit status of `program`. */
static int run_under_callgrind(const char *program, const char *directory)
{
	char out[PATH_MAX];
	const char *argv[] = {"valgrind",
			      "--tool=callgrind",
			      "--quiet",
			      "--vgdb=no",
			      "--read-inline-info=no",
			      "--collect-systime=yes",
			      out,
			      program,
			      NULL};
	int rc, status;
	pid_t pid;

	(void)snprintf(out, sizeof(out), "--callgrind-out-file=%s/profile", directory);
	rc = posix_spawnp(&pid, argv[0], NULL, NULL, (char **)argv, environ);
	if (rc != 0) {
		(void)fprintf(stderr,
			      "cannot run valgrind: %s; install it with deploy/deps --for unit\n",
			      strerror(rc));
		return EXIT_FAILURE;
	}
	if (waitpid(pid, &status, 0) < 0 || !WIFEXITED(status))
		return EXIT_FAILURE;
	return WEXITSTATUS(status);
}

void work_run_counted(char **argv)
{
	char directory[] = "/tmp/shoal-work-XXXXXX";
	int status;

	if (SANITIZED || getenv(PROFILES_VARIABLE))
		return;
	if (!mkdtemp(directory) || setenv(PROFILES_VARIABLE, directory, 1) < 0) {
		perror("cannot create a directory for the profiles");
		exit(EXIT_FAILURE);
	}
	status = run_under_callgrind(argv[0], directory);
	if (status != EXIT_FAILURE) /* Otherwise the profiles show where the work was done. */
		(void)nftw(directory, remove_entry, 2, FTW_DEPTH | FTW_PHYS);
	exit(status);
}
