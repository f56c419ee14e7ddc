/*
 * shoal-sim-operator: the command line of the simulation of an operator's work.
 *
 * It runs each seed in a separate process and prints the checks that fail. A seed always replays
 * exactly.
 */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/crypt/crypto.h"
#include "base/log.h"
#include "sim/operator/flaws.h"
#include "sim/operator/result.h"

#define PATIENCE_S 60 /* catches loops in which no virtual time passes */

struct args {
	uint64_t first, last;
	const char *expect; /* exit with 0 at the first seed that fails this check */
	bool trace, keep_going, twice, inside, data, follow, life, backups, impact, rollbacks;
};

static const char usage[] =
	"usage: shoal-sim-operator --seeds A..B [--keep-going] [--fault NAME] [--expect CHECK]\n"
	"                          [--trace] [--twice] [--inside] [--data] [--follow] [--life]\n"
	"                          [--backups] [--impact] [--rollbacks]\n";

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
		{"seeds", required_argument, NULL, 's'},  {"fault", required_argument, NULL, 'f'},
		{"expect", required_argument, NULL, 'e'}, {"keep-going", no_argument, NULL, 'k'},
		{"trace", no_argument, NULL, 't'},        {"twice", no_argument, NULL, '2'},
		{"inside", no_argument, NULL, 'i'},       {"data", no_argument, NULL, 'd'},
		{"follow", no_argument, NULL, 'w'},       {"life", no_argument, NULL, 'l'},
		{"backups", no_argument, NULL, 'b'},      {"impact", no_argument, NULL, 'm'},
		{"rollbacks", no_argument, NULL, 'r'},    {0},
	};
	int c, rc = -EINVAL;

	while ((c = getopt_long(argc, argv, "", options, NULL)) != -1) {
		if (c == 's')
			rc = parse_seeds(optarg, a);
		else if (c == 'e')
			a->expect = optarg;
		else if (c == '?' || (c == 'f' && !flaw_select(optarg)))
			return -EINVAL;
		a->keep_going = a->keep_going || c == 'k' || c == 'e';
		a->trace = a->trace || c == 't';
		a->data = a->data || c == 'd';
		a->follow = a->follow || c == 'w';
		a->life = a->life || c == 'l';
		a->backups = a->backups || c == 'b';
		a->impact = a->impact || c == 'm';
		a->rollbacks = a->rollbacks || c == 'r';
		a->twice = a->twice || c == '2';
		a->inside = a->inside || c == 'i';
	}
	return a->inside && a->first != a->last ? -EINVAL : rc;
}

static void run_once(const struct args *a, uint64_t seed, struct history_result *shared)
{
	const struct history_options options = {.seed = seed,
						.trace = a->trace,
						.data = a->data,
						.follow = a->follow,
						.life = a->life,
						.backups = a->backups,
						.impact = a->impact,
						.rollbacks = a->rollbacks,
						.keep_going = a->keep_going};
	char *failure = shared->failures[CHECK_SIMULATION];
	const size_t size = sizeof shared->failures[0];
	int status;
	pid_t pid;

	memset(shared, 0, sizeof *shared);
	if (a->inside) {
		history_run(&options, shared);
		return;
	}
	(void)fflush(NULL);
	pid = fork();
	if (pid == 0) {
		(void)alarm(PATIENCE_S);
		history_run(&options, shared);
		_exit(0);
	}
	if (pid < 0 || waitpid(pid, &status, 0) < 0)
		(void)snprintf(failure, size, "cannot run: %s", strerror(errno));
	else if (WIFSIGNALED(status))
		(void)snprintf(failure, size, "killed by signal %d (%s)", WTERMSIG(status),
			       strsignal(WTERMSIG(status)));
	else if (WEXITSTATUS(status) != 0)
		(void)snprintf(failure, size, "exited with %d", WEXITSTATUS(status));
}

static void run_seed(const struct args *a, uint64_t seed, struct history_result *shared)
{
	uint64_t digest;

	run_once(a, seed, shared);
	if (!a->twice || a->inside)
		return;
	digest = shared->digest;
	run_once(a, seed, shared);
	if (shared->digest != digest)
		(void)snprintf(shared->failures[CHECK_SIMULATION], sizeof shared->failures[0],
			       "the second run differs from the first");
}

/* Prints and counts the seed's failures. Returns whether it has any. */
static bool failures_print(uint64_t seed, const struct history_result *r, uint64_t counts[CHECKS])
{
	bool any = false;

	for (enum check c = 0; c < CHECKS; c++) {
		if (!r->failures[c][0])
			continue;
		any = true;
		counts[c]++;
		(void)printf("seed %" PRIu64 ": ", seed);
		if (check_promise(c))
			(void)printf("promise %u, ", check_promise(c));
		(void)printf("%s: %s\n", check_name(c), r->failures[c]);
	}
	return any;
}

static int run_all(const struct args *a, struct history_result *shared)
{
	uint64_t counts[CHECKS] = {0}, failed = 0, commands = 0;

	for (uint64_t seed = a->first; seed <= a->last; seed++) {
		run_seed(a, seed, shared);
		commands += shared->commands;
		failed += failures_print(seed, shared, counts);
		for (enum check c = 0; a->expect && c < CHECKS; c++)
			if (counts[c] && strcmp(check_name(c), a->expect) == 0)
				return 0;
	}
	for (enum check c = 0; c < CHECKS; c++)
		if (counts[c])
			(void)printf("%6" PRIu64 " %s\n", counts[c], check_name(c));
	(void)printf("%" PRIu64 " seeds, %" PRIu64 " failed, %" PRIu64 " commands\n",
		     a->last - a->first + 1, failed, commands);
	return failed > 0 || a->expect;
}

int main(int argc, char **argv)
{
	struct history_result *shared;
	uint8_t digest[SHA256_LEN];
	struct args a = {0};

	if (parse(argc, argv, &a) < 0) {
		(void)fputs(usage, stderr);
		return 2;
	}
	log_set_level(LOG_LEVEL_ERROR);
	shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1,
		      0);
	if (shared == MAP_FAILED)
		return 1;
	crypto_sha256("", 0, digest); /* initialises OpenSSL once for all seeds */
	return run_all(&a, shared);
}
