/*
 * What to tell the user when a run ends early.
 *
 * A run may be killed at any point, so a signal need not unwind it. The handler prints a text that
 * was prepared when the phases last changed, and then lets the signal end the process.
 */
#include <signal.h>
#include <stdatomic.h>
#include <string.h>

#include "base/limits/daemon.h"
#include "cli/migrate/migrate.h"
#include "cli/text.h"

static const int advice_signals[] = {SIGINT, SIGTERM, SIGHUP};
static struct sigaction advice_before[ARRAY_LEN(advice_signals)];
static _Atomic(char *) advice_text;

static void advice_print(void)
{
	const char *text = atomic_load(&advice_text);
	ssize_t ignored = write(STDOUT_FILENO, text, strlen(text));

	(void)ignored;
}

static void advice_on_signal(int number)
{
	advice_print();
	(void)raise(number);
}

void advice_update(const struct migration *m)
{
	bool back = flag_true(m->flags, "rollback");
	auto_buf text = BUF_INIT(LIMIT_JSON_BODY);
	auto_buf stacks = BUF_INIT(LIMIT_JSON_BODY);
	const char *last = "";

	(void)buf_addf(&text, "\nThe %s is incomplete.\n", back ? "rollback" : "migration");
	MOVES_EACH (v, m) {
		if (v->phase == MOVE_NEW)
			continue;
		if (!move_is_finished(v))
			(void)buf_addf(
				&text, "Service %s %s.\n", v->name,
				v->phase == MOVE_COPIED
					? "is stopped on Docker, and may not run on Shoal yet"
					: "may be down on both Docker and Shoal");
		if (strcmp(v->stack, last) != 0)
			(void)buf_addf(&stacks, " %s", v->stack);
		last = v->stack;
	}
	if (!back && !stacks.len)
		(void)buf_adds(&text, "It has left no service stopped.\n");
	(void)buf_adds(&text, "To resume, run the command again.\n");
	/* Without the names, a rollback would also return the stacks that have moved. */
	if (!back && stacks.len)
		(void)buf_addf(&text,
			       "To go back, keep its flags and replace the names of stacks with: "
			       "--rollback%s\n",
			       buf_text(&stacks));
	free(atomic_exchange(&advice_text, text_plain_lines(buf_text(&text))));
}

void advice_begin(const struct migration *m)
{
	const struct sigaction action = {.sa_handler = advice_on_signal, .sa_flags = SA_RESETHAND};

	advice_update(m);
	for (size_t i = 0; i < ARRAY_LEN(advice_signals); i++)
		if (sigaction(advice_signals[i], NULL, &advice_before[i]) == 0 &&
		    advice_before[i].sa_handler != SIG_IGN) /* as under nohup */
			(void)sigaction(advice_signals[i], &action, NULL);
}

void advice_end(bool print)
{
	for (size_t i = 0; i < ARRAY_LEN(advice_signals); i++)
		(void)sigaction(advice_signals[i], &advice_before[i], NULL);
	if (print)
		advice_print();
	free(atomic_exchange(&advice_text, NULL));
}
