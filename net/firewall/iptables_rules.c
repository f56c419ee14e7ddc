/*
 * Parses the rules that `iptables -S` prints. See iptables_rules.h and iptables-extensions(8).
 */
#include "net/firewall/iptables_rules.h"

#include <ctype.h>
#include <string.h>

#include "base/mem.h"
#include "base/table/table.h"

/* Appends the words of one line, and returns the next line. A quoted word becomes "?". */
static const char *line_split(const char *at, struct strs *ret)
{
	while (*(at += strspn(at, " ")) && *at != '\n') {
		size_t n = strcspn(at, " \n");

		if (*at != '"') {
			*LIST_ADD(ret) = xstrndup(at, n);
			at += n;
			continue;
		}
		for (at++; *at && *at != '"'; at++)
			at += *at == '\\' && at[1];
		at += *at == '"';
		strs_add(ret, "?");
	}
	return at + (*at == '\n');
}

/* Returns whether `word` is in the list, whose entries each have a space before and after them. */
static bool is_one_of(const char *word, const char *list)
{
	auto_free char *entry = xasprintf(" %s ", word);

	return strstr(list, entry);
}

static json_t *interface_value(char *text)
{
	char *last = text + strlen(text) - 1;

	if (*last == '+')
		*last = '*';
	return json_string(text);
}

static json_t *prefix_value(char *text)
{
	const char *address = strsep(&text, "/");

	if (!text || text[strspn(text, "0123456789")]) /* a mask with gaps has no length */
		return NULL;
	return json_pack("{s:{s:s,s:i}}", "prefix", "addr", address, "len",
			 (int)strtol(text, NULL, 10));
}

static json_t *ports_value(char *text)
{
	json_t *all = json_array();

	for (char *item; (item = strsep(&text, ","));) {
		int first = (int)strtol(item, &item, 10);

		json_array_append_new(
			all, json_pack("{s:[i,i]}", "range", first,
				       *item == ':' ? (int)strtol(item + 1, NULL, 10) : first));
	}
	return all;
}

static json_t *names_value(char *text)
{
	json_t *all = json_array();

	for (char *c = text; *c; c++)
		*c = (char)tolower((unsigned char)*c);
	for (const char *item; (item = strsep(&text, ","));)
		json_array_append_new(all, json_string(item));
	return all;
}

/* Returns the match for an option, or NULL if the evaluator has none. It modifies `value`. */
static json_t *match_new(const char *family, const char *option, char *value, bool negated)
{
	json_t *left, *right;

	if (is_one_of(option, " -i -o ")) {
		left = json_pack("{s:{s:s}}", "meta", "key",
				 option[1] == 'i' ? "iifname" : "oifname");
		right = interface_value(value);
	} else if (strcmp(option, "-p") == 0 && isalpha((unsigned char)*value)) {
		left = json_pack("{s:{s:s}}", "meta", "key", "l4proto");
		right = json_string(value);
	} else if (is_one_of(option, " -s -d ")) {
		left = json_pack("{s:{s:s,s:s}}", "payload", "protocol", family, "field",
				 option[1] == 's' ? "saddr" : "daddr");
		right = prefix_value(value);
	} else if (is_one_of(option, " --dport --dports ")) {
		left = json_pack("{s:{s:s,s:s}}", "payload", "protocol", "th", "field", "dport");
		right = ports_value(value);
	} else if (is_one_of(option, " --ctstate --state ")) {
		left = json_pack("{s:{s:s}}", "ct", "key", "state");
		right = names_value(value);
	} else if (strcmp(option, "--dst-type") == 0) {
		left = json_pack("{s:{s:s,s:[s]}}", "fib", "result", "type", "flags", "daddr");
		right = names_value(value);
	} else if (strcmp(option, "--rt-type") == 0) {
		left = json_pack("{s:{s:s,s:s}}", "exthdr", "name", "rt", "field", "type");
		right = json_integer(strtol(value, NULL, 10));
	} else {
		return NULL;
	}
	return json_pack("{s:{s:s,s:o,s:o}}", "match", "op", negated ? "!=" : "==", "left", left,
			 "right", right);
}

/* A target such as LOG is treated as an empty chain, so the packet continues after it. */
static json_t *target_new(const char *option, const char *name)
{
	static const char *const verdicts[][2] = {{"ACCEPT", "accept"}, {"DROP", "drop"},
						  {"REJECT", "reject"}, {"RETURN", "return"},
						  {"NFQUEUE", "queue"}, {"SYNPROXY", "queue"}};

	for (size_t i = 0; i < ARRAY_LEN(verdicts); i++)
		if (strcmp(name, verdicts[i][0]) == 0)
			return json_pack("{s:n}", verdicts[i][1]);
	return json_pack("{s:{s:s}}", option[1] == 'g' ? "goto" : "jump", "target", name);
}

/* Returns the statements of a rule, whose words begin with "-A CHAIN". */
static json_t *statements_new(const char *family, const struct strs *words)
{
	json_t *all = json_array();

	for (size_t i = 2; i + 1 < words->n; i++) {
		const char *option = words->v[i];
		char *value = words->v[i + 1];
		json_t *match;

		if (is_one_of(option, " -j -g ")) {
			json_array_append_new(all, target_new(option, value));
			break;
		}
		if (strcmp(option, "!") == 0)
			continue;
		/* These modules match every packet unless one of their options follows. */
		if (strcmp(option, "--comment") == 0 ||
		    (strcmp(option, "-m") == 0 &&
		     is_one_of(value, " tcp udp multiport conntrack state addrtype comment "))) {
			i++;
			continue;
		}
		match = match_new(family, option, value, strcmp(words->v[i - 1], "!") == 0);
		i += match != NULL;
		json_array_append_new(all, match ? match : json_object());
	}
	return all;
}

json_t *iptables_rules_parse(const char *family, const char *text)
{
	json_t *all = json_array();

	while (*text) {
		struct strs w = {0};

		text = line_split(text, &w);
		if (w.n == 3 && strcmp(w.v[0], "-P") == 0 && is_one_of(w.v[1], " INPUT OUTPUT "))
			json_array_append_new(
				all, json_pack("{s:{s:s,s:s,s:s,s:s,s:s}}", "chain", "family",
					       family, "table", "filter", "name", w.v[1], "hook",
					       *w.v[1] == 'I' ? "input" : "output", "policy",
					       strcmp(w.v[2], "DROP") == 0 ? "drop" : "accept"));
		else if (w.n > 2 && strcmp(w.v[0], "-A") == 0)
			json_array_append_new(all,
					      json_pack("{s:{s:s,s:s,s:s,s:o}}", "rule", "family",
							family, "table", "filter", "chain", w.v[1],
							"expr", statements_new(family, &w)));
		strs_done(&w);
	}
	return all;
}
