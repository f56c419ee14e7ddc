/*
 * Tests for builder/plan/plan.h: the step, the history entry and the errors of each instruction.
 */
#include "unit/builder/plan/planning.h"

#define SHA256 "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

/* Checks that the plan of these instructions, after a FROM and a WORKDIR, contains `part`. */
static void has(const char *instructions, const char *part)
{
	auto_free char *text = xasprintf("FROM a\nWORKDIR /w\nARG V=v\n%s", instructions);
	auto_planning t = {0};

	(void)planned(&t, text);
	json_has(&plan_table, &t.plan, part);
}

static void fails(const char *instruction, const char *why)
{
	auto_free char *text = xasprintf("FROM a AS base\nFROM a\n%s", instruction);
	auto_planning t = {0};

	refused(&t, text, why);
	assert_true(strstr(t.e.msg, "Dockerfile:3: ") == t.e.msg ||
		    strstr(t.e.msg, "dockerfile parse error on line 3: ") == t.e.msg);
	assert_int_equal(t.lines.first, 3);
}

static void the_configuration_and_history_are_buildkits(void **state)
{
	auto_planning t = {0};
	const struct plan_stage *stage;

	strmap_set(&t.request.labels, "l", "given");
	stage = planned(&t, "FROM a\nMAINTAINER A <a@b>\nENV P=\"80 53/UDP\"\nEXPOSE 9-10 $P\n"
			    "LABEL l=1 'a b'=\"c d\"\nVOLUME [\"/a\", \"/b\"]\nUSER u:g\n"
			    "WORKDIR /\nWORKDIR /a/\nSTOPSIGNAL INT\nSHELL [\"/s\", \"-c\"]\n"
			    "HEALTHCHECK --interval=90s --retries=3 CMD a\nENTRYPOINT a \"b\"\n"
			    "CMD [\"\\n\"]\nONBUILD USER x\n");
	STEPS_ARE(&t, history,
		  "MAINTAINER A <a@b>|ENV P=80 53/UDP|"
		  "EXPOSE map[10/tcp:{} 53/udp:{} 80/tcp:{} 9/tcp:{}]|LABEL l=1 a b=c d|"
		  "VOLUME [/a /b]|USER u:g|WORKDIR /|WORKDIR /a/|STOPSIGNAL INT|SHELL [/s -c]|"
		  "HEALTHCHECK &{[\"CMD-SHELL\" \"a\"] \"1m30s\" \"0s\" \"0s\" \"0s\" '\\x03'}|"
		  "ENTRYPOINT [\"/s\" \"-c\" \"a \\\"b\\\"\"]|CMD [\"\\n\"]|");
	STEPS_ARE(&t, name, "[1/3] FROM full/a|[2/3] WORKDIR /a/|");
	json_has(&plan_table, &t.plan, "'mkdir':{'path':'/a','user':'u:g'}");
	json_has(&image_run_table, &stage->config.config,
		 "'WorkingDir':'/a/','Labels':{'a b':'c d','l':'given'}");
	json_has(&image_run_table, &stage->config.config,
		 "'OnBuild':['USER x'],'ArgsEscaped':true}");
	assert_string_equal(stage->config.author, "A <a@b>");
}

static void run_has_several_forms(void **state)
{
	has("RUN echo \"$V\" $N", "'args':['/bin/sh','-c','echo \\'$V\\' $N'],"
				  "'env':['PATH=/bin','V=v'],'cwd':'/w'");
	has("RUN echo \"$V\" $N", "'name':'[3/3] RUN echo \\'v\\' $N'");
	has("RUN [\"a\", \"$V\"]", "'args':['a','$V']");
	has("RUN [ -e a ]", "'args':['/bin/sh','-c','[ -e a ]']");
	has("RUN <<-E\n\ta\n\t# b \\\n\tE\n", "'args':['/bin/sh','-c','a\\n# b \\\\\\n']");
	has("RUN <<E\n#!/bin/x\na\nE", "'/dev/pipes/E'],'env':['PATH=/bin','V=v'],'cwd':'/w',"
				       "'script':{'name':'E','content':'#!/bin/x\\na\\n'}},"
				       "'name':'[3/3] RUN <<E (#!/bin/x...)'");
	has("RUN a <<A && b << 'B'\n1\nA\n2\nB\n", "'a <<A && b << 'B'\\n1\\nA\\n2\\nB']");
	has("RUN echo $((1 << 2)) '<<A' <<<b\nUSER u", "'User':'u'");
	has("RUN --network=none a", "'network':'none'");
}

static void entitlements_are_checked(void **state)
{
	auto_planning t = {.request.run = {.allow_host_network = true, .allow_insecure = true}};

	json_has(&plan_run_table,
		 planned(&t, "FROM a\nRUN --network=host --security=insecure a")->steps.v[0].run,
		 "'network':'host','insecure':true");
	fails("RUN --network=host a", "network.host is not allowed");
	fails("RUN --security=insecure a", "security.insecure is not allowed");
}

static void mounts_have_defaults(void **state)
{
	auto_planning t = {0};

	has("RUN --mount=src=$V,dst=d,rw a",
	    "[{'type':'bind','target':'/w/d','input':{'kind':'source','index':0},'source':'/v'}]");
	has("RUN --mount=type=cache,target=/c/,sharing=Locked,uid=1 a",
	    "'id':'/c','sharing':'locked','mode':493,'uid':1}");
	has("RUN --mount=type=cache a", "'target':'/w','id':'.'");
	has("RUN --mount=type=tmpfs,target=/t,size=1k a", "'target':'/t','mode':1023,'size':1024}");
	has("RUN --mount=required,type=secret,id=a/s a",
	    "'target':'/run/secrets/s','id':'a/s','read_only':true,'required':true,'mode':256}");
	has("RUN --mount=type=secret,id=s,env=S a", "[{'type':'secret','id':'s','env':'S',");
	has("RUN --mount=type=secret,target=/a/s a", "'target':'/a/s','id':'s',");
	has("RUN --mount=type=ssh a", "'SSH_AUTH_SOCK=/run/buildkit/ssh_agent.0']");
	has("RUN --mount=type=ssh --mount=type=ssh,id=b a", "ssh_agent.1','id':'b',");
	has("RUN --mount='type=tmpfs,\"target=/a,b\"' a", "'target':'/a,b'");
	strmap_set(&t.request.args, "BUILDKIT_CACHE_MOUNT_NS", "ns");
	json_has(&plan_run_table,
		 planned(&t, "FROM a\nRUN --mount=type=cache,id=i,dst=/c a")->steps.v[0].run,
		 "'id':'ns/i'");
}

static void copies_have_sources_and_a_destination(void **state)
{
	has("COPY a b .", "'dest':'/w/'");
	has("COPY a ../b", "'dest':'/b'");
	has("COPY [\"a b\", \"/c d/.\"]", "'path':'a b'}],'dest':'/c d/'");
	has("COPY --link --parents --chown=$V --chmod=u+x --exclude=a --exclude=b x/./* /",
	    "'chown':'v','chmod':'u+x','exclude':['a','b'],'link':true,'parents':true}");
	has("COPY --link --chown=$V --chmod=644 $V d/",
	    "'history':'COPY --chown=v --chmod=644 v d/ # buildkit'");
	has("COPY ./b/ /a ../a c/**/d /", "'sources':[{'kind':'context','paths':['a','b','c']}]");
	has("COPY a /\nCOPY . /", "'sources':[{'kind':'context'}]");
	has("COPY <<A <<-'B' /\n'$V'\nA\n\t$V\n\tB\n",
	    "{'name':'A','content':''v'\\n'}},{'file':{'name':'B','content':'$V\\n'}}]");
	has("ADD a.tar /", "'path':'a.tar','unpack':true}");
	has("ADD --unpack=false a.tar /", "'path':'a.tar'}");
	has("ADD --checksum=" SHA256 " http://h/d/a%20b?c /",
	    "'filename':'a b','checksum':'sha256:");
	has("ADD --unpack http://h/%2e%2e /", "'path':'*','unpack':true}");
	has("ADD http://h/ /", "'filename':'__unnamed__'");
	has("ADD --keep-git-dir git@h:r.git#v1 /",
	    "{'kind':'git','location':'git@h:r.git#v1','keep_git_dir':true}");
	has("ADD https://h/r.git#v1:d /", "'kind':'git'");
	has("COPY icon@2x.png github.com/a /", "'paths':['github.com/a','icon@2x.png']");
}

static void credentials_in_urls_are_not_shown(void **state)
{
	auto_planning t = {0};

	(void)planned(&t, "FROM scratch\nADD https://u:pw@h/a?token ssh://git@h/r#v1 /");
	assert_string_equal(t.plan.sources.v[0].location, "https://u:pw@h/a?token");
	STEPS_ARE(&t, name, "[1/1] ADD https://xxxxx@h/a ssh://git@h/r#v1 /|");
	STEPS_ARE(&t, instruction, "FROM scratch|ADD https://xxxxx@h/a ssh://git@h/r#v1 /|");
	STEPS_ARE(&t, history, "ADD https://xxxxx@h/a ssh://git@h/r#v1 / # buildkit|");
}

static void errors_have_a_line_and_advice(void **state)
{
	static const char *const cases[][2] = {
		{"cpoy a b", "unknown instruction: cpoy; did you mean COPY?"},
		{"  && make", "end it with a backslash"},
		{"RUN\xc2\xa0make", "no-break space"},
		{"RUN caf\xe9", "not UTF-8"},
		{"COPY --form=a b c", "unknown COPY flag: --form; did you mean from?"},
		{"COPY --from base b c", "write --from=VALUE"},
		{"COPY --link --link b c", "duplicate flag"},
		{"COPY --link=yes b c", "true or false"},
		{"COPY a", "at least two arguments"},
		{"COPY --from=$A a b", "variable expansion is not supported for --from"},
		{"COPY --from=2 a b", "invalid stage index 2"},
		{"COPY --from=missing a b", "no such image: missing"},
		{"COPY --from=Bsae a b", "did you mean base?"},
		{"COPY --chmod=10000 a b", "invalid chmod"},
		{"COPY http://h/a b", "use ADD"},
		{"COPY a <<E\nE", "heredoc as a destination"},
		{"COPY <<../E /\n../E", "file name"},
		{"ADD --checksum=" SHA256 " a b", "requires HTTP(S) or Git"},
		{"ADD --checksum=md5:0 http://h/a b", "unsupported checksum"},
		{"RUN <<E\n E", "unterminated heredoc"},
		{"RUN []", "at least one argument"},
		{"RUN --device=a a", "--device is not supported"},
		{"RUN --network=bridge a", "invalid network mode"},
		{"RUN --mount=type=cahce a", "did you mean cache?"},
		{"RUN --mount=traget=/a a", "did you mean target?"},
		{"RUN --mount=type=cache a", "needs a target"},
		{"RUN --mount=target=/ a", "invalid mount target"},
		{"RUN --mount=target=/a,mode=1 a", "unexpected key 'mode' for mount type 'bind'"},
		{"RUN --mount=type=secret a", "needs an id or a target"},
		{"RUN --mount=type=ssh,uid=-1 a", "invalid value"},
		{"CMD [\"a\", 1]", "only strings"},
		{"SHELL /bin/sh -c", "JSON form"},
		{"ARG A = 1", "names can not be blank"},
		{"HEALTHCHECK --interval=5 CMD a", "such as 30s"},
		{"FROM a # comment", "one or three arguments"},
		{"FROM a AS 1st", "invalid name for build stage"},
		{"FROM $NONE", "should not be blank"},
	};
	auto_planning t = {0};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++)
		fails(cases[i][0], cases[i][1]);
	refused(&t, "", "cannot be empty");
	refused(&t, "# nothing\nARG A", "Dockerfile has no stage to build");
	refused(&t, "ENV A=1\nFROM a", "put a FROM instruction before ENV");
	refused(&t, "# escape=x\nFROM a", "parse error on line 1: invalid escape token");
	refused(&t, "# escape=`\n# escape=`\nFROM a", "line 2: only one escape");
	refused(&t, "FROM a\n\nENV A=1 \\\n# comment\n B\n", "can't find =");
	assert_int_equal(t.lines.first, 3);
	assert_int_equal(t.lines.last, 5);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_configuration_and_history_are_buildkits),
		TEST(run_has_several_forms),
		TEST(entitlements_are_checked),
		TEST(mounts_have_defaults),
		TEST(copies_have_sources_and_a_destination),
		TEST(credentials_in_urls_are_not_shown),
		TEST(errors_have_a_line_and_advice),
	};

	return RUN_TESTS(tests);
}
