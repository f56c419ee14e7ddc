/*
 * shoal-sim-container: the command line of the simulation of the container life cycle.
 *
 * It runs each seed in a separate process, and prints the seeds that fail. See README.md.
 */
#include <fcntl.h>
#include <getopt.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/file.h"
#include "base/mem.h"
#include "sim/container/rig.h"

#define PATIENCE_S 60 /* for loops in which no virtual time passes */

struct args {
	unsigned long long first, last;
	const char *fault;
	bool expect;  /* succeed at the first seed that the injected bug fails */
	bool covered; /* fail unless every request was tried in every phase and stage */
	bool trace, twice, inside;
};

/* It is shared with the process that runs a seed. */
struct result {
	char failure[sizeof rig.sim.failure];
	uint64_t digest;
	struct coverage coverage; /* of all seeds */
};

static const char usage[] =
	"usage: shoal-sim-container --seeds A..B [--fault NAME [--expect]]\n"
	"                           [--covered] [--trace] [--twice] [--inside]\n";

static bool args_parse(int argc, char **argv, struct args *a)
{
	static const struct option options[] = {
		{"seeds", required_argument, NULL, 's'}, {"fault", required_argument, NULL, 'f'},
		{"expect", no_argument, NULL, 'e'},      {"covered", no_argument, NULL, 'c'},
		{"trace", no_argument, NULL, 't'},       {"twice", no_argument, NULL, '2'},
		{"inside", no_argument, NULL, 'i'},      {0},
	};
	char *end = NULL;
	int c;

	while ((c = getopt_long(argc, argv, "", options, NULL)) != -1) {
		if (c == '?')
			return false;
		if (c == 's')
			a->first = a->last = strtoull(optarg, &end, 10);
		if (c == 's' && strncmp(end, "..", 2) == 0)
			a->last = strtoull(end + 2, &end, 10);
		if (c == 'f')
			a->fault = optarg;
		a->expect = a->expect || c == 'e';
		a->covered = a->covered || c == 'c';
		a->trace = a->trace || c == 't';
		a->twice = a->twice || c == '2';
		a->inside = a->inside || c == 'i';
	}
	return end && !*end && a->first && a->first <= a->last && flaw_select(a->fault);
}

static void run_inside(const struct args *a, uint64_t seed, struct result *ret)
{
	closefrom(STDERR_FILENO + 1);
	sim_init(&rig.sim, &(struct sim_options){.seed = seed, .trace = a->trace});
	rig.coverage = &ret->coverage;
	history_run();
	memcpy(ret->failure, rig.sim.failure, sizeof ret->failure);
	ret->digest = rig.sim.digest;
}

/* Returns whether the seed passes. Assertions abort, and a crashed daemon's memory is not freed. */
static bool run_apart(const struct args *a, uint64_t seed, struct result *ret)
{
	int status = 0;
	pid_t pid;

	*ret->failure = '\0';
	(void)fflush(NULL);
	pid = a->inside ? 0 : fork();
	if (pid == 0 && !a->inside)
		(void)alarm(PATIENCE_S);
	if (pid == 0)
		run_inside(a, seed, ret);
	if (pid == 0 && !a->inside)
		_exit(0);
	if (pid < 0 || (pid > 0 && waitpid(pid, &status, 0) < 0))
		(void)snprintf(ret->failure, sizeof ret->failure, "cannot run: %s",
			       strerror(errno));
	else if (WIFSIGNALED(status))
		(void)snprintf(ret->failure, sizeof ret->failure, "killed by signal %d (%s)",
			       WTERMSIG(status), strsignal(WTERMSIG(status)));
	else if (WEXITSTATUS(status) != 0)
		(void)snprintf(ret->failure, sizeof ret->failure, "exited with %d",
			       WEXITSTATUS(status));
	(void)dir_remove(AT_FDCWD, rig.directory, NULL);
	return !*ret->failure;
}

static bool run_seed(const struct args *a, uint64_t seed, struct result *ret)
{
	uint64_t digest;

	if (!run_apart(a, seed, ret) || !a->twice)
		return !*ret->failure;
	digest = ret->digest;
	if (run_apart(a, seed, ret) && ret->digest != digest)
		(void)snprintf(ret->failure, sizeof ret->failure,
			       "the second run differs from the first");
	return !*ret->failure;
}

/* Returns whether the seed passes without the injected bug, which therefore caused the failure. */
static bool is_by_flaw(const struct args *a, uint64_t seed, struct result *shared)
{
	struct result with = *shared;
	bool ret;

	(void)flaw_select(NULL);
	ret = run_seed(a, seed, shared);
	(void)flaw_select(a->fault);
	*shared = with;
	return ret;
}

/* Prints the requests that were never tried in a stage or phase. Returns the lowest count. */
static unsigned long long coverage_row(const unsigned long long *counts, const char *where)
{
	unsigned long long least = ULLONG_MAX;

	for (enum request_kind kind = 0; kind < REQUEST_CHOICES; kind++) {
		least = MIN_OF(least, counts[kind]);
		if (!counts[kind])
			(void)printf("never tried: %s in %s\n", request_names[kind], where);
	}
	return least;
}

static bool coverage_is_complete(const struct coverage *c)
{
	unsigned long long least = ULLONG_MAX;

	for (int i = 0; i < STAGES + PHASE_COUNT; i++) {
		auto_free char *where = i < STAGES ? xasprintf("the stage %s", stage_names[i])
						   : xasprintf("phase %d", i - STAGES);
		unsigned long long n =
			coverage_row(i < STAGES ? c->stages[i] : c->phases[i - STAGES], where);

		least = MIN_OF(least, n);
	}
	(void)printf(
		"each of %d requests was tried at least %llu times in each of %d phases and %d "
		"stages\n",
		REQUEST_CHOICES, least, PHASE_COUNT, STAGES);
	return least > 0;
}

static int run_all(const struct args *a, struct result *shared)
{
	unsigned long long failed = 0;

	for (unsigned long long seed = a->first; seed <= a->last; seed++) {
		if (run_seed(a, seed, shared) || (a->expect && !is_by_flaw(a, seed, shared)))
			continue;
		(void)printf("seed %llu: %s\n", seed, shared->failure);
		if (a->expect)
			return 0;
		failed++;
	}
	(void)printf("%llu seeds, %llu failed\n", a->last - a->first + 1, failed);
	return (a->covered && !coverage_is_complete(&shared->coverage)) || failed || a->expect;
}

int main(int argc, char **argv)
{
	static char directory[64];
	struct result *shared;
	struct args a = {0};

	if (!args_parse(argc, argv, &a) || (a.inside && (a.first != a.last || a.twice))) {
		(void)fputs(usage, stderr);
		return 2;
	}
	shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1,
		      0);
	if (shared == MAP_FAILED)
		return 1;
	/* Prefer a tmpfs, because the database syncs its files. */
	(void)snprintf(directory, sizeof directory, "%s/shoal-sim-%d",
		       access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp", (int)getpid());
	rig.directory = directory;
	return run_all(&a, shared);
}
