/*
 * The syslog driver.
 *
 * The default format is that of syslog(3), and the others follow RFC 3164 and RFC 5424. A message
 * ends with a newline. RFC 5424 messages over TLS are also preceded by their length (RFC 5425,
 * section 4.3).
 */
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "runtime/logging/sink.h"

#define STAMP_MAX 64
#define NS_PER_US 1000

static struct {
	bool rfc3164, rfc5424, micro;
	struct buf origin; /* what follows the time */
} syslog_state;

static void syslog_init(const struct receiver *r)
{
	const char *format = str_or_empty(r->config->format), *tag = str_or_empty(r->config->tag);
	struct buf *b = &syslog_state.origin;

	tzset();
	syslog_state.rfc3164 = strcmp(format, "rfc3164") == 0;
	syslog_state.micro = strcmp(format, "rfc5424micro") == 0;
	syslog_state.rfc5424 = syslog_state.micro || strcmp(format, "rfc5424") == 0;
	buf_init(b, LIMIT_SPEC_JSON);
	if (syslog_state.rfc3164 || syslog_state.rfc5424)
		(void)buf_addf(b, " %s", sink_hostname());
	if (syslog_state.rfc5424) /* Docker repeats the tag as the message ID */
		(void)buf_addf(b, " %s %d %s - ", tag, (int)getpid(), tag);
	else
		(void)buf_addf(b, " %s[%d]: ", tag, (int)getpid());
}

/* Appends the local time, and before it the version if the format has one. */
static void syslog_add_time(struct buf *out, int64_t ns)
{
	time_t seconds = (time_t)(ns / NS_PER_SEC);
	char text[STAMP_MAX] = "";
	struct tm tm = {0};
	long east;

	(void)localtime_r(&seconds, &tm);
	(void)strftime(text, sizeof text, syslog_state.rfc5424 ? "1 %FT%T" : "%b %e %T", &tm);
	(void)buf_adds(out, text);
	if (!syslog_state.rfc5424)
		return;
	if (syslog_state.micro)
		(void)buf_addf(out, ".%06d", (int)(ns % NS_PER_SEC / NS_PER_US));
	east = tm.tm_gmtoff / 60;
	if (east)
		(void)buf_addf(out, "%c%02ld:%02ld", east < 0 ? '-' : '+', labs(east) / 60,
			       labs(east) % 60);
	else
		(void)buf_addc(out, 'Z');
}

static void syslog_encode(const struct receiver *r, const struct log_message *m, const char *text,
			  struct buf *out)
{
	auto_buf head = BUF_INIT(STAMP_MAX);

	(void)buf_addf(&head, "<%d>", (int)r->config->facility * 8 + sink_severity(m));
	syslog_add_time(&head, m->time_ns);
	if (syslog_state.rfc5424 && r->tls)
		(void)buf_addf(out, "%zu ", head.len + syslog_state.origin.len + m->len + 1);
	(void)buf_join(out, &head);
	(void)buf_join(out, &syslog_state.origin);
	(void)buf_add(out, text, m->len);
	(void)buf_addc(out, '\n');
}

const struct log_sink sink_syslog = {
	.name = "syslog",
	.local = (const char *const[]){"/dev/log", "/var/run/syslog", "/var/run/log", NULL},
	.skips_empty = true,
	.init = syslog_init,
	.encode = syslog_encode,
};
