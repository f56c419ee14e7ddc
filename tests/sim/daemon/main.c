/*
 * shoal-sim-daemon: the command line of the daemon simulation.
 *
 * It runs each seed in a separate process and prints the seeds that fail. A seed always replays
 * exactly.
 *
 *   shoal-sim-daemon --seeds A..B [--steps N] [--fault NAME [--expect]]
 *                    [--without KIND | --only KIND] [--trace] [--twice] [--inside] [--impact]
 */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/crypt/crypto.h"
#include "base/file.h"
#include "base/mem.h"
#include "sim/daemon/flaws.h"
#include "sim/daemon/history.h"

#define PATIENCE_S 60

struct args {
	uint64_t first, last;
	int steps;   /* number of actions and faults; if negative, the seed decides */
	bool expect; /* the injected bug must be detected: exit 0 at the first seed that it fails */
	bool trace, twice, inside, impact;
	const char *without, *only;
	char folder[40];
};

static const char usage[] =
	"usage: shoal-sim-daemon --seeds A..B [--steps N] [--fault NAME [--expect]]\n"
	"                        [--without KIND | --only KIND] [--trace] [--twice] [--inside]\n"
	"                        [--impact]\n";

static int parse_seeds(const char *text, struct args *a)
{
	char *end;

	errno = 0;
	a->first = a->last = strtoull(text, &end, 10);
	if (end != text && strncmp(end, "..", 2) == 0) {
		text = end + 2;
		a->last = strtoull(text, &end, 10);
	}
	return end == text || *end || errno || a->last < a->first ? -EINVAL : 0;
}

static int parse(int argc, char **argv, struct args *a)
{
	static const struct option options[] = {
		{"seeds", required_argument, NULL, 's'},
		{"steps", required_argument, NULL, 'n'},
		{"fault", required_argument, NULL, 'f'},
		{"expect", no_argument, NULL, 'e'},
		{"trace", no_argument, NULL, 't'},
		{"twice", no_argument, NULL, '2'},
		{"inside", no_argument, NULL, 'i'},
		{"without", required_argument, NULL, 'w'},
		{"impact", no_argument, NULL, 'm'},
		{"only", required_argument, NULL, 'o'},
		{0},
	};
	int c, rc = -EINVAL;

	while ((c = getopt_long(argc, argv, "", options, NULL)) != -1) {
		if (c == 's')
			rc = parse_seeds(optarg, a);
		else if (c == 'n')
			a->steps = (int)strtol(optarg, NULL, 10);
		else if (c == 'f' && !(flaw = flaw_named(optarg)))
			return -EINVAL;
		else if (c == 'w')
			a->without = optarg;
		else if (c == 'o')
			a->only = optarg;
		else if (c == '?')
			return -EINVAL;
		a->expect = a->expect || c == 'e';
		a->impact = a->impact || c == 'm';
		a->trace = a->trace || c == 't';
		a->twice = a->twice || c == '2';
		a->inside = a->inside || c == 'i';
	}
	return rc;
}

static void run_one(const struct args *a, uint64_t seed, struct history_result *ret)
{
	struct history_options options = {.seed = seed,
					  .steps = a->steps,
					  .trace = a->trace,
					  .impact = a->impact,
					  .without = a->without,
					  .only = a->only,
					  .folder = a->folder};

	memset(ret, 0, sizeof *ret);
	if (mkdir(a->folder, 0700) < 0) {
		(void)snprintf(ret->failure, sizeof ret->failure, "cannot create %s: %s", a->folder,
			       strerror(errno));
		return;
	}
	history_run(&options, ret);
}

/* Runs the seed in a child process, because assertions abort and killed daemons leak memory. */
static void run_apart(const struct args *a, uint64_t seed, struct history_result *shared)
{
	int status;
	pid_t pid;

	memset(shared, 0, sizeof *shared);
	(void)fflush(NULL);
	pid = fork();
	if (pid == 0) {
		(void)alarm(PATIENCE_S); /* catches loops in which no virtual time passes */
		run_one(a, seed, shared);
		_exit(0);
	}
	if (pid < 0 || waitpid(pid, &status, 0) < 0)
		(void)snprintf(shared->failure, sizeof shared->failure, "cannot run: %s",
			       strerror(errno));
	else if (WIFSIGNALED(status))
		(void)snprintf(shared->failure, sizeof shared->failure, "killed by signal %d (%s)",
			       WTERMSIG(status), strsignal(WTERMSIG(status)));
	else if (WEXITSTATUS(status) != 0)
		(void)snprintf(shared->failure, sizeof shared->failure, "exited with %d",
			       WEXITSTATUS(status));
	(void)dir_remove(AT_FDCWD, a->folder, NULL);
}

static void run_seed(const struct args *a, uint64_t seed, struct history_result *shared)
{
	uint64_t digest;

	if (a->inside) {
		run_one(a, seed, shared);
		(void)dir_remove(AT_FDCWD, a->folder, NULL);
		return;
	}
	run_apart(a, seed, shared);
	if (!a->twice || shared->failure[0])
		return;
	digest = shared->digest;
	run_apart(a, seed, shared);
	if (!shared->failure[0] && shared->digest != digest)
		(void)snprintf(shared->failure, sizeof shared->failure,
			       "the second run differs from the first");
}

/* Returns true if the seed passes without the injected bug, which therefore caused the failure. */
static bool is_by_flaw(const struct args *a, uint64_t seed, struct history_result *shared)
{
	struct history_result with = *shared;
	enum flaw was = flaw;
	bool ret;

	flaw = FLAW_NONE;
	run_seed(a, seed, shared);
	flaw = was;
	ret = !shared->failure[0];
	*shared = with;
	return ret;
}

static int run_all(const struct args *a, struct history_result *shared)
{
	unsigned long long acknowledged = 0, failed = 0, ran = 0;

	for (uint64_t seed = a->first; seed <= a->last; seed++) {
		run_seed(a, seed, shared);
		acknowledged += shared->acknowledged;
		ran += !shared->left_out;
		if (!shared->failure[0])
			continue;
		if (a->expect && !is_by_flaw(a, seed, shared))
			continue;
		failed++;
		(void)printf("seed %llu (%s): %s\n", (unsigned long long)seed,
			     shared->about ? shared->about : "nothing", shared->failure);
		(void)fflush(stdout);
		if (a->expect)
			return 0;
	}
	(void)printf("%llu seeds, %llu failed, %llu writes acknowledged\n", ran, failed,
		     acknowledged);
	return failed > 0 || a->expect;
}

/* Initialises OpenSSL once before forking, because that takes longer than many histories. */
static void crypto_warm(void)
{
	uint8_t digest[SHA256_LEN];

	crypto_sha256("", 0, digest);
}

int main(int argc, char **argv)
{
	struct args a = {.steps = -1};
	struct history_result *shared;

	if (parse(argc, argv, &a) < 0) {
		(void)fputs(usage, stderr);
		return 2;
	}
	shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1,
		      0);
	if (shared == MAP_FAILED)
		return 1;
	/* Prefer a tmpfs: the run creates many small files. */
	(void)snprintf(a.folder, sizeof a.folder, "%s/shoal-sim-%d",
		       access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp", (int)getpid());
	crypto_warm();
	return run_all(&a, shared);
}
