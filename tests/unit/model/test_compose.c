/*
 * Tests of model/compose.
 *
 * Each document must produce the expected services, or an error with its position. The files come
 * from a table in memory.
 */
#include "unit/model/compose_rig.h"

#include <fcntl.h>

#include "base/file.h"
#include "base/limits/compose.h"
#include "base/limits/daemon.h"
#include "base/text/encoding.h"

/* Adds `lines` to a minimal service and checks that the service's JSON contains `part`. */
static void means(const char *lines, const char *part)
{
	auto_free char *text =
		xasprintf("services:\n  a:\n    image: i\n%s"
			  "networks: {n: {}}\nvolumes: {v: {}, w: {external: true}}\n"
			  "secrets: {s: {content: x}}\nconfigs: {c: {content: x}}\n",
			  lines);
	auto_buf json = BUF_INIT(LIMIT_JSON_BODY);
	struct made m;

	make_text(&m, text);
	assert_sound(&m);
	assert_int_equal(json_write(&service_spec_table, service(&m, "st_a"), &json), 0);
	if (!strstr(buf_text(&json), part))
		fail_msg("%s\nlacks %s:\n%s", lines, part, buf_text(&json));
	unmake(&m);
}

static const char *const service_rows[][2] = {
	{"", "\"Name\":\"st_a\""},
	{"", "\"com.docker.stack.image\":\"i\",\"com.docker.stack.namespace\":\"st\""},
	{"", "\"Networks\":[{\"Target\":\"st_default\",\"Aliases\":[\"a\"]"},
	{"    command: sh -c 'echo \"a b\"' \"c d\" e\\ f\n",
	 "\"Args\":[\"sh\",\"-c\",\"echo \\\"a b\\\"\",\"c d\",\"e f\"]"},
	{"    command: \"a\\vb\\fc \"\n", "\"Args\":[\"a\",\"b\",\"c\"]"},
	{"    entrypoint: [a, \"b c\"]\n", "\"Command\":[\"a\",\"b c\"]"},
	{"    environment: {B: 1, A: \"x y\", TAG: , NONE: }\n",
	 "\"Env\":[\"A=x y\",\"B=1\",\"NONE\",\"TAG=7\"]"},
	{"    environment: [B=2=3, TAG]\n", "\"Env\":[\"B=2=3\",\"TAG=7\"]"},
	{"    cpus: 0.5\n    mem_limit: 64M\n    pids_limit: 9\n",
	 "\"Limits\":{\"NanoCPUs\":500000000,\"MemoryBytes\":67108864,\"Pids\":9"},
	{"    cpus: 0.5\n    deploy: {resources: {limits: {cpus: '0.5', pids: 9}}}\n",
	 "\"NanoCPUs\":500000000,\"Pids\":9"},
	{"    mem_reservation: 8m\n", "\"Reservations\":{\"MemoryBytes\":8388608"},
	{"    cpu_quota: 150000\n    cpu_period: 100000\n", "\"NanoCPUs\":1500000000"},
	{"    mem_limit: 1m\n    memswap_limit: 3m\n", "\"SwapBytes\":2097152"},
	{"    memswap_limit: 1m\n    deploy: {resources: {limits: {memory: 1m}}}\n",
	 "\"SwapBytes\":0"},
	{"    mem_limit: 1m\n    memswap_limit: -1\n", "\"SwapBytes\":-1"},
	{"    mem_swappiness: 0\n", "\"MemorySwappiness\":0"},
	{"    network_mode: host\n", "\"Networks\":[{\"Target\":\"host\"}]"},
	{"    network_mode: default\n", "\"Networks\":[{\"Target\":\"bridge\"}]"},
	{"    network_mode: ${NONE:-}\n", "\"Networks\":[{\"Target\":\"st_default\""},
	{"    platform: linux/arm64/v8\n", "\"Constraints\":[\"node.platform.arch==aarch64\"]"},
	{"    platform: linux/x86_64\n    deploy: {placement: {constraints: "
	 "[node.role==worker]}}\n",
	 "\"node.platform.arch==x86_64\""},
	{"    deploy: {restart_policy: {condition: always}}\n", "\"Condition\":\"any\""},
	{"    deploy: {restart_policy: {condition: 'no'}}\n", "\"Condition\":\"none\""},
	{"    scale: 0\n", "{\"Replicated\":{\"Replicas\":0}}"},
	{"    privileged: true\n", "\"shoal.privileged\":\"true\""},
	{"    devices: [/dev/fuse, {source: /dev/a, permissions: r}]\n",
	 "\"shoal.devices\":\"/dev/fuse,/dev/a:/dev/a:r\""},
	{"    security_opt: ['no-new-privileges:true', 'label:disable']\n",
	 "\"NoNewPrivileges\":true"},
	{"    security_opt: ['seccomp:unconfined', apparmor=unconfined]\n",
	 "\"Seccomp\":{\"Mode\":\"unconfined\"},\"AppArmor\":{\"Mode\":\"disabled\"}"},
	{"    shm_size: 1m\n", "\"Target\":\"/dev/shm\",\"TmpfsOptions\":{\"SizeBytes\":1048576"},
	{"    deploy: {replicas: 3}\n", "{\"Replicated\":{\"Replicas\":3}}"},
	{"    deploy: {mode: global}\n", "\"Mode\":{\"Global\":{}}"},
	{"    deploy: {mode: replicated-job, replicas: 2}\n",
	 "{\"ReplicatedJob\":{\"MaxConcurrent\":2,\"TotalCompletions\":2}}"},
	{"    deploy: {endpoint_mode: dnsrr}\n", "\"Mode\":\"dnsrr\""},
	{"    deploy: {labels: [x=y]}\n", "\"x\":\"y\""},
	{"    deploy: {placement: {constraints: [node.role==worker]}}\n",
	 "\"Constraints\":[\"node.role==worker\"]"},
	{"    deploy: {placement: {preferences: [{spread: node.labels.z}]}}\n",
	 "\"SpreadDescriptor\":\"node.labels.z\""},
	{"    deploy: {resources: {limits: {cpus: '0.5', memory: 64M, pids: 9}}}\n",
	 "\"NanoCPUs\":500000000,\"MemoryBytes\":67108864,\"Pids\":9"},
	{"    deploy: {resources: {reservations: {generic_resources: "
	 "[{discrete_resource_spec: {kind: gpu, value: 2}}]}}}\n",
	 "{\"Kind\":\"gpu\",\"Value\":2}"},
	{"    deploy: {restart_policy: {condition: on-failure, max_attempts: 2}}\n",
	 "\"Condition\":\"on-failure\",\"MaxAttempts\":2"},
	{"    restart: \"no\"\n", "\"Condition\":\"none\""},
	{"    restart: on-failure:4\n", "\"Condition\":\"on-failure\",\"MaxAttempts\":4"},
	{"    deploy: {update_config: {parallelism: 2, order: start-first}}\n",
	 "\"Order\":\"start-first\""},
	{"    healthcheck: {test: curl x, interval: 1m30s}\n",
	 "\"Test\":[\"CMD-SHELL\",\"curl x\"],\"Interval\":90000000000"},
	{"    healthcheck: {disable: true}\n", "\"Test\":[\"NONE\"]"},
	{"    ports: [\"80\"]\n", "\"TargetPort\":80"},
	{"    ports: [\"8000-8001:90-91/udp\"]\n", "\"TargetPort\":91,\"PublishedPort\":8001,"},
	{"    ports: [{target: 80, published: 8080, mode: host}]\n", "\"PublishMode\":\"host\""},
	{"    volumes: [\"v:/data:ro\"]\n", "\"Source\":\"st_v\",\"Target\":\"/data\""},
	{"    volumes: [\"w:/data\"]\n", "\"Source\":\"w\""},
	{"    volumes: [\"../x:/y\"]\n", "\"Type\":\"bind\",\"Source\":\"/x\""},
	{"    volumes: [\"~/x:/y\"]\n", "\"Source\":\"/root/x\""},
	{"    volumes: [{type: tmpfs, target: /t, tmpfs: {size: 1m, mode: 0700}}]\n",
	 "\"SizeBytes\":1048576,\"Mode\":448"},
	{"    tmpfs: /run\n", "\"Type\":\"tmpfs\",\"Target\":\"/run\""},
	{"    tmpfs: ['/run:size=64m,mode=755,nosuid']\n",
	 "\"Target\":\"/run\",\"TmpfsOptions\":{\"SizeBytes\":67108864,\"Mode\":493}"},
	{"    tmpfs: ['/run:exec']\n", "\"Options\":[[\"exec\"]]"},
	{"    networks: {n: {aliases: [q]}}\n", "{\"Target\":\"st_n\",\"Aliases\":[\"q\",\"a\"]"},
	{"    secrets: [s]\n", "\"SecretName\":\"st_s\""},
	{"    configs: [{source: c, target: /etc/c, mode: 0400}]\n",
	 "\"Name\":\"/etc/c\",\"UID\":\"0\",\"GID\":\"0\",\"Mode\":256"},
	{"    configs: [{source: c, mode: 0o440}]\n", "\"Mode\":288"},
	{"    extra_hosts: [\"h:10.0.0.1\"]\n", "\"Hosts\":[\"10.0.0.1 h\"]"},
	{"    ulimits: {nofile: {soft: 1, hard: 2}}\n", "\"Soft\":1,\"Hard\":2"},
	{"    configs: [c]\n", "\"Name\":\"c\",\"UID\":\"0\""},
	{"    cap_add: [net_admin, CAP_CHOWN, NET_ADMIN]\n    cap_drop: [chown, MKNOD]\n",
	 "\"CapabilityAdd\":[\"CAP_CHOWN\",\"CAP_NET_ADMIN\"],\"CapabilityDrop\":["
	 "\"CAP_MKNOD\"]"},
	{"    cap_drop: [MKNOD, ALL]\n", "\"CapabilityDrop\":[\"ALL\"]"},
	{"    dns: 1.1.1.1\n", "\"Nameservers\":[\"1.1.1.1\"]"},
	{"    logging: {driver: json-file, options: {max-size: 1m}}\n",
	 "\"LogDriver\":{\"Name\":\"json-file\""},
	{"    stop_grace_period: 2s\n", "\"StopGracePeriod\":2000000000"},
	{"    init: true\n", "\"Init\":true"},
	{"    hostname: \"h${TAG}\"\n", "\"Hostname\":\"h7\""},
	{"    x-mine: {any: thing}\n", "\"Name\":\"st_a\""},
};

static void keys_become_a_service(void **state)
{
	for (size_t i = 0; i < ARRAY_LEN(service_rows); i++)
		means(service_rows[i][0], service_rows[i][1]);
}

#define A "services:\n  a:\n    image: i\n"

static void what_is_wrong_is_said_with_its_place(void **state)
{
	refuses("", "c.yml:1:1: the file is empty");
	refuses("a: [", "c.yml:2:1: this is not valid YAML");
	refuses("a:\n\tb: 1\n", "c.yml:2:1: this line is indented with a tab");
	refuses("a: 1\na: 2\n", "c.yml:2:1: duplicate key a");
	refuses("a: *b\n", "c.yml:1:4: the alias *b refers to an undefined anchor");
	refuses("a: &b [*b]\n", "the alias *b refers to an undefined anchor");
	refuses("a: 1\n---\nb: 1\n", "more than one document");
	refuses("{}", "there are no services");
	refuses("services: {a: {}}", "the service a has no image");
	refuses(A "    pid: host\n", "c.yml:4:10: pid is not supported");
	refuses(A "    wrong: true\n", "c.yml:4:12: unknown key wrong");
	refuses(A "    network_mode: service:b\n",
		"network_mode is not supported with \"service:b\": use host or bridge");
	refuses(A "    volumes: [{type: bind, source: '${X:-}', target: /x}]\n",
		"a bind mount must have a source");
	refuses(A "    network_mode: none\n", "network_mode is not supported with \"none\"");
	refuses(A "    network_mode: host\n    networks: [default]\n", "exclude each other");
	refuses(A "    platform: wasi/wasm\n", "platform is not supported with \"wasi/wasm\"");
	refuses(A "    platform: linux/amd64/v3\n", "platform is not supported with");
	refuses(A "    platform: linux/amd64/v3\n", "without a variant");
	refuses(A "    cpu_quota: 5000\n    cpu_period: 10000\n",
		"cpu_period is not supported with");
	refuses(A "    cpu_quota: 5000\n    cpus: 2\n", "have different values");
	refuses(A "    memswap_limit: 1m\n", "set mem_limit to at most that value");
	refuses(A "    memswap_limit: 1m\n    mem_limit: 2m\n", "set mem_limit to at most");
	refuses(A "    tty: perhaps\n", "tty: perhaps is not a boolean");
	refuses(A "    ports: [\"localhost:80:80\"]\n", "invalid port");
	refuses(A "    ports: [\"0\"]\n", "invalid port 0:");
	refuses(A "    ports: [\"1-70000\"]\n", "invalid port 1-70000:");
	refuses(A "    volumes: [\"v:/x\"]\n", "v is not declared");
	refuses(A "    volumes: [\"/v:/x:rp\"]\n", "unknown option rp");
	refuses(A "    networks: [other]\n", "other is not declared");
	refuses(A "    tmpfs: ['/t:owner=5']\n", "tmpfs: /t: invalid tmpfs option \"owner=5\"");
	refuses(A "    command: \"a 'b\"\n", "unterminated quote");
	refuses(A "    deploy: {mode: global, replicas: 2}\n", "replicas cannot be used with");
	refuses(A "    deploy: {replicas: 100001}\n", "is not between 0 and 100000");
	refuses(A "    deploy: {resources: {reservations: {devices: [a]}}}\n",
		"devices is not supported");
	refuses(A "    hostname: ${X:?say it}\n", "c.yml:4:15: required variable X is missing");
	refuses(A "    hostname: ${X\n", "missing closing brace");
	refuses(A "    env_file: none\n", "cannot read /dir/none");
	refuses(A "    extends: b\n", "there is no service b");
	refuses("services:\n  a: {extends: b}\n  b: {extends: a}\n", "extends forms a cycle");
	refuses(A "secrets: {s: {file: a, content: b}}\n", "exactly one of");
	refuses(A "models: {x: {}}\n", "models is not supported");
}

static void all_problems_are_told_at_once(void **state)
{
	struct made m;

	make_text(&m, A "    pid: host\n    ipc: host\n    build: .\n    container_name: x\n");
	assert_int_equal(m.p.problems.n, 2);
	assert_int_equal(m.p.warnings.n, 1);
	assert_non_null(strstr(m.p.warnings.v[0], "build is ignored"));
	unmake(&m);
}

static void the_host_network_warns_about_ports(void **state)
{
	static const char *const rows[][2] = {
		{"ports: ['80:80', '81']", NULL},
		{"deploy: {update_config: {order: start-first}}", "use stop-first"},
		{"deploy: {replicas: 2}", "max_replicas_per_node"},
		{"deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}", NULL},
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		auto_free char *text = xasprintf(A "    network_mode: host\n    %s\n", rows[i][0]);
		struct made m;

		make_text(&m, text);
		assert_int_equal(m.p.problems.n, 0);
		assert_int_equal(service(&m, "st_a")->endpoint->ports.n, 0);
		assert_int_equal(m.p.warnings.n, rows[i][1] != NULL);
		if (rows[i][1])
			assert_non_null(strstr(m.p.warnings.v[0], rows[i][1]));
		unmake(&m);
	}
}

static void anchors_aliases_and_merge_keys(void **state)
{
	struct made m;

	make_text(&m, "x-a: &a {image: i, hostname: h, tty: true}\nx-b: &b {user: u, image: j}\n"
		      "services:\n  one: {<<: *a, hostname: own}\n  two: {<<: [*b, *a]}\n");
	assert_sound(&m);
	assert_string_equal(service(&m, "st_one")->task.container->hostname, "own");
	assert_true(service(&m, "st_one")->task.container->tty);
	assert_string_equal(service(&m, "st_two")->task.container->image, "j");
	assert_string_equal(service(&m, "st_two")->task.container->user, "u");
	unmake(&m);
}

static void files_go_over_one_another(void **state)
{
	static const struct memory_file files[] = {
		{"a.yml", "services:\n  a:\n    image: i\n    command: [x, y]\n"
			  "    environment: [A=1, B=1]\n    ports: [\"80\"]\n    cap_add: [X]\n"
			  "    volumes: [\"/a:/t\", \"/b:/u\"]\n    hostname: h\n    user: u\n"},
		{"b.yml", "services:\n  a:\n    command: [z]\n    environment: {B: 2}\n"
			  "    ports: [\"80\", \"81\"]\n    cap_add: !override [Y]\n"
			  "    volumes: [\"/c:/t\"]\n    hostname: !reset null\n"},
		{NULL, NULL},
	};
	const struct container_spec *c;
	struct made m;

	make(&m, files, NULL);
	assert_sound(&m);
	c = service(&m, "st_a")->task.container;
	assert_int_equal(c->args.n, 1);
	assert_string_equal(c->env.v[0], "A=1");
	assert_string_equal(c->env.v[1], "B=2");
	assert_int_equal(service(&m, "st_a")->endpoint->ports.n, 2);
	assert_int_equal(c->cap_add.n, 1);
	assert_string_equal(c->cap_add.v[0], "CAP_Y");
	assert_int_equal(c->mounts.n, 2);
	assert_string_equal(c->mounts.v[0].source, "/c");
	assert_null(c->hostname);
	assert_string_equal(c->user, "u");
	unmake(&m);
}

static void reset_removes_a_service(void **state)
{
	static const struct memory_file files[] = {
		{"a.yml", "services:\n  a: {image: i}\n  b: {image: i}\n  c: !reset null\n"},
		{"b.yml", "services:\n  b: !reset null\n  d: !reset\n"},
		{NULL, NULL},
	};
	struct made m;

	make(&m, files, NULL);
	assert_sound(&m);
	assert_int_equal(m.s.services.n, 1);
	unmake(&m);
}

static void services_extend_others(void **state)
{
	static const struct memory_file files[] = {
		{"a.yml", "services:\n  a: {extends: {file: sub/o.yml, service: b}, user: me}\n"},
		{"/dir/sub/o.yml", "services:\n  b: {extends: c, volumes: [\"./d:/d\"]}\n"
				   "  c: {image: deep, env_file: e}\n"},
		{"/dir/sub/e", "export A='$x' # c\nB=\"l\\n$TAG\"\n# c\n\nC=a b # c\nD=$B.\nTAG\n"},
		{NULL, NULL},
	};
	const struct container_spec *c;
	struct made m;

	make(&m, files, NULL);
	assert_sound(&m);
	c = service(&m, "st_a")->task.container;
	assert_string_equal(c->image, "deep");
	assert_string_equal(c->user, "me");
	assert_string_equal(c->mounts.v[0].source, "/dir/sub/d");
	assert_int_equal(c->env.n, 5);
	assert_string_equal(c->env.v[0], "A=$x");
	assert_string_equal(c->env.v[1], "B=l\n7");
	assert_string_equal(c->env.v[2], "C=a b");
	assert_string_equal(c->env.v[3], "D=l\n7.");
	assert_string_equal(c->env.v[4], "TAG=7");
	unmake(&m);
}

static void profiles_choose_services(void **state)
{
	static const struct memory_file files[] = {
		{"a.yml", "services:\n  a: {image: i}\n  b: {image: i, profiles: [p]}\n"},
		{NULL, NULL}};
	struct made m;

	make(&m, files, NULL);
	assert_int_equal(m.s.services.n, 1);
	unmake(&m);
	make(&m, files, "p");
	assert_int_equal(m.s.services.n, 2);
	unmake(&m);
	make(&m, files, "*");
	assert_int_equal(m.s.services.n, 2);
	unmake(&m);
}

static void dot_env_is_below_the_environment(void **state)
{
	static const struct memory_file files[] = {
		{"a.yml", "services: {a: {image: \"$MORE:$TAG\"}}"},
		{"/dir/.env", "MORE=m\nTAG=no\n"},
		{NULL, NULL}};
	struct made m;

	make(&m, files, NULL);
	assert_sound(&m);
	assert_string_equal(service(&m, "st_a")->task.container->image, "m:7");
	unmake(&m);
}

static void variables(void **state)
{
	static const char *const rows[][2] = {
		{"$TAG-${TAG}", "7-7"},
		{"$$TAG", "$TAG"},
		{"${NO:-d}", "d"},
		{"${NO-d}", "d"},
		{"${EMPTY:-d}", "d"},
		{"${EMPTY-d}", ""},
		{"${TAG:+alt}", "alt"},
		{"${EMPTY:+alt}", ""},
		{"${EMPTY+alt}", "alt"},
		{"${NO+alt}", ""},
		{"${TAG:?why}", "7"},
		{"${EMPTY?why}", ""},
		{"${NO:-${TAG}x}", "7x"},
		{"${NO:-${B:-$$}}", "$"},
		{"a$NO.b", "a.b"},
		{"${TAG:-${NO:?x}}", "7"},
		{"${NO:-$2y$05$}", "$2y$05$"},
		{"test $? ^(.*)$", "test $? ^(.*)$"},
	};
	struct strmap env = {0};

	strmap_set(&env, "TAG", "7");
	strmap_set(&env, "EMPTY", "");
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		auto_buf b = BUF_INIT(100);
		struct err e = ERR_INIT;

		assert_ok(compose_expand(rows[i][0], COMPOSE_SYNTAX_CURRENT, &env, NULL, &b, &e),
			  &e);
		assert_string_equal(buf_text(&b), rows[i][1]);
	}
	strmap_done(&env);
}

static void a_raw_env_file_is_taken_literally(void **state)
{
	static const struct memory_file files[] = {
		{"c.yml", "services: {a: {image: i, env_file: [{path: vars, format: raw}]}}"},
		{"/dir/vars", "# a comment\r\n\r\n A='$TAG' # b \r\nTAG\nUNSET\nB=\"="},
		{NULL, NULL}};
	const struct strs *env;
	struct made m;

	make(&m, files, NULL);
	assert_sound(&m);
	env = &service(&m, "st_a")->task.container->env;
	assert_int_equal(env->n, 3);
	assert_string_equal(env->v[0], "A='$TAG' # b ");
	assert_string_equal(env->v[1], "B=\"=");
	assert_string_equal(env->v[2], "TAG=7");
	unmake(&m);
}

static void the_sections_are_named_and_labelled(void **state)
{
	struct made m;

	make_text(&m, A
		  "    networks: [n, o, e]\nnetworks:\n  n: {driver_opts: {k: v}, ipam: "
		  "{config: [{subnet: 10.9.0.0/24}]}}\n  o: {name: other}\n  e: {external: true}\n"
		  "configs:\n  c: {content: \"$TAG\"}\n  e: {environment: TAG, name: q}\n"
		  "secrets: {s: {external: true}}\n");
	assert_sound(&m);
	assert_int_equal(m.s.networks.n, 2);
	assert_string_equal(m.s.networks.v[0].name, "st_n");
	assert_string_equal(m.s.networks.v[0].driver, "overlay");
	assert_string_equal(m.s.networks.v[0].ipam.config.v[0].subnet, "10.9.0.0/24");
	assert_string_equal(strmap_get(&m.s.networks.v[0].labels, STACK_LABEL), "st");
	assert_string_equal(m.s.networks.v[1].name, "other");
	assert_int_equal(m.s.external_networks.n, 1);
	assert_string_equal(m.s.external_networks.v[0], "e");
	assert_int_equal(m.s.secrets.n, 0);
	assert_int_equal(m.s.configs.n, 2);
	assert_string_equal(m.s.configs.v[1].name, "q");
	assert_memory_equal(m.s.configs.v[0].data.p, "7", 1);
	unmake(&m);
}

static void the_nodes_own_network_has_no_aliases(void **state)
{
	struct made m;

	make_text(&m, A "    networks: [h]\nnetworks:\n  h: {external: true, name: host}\n");
	assert_sound(&m);
	assert_int_equal(m.s.services.v[0].task.networks.n, 1);
	assert_string_equal(m.s.services.v[0].task.networks.v[0].target, "host");
	assert_int_equal(m.s.services.v[0].task.networks.v[0].aliases.n, 0);
	unmake(&m);
}

/* Limits */

static void deep(struct buf *b, unsigned n)
{
	buf_adds(b, "x-a: ");
	for (unsigned i = 0; i < n; i++)
		buf_adds(b, "[");
	for (unsigned i = 0; i < n; i++)
		buf_adds(b, "]");
	buf_adds(b, "\n" A);
}

static void the_depth_is_bounded(void **state)
{
	auto_buf b = BUF_INIT(LIMIT_COMPOSE_FILE);
	struct made m;

	deep(&b, LIMIT_COMPOSE_DEPTH);
	make_text(&m, buf_text(&b));
	assert_sound(&m);
	unmake(&m);
	buf_reset(&b);
	deep(&b, LIMIT_COMPOSE_DEPTH + 1);
	refuses(buf_text(&b), "nested more than 64 levels deep");
}

static void aliases_are_counted_in_full(void **state)
{
	auto_buf b = BUF_INIT(LIMIT_COMPOSE_FILE);

	buf_adds(&b, "x-0: &a0 [1,1,1,1,1,1,1,1,1,1]\n");
	for (int i = 1; i < 9; i++) {
		buf_addf(&b, "x-%d: &a%d [", i, i);
		for (int k = 0; k < 10; k++)
			buf_addf(&b, "%s*a%d", k ? "," : "", i - 1);
		buf_adds(&b, "]\n");
	}
	refuses(buf_text(&b), "more than 100000 values");
}

static void lists_and_services_are_bounded(void **state)
{
	auto_buf b = BUF_INIT(LIMIT_COMPOSE_FILE);
	struct made m;

	buf_adds(&b, "x-a: [");
	for (unsigned i = 0; i <= LIMIT_COMPOSE_LIST; i++)
		buf_adds(&b, "1,");
	buf_adds(&b, "]\n" A);
	refuses(buf_text(&b), "more than 2048 entries");
	buf_reset(&b);
	buf_adds(&b, "services:\n");
	for (unsigned i = 0; i < LIMIT_COMPOSE_SERVICES; i++)
		buf_addf(&b, "  s%u: {image: i}\n", i);
	make_text(&m, buf_text(&b));
	assert_sound(&m);
	assert_int_equal(m.s.services.n, LIMIT_COMPOSE_SERVICES);
	unmake(&m);
	buf_adds(&b, "  more: {image: i}\n");
	refuses(buf_text(&b), "at most 1000 services");
}

static void problems_and_variables_are_bounded(void **state)
{
	auto_buf b = BUF_INIT(LIMIT_COMPOSE_FILE);
	struct made m;

	buf_adds(&b, A);
	for (unsigned i = 0; i < LIMIT_COMPOSE_PROBLEMS + 5; i++)
		buf_addf(&b, "    no%u: 1\n", i);
	make_text(&m, buf_text(&b));
	assert_int_equal(m.p.problems.n, LIMIT_COMPOSE_PROBLEMS + 1);
	unmake(&m);
	buf_reset(&b);
	buf_adds(&b, A "    user: ");
	for (unsigned i = 0; i < LIMIT_COMPOSE_NESTED + 1; i++)
		buf_adds(&b, "${N:-");
	for (unsigned i = 0; i < LIMIT_COMPOSE_NESTED + 1; i++)
		buf_adds(&b, "}");
	buf_adds(&b, "\n");
	refuses(buf_text(&b), "nested more than 16 levels deep");
}

/* Accepted input */

/*
 * Many files spell out defaults or settings without effect. These are accepted without a warning.
 */
static void what_asks_for_nothing_is_taken(void **state)
{
	static const char *const lines[] = {
		"userns_mode: host\n    labels: {shoal.userns: host}",
		"userns_mode: ''",
		"privileged: false",
		"devices: []",
		"security_opt:",
		"pid: ''",
		"ipc: private",
		"mem_limit: 0",
		"scale: 1\n    deploy: {mode: global}",
		"pids_limit: -1",
		"shm_size: 64M",
		"runtime: runc",
		"network_mode: ",
		"links: []",
		"gpus: []",
		"oom_kill_disable: false",
		"volumes: ['a:/b:cached', '/a:/c:ro,z', '/a:/d:Z']",
		"ports: ['0.0.0.0:80:80']",
		"ports: [':80:80']",
		"ports: ['::80']",
		"ports: [{target: 80, host_ip: 0.0.0.0}]",
		"volumes: [{type: bind, source: /a, target: /b, bind: {selinux: z}}]",
	};
	static const char *const requests[] = {
		"userns_mode: keep-id",
		"privileged: maybe",
		"devices: [nvidia.com/gpu=all]",
		"devices: ['/dev/a,/dev/b']",
		"devices: /dev/fuse",
		"security_opt: ['label=type:x']",
		"security_opt: [apparmor=custom]",
		"security_opt: [no-new-privileges=maybe]",
		"security_opt: [seccomp=missing.json]",
		"label_file: missing",
		"pre_start: [{command: x}]",
		"shm_size: large",
		"scale: -1",
		"scale: 2\n    deploy: {replicas: 3}",
		"scale: 2\n    deploy: {mode: global}",
		"cpus: 1\n    deploy: {resources: {limits: {cpus: 2}}}",
		"privileged: true\n    labels: {shoal.privileged: 'false'}",
		"pid: host",
		"volumes: ['a:/b:fast']",
		"ipc: host",
		"ports: [{target: 80, mode: host, host_ip: 127.0.0.1}]",
	};

	for (size_t i = 0; i < ARRAY_LEN(lines); i++) {
		auto_free char *file = xasprintf("services:\n  a:\n    image: i\n    %s\n"
						 "volumes: {a: {}}\n",
						 lines[i]);
		struct made m;

		make_text(&m, file);
		assert_sound(&m);
		assert_int_equal(m.p.warnings.n, 0);
		unmake(&m);
	}
	for (size_t i = 0; i < ARRAY_LEN(requests); i++) {
		auto_free char *file = xasprintf("services:\n  a:\n    image: i\n    %s\n"
						 "volumes: {a: {}}\n",
						 requests[i]);

		refuses(file, "c.yml:4:");
	}
}

/* Ports merge by published port, target and protocol. The later file's entry wins. */
static void a_port_goes_over_the_same_port(void **state)
{
	static const struct {
		const char *below, *above;
		size_t n;
	} rows[] = {
		{"'8080:80'", "{target: 80, published: 8080, mode: host}", 1},
		{"'8080:80/tcp'", "'8080:80'", 1},
		{"{target: 80, published: '8080', protocol: udp}", "'8080:80/udp'", 1},
		{"'80'", "{target: 80, mode: host}", 1},
		{"'8080:80'", "'8081:80'", 2},
		{"'8080:80'", "'8080:80/udp'", 2},
		{"'8080:80', '443:443'", "'443:443'", 2},
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		auto_free char *below =
			xasprintf("services: {a: {image: i, ports: [%s]}}", rows[i].below);
		auto_free char *above = xasprintf("services: {a: {ports: [%s]}}", rows[i].above);
		const struct memory_file files[] = {
			{"c.yml", below}, {"d.yml", above}, {NULL, NULL}};
		struct made m;

		make(&m, files, NULL);
		assert_sound(&m);
		assert_int_equal(service(&m, "st_a")->endpoint->ports.n, rows[i].n);
		if (strstr(rows[i].above, "host"))
			assert_int_equal(service(&m, "st_a")->endpoint->ports.v[0].mode,
					 PUBLISH_HOST);
		unmake(&m);
	}
}

/* Byte order marks, CRLF and UTF-16 are accepted, and invalid UTF-8 is rejected. */
static void other_encodings(void **state)
{
	static const struct {
		const char *env, *want; /* the expected variable or error */
	} rows[] = {
		{"\xef\xbb\xbf"
		 "A=1\r\n",
		 "A=1"},
		{"A=\xc3\xa9\n", "A=\xc3\xa9"},
		{"B=1\nA=\xe9\n", "/dir/vars:2: this line is not UTF-8"},
	};
	char utf16[] = "\xff\xfe"
		       "A\0=\0\xe9\0\x3d\xd8\x00\xde\n";
	struct buf text = BUF_INIT(100);
	struct err e = ERR_INIT;

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		const struct memory_file files[] = {
			{"c.yml", "services: {a: {image: i, env_file: vars}}"},
			{"/dir/vars", rows[i].env},
			{NULL, NULL}};
		struct made m;

		make(&m, files, NULL);
		if (m.p.problems.n)
			assert_non_null(strstr(m.p.problems.v[0], rows[i].want));
		else
			assert_string_equal(service(&m, "st_a")->task.container->env.v[0],
					    rows[i].want);
		assert_int_equal(m.p.problems.n, i == 2);
		unmake(&m);
	}
	refuses("services:\n  a:\n    image: caf\xe9\n", "c.yml:3: this line is not UTF-8");
	(void)buf_add(&text, utf16, sizeof utf16); /* the final NUL completes the last character */
	assert_ok(encoding_to_utf8("f", &text, &e), &e);
	assert_string_equal(buf_text(&text), "A=\xc3\xa9\xf0\x9f\x98\x80\n");
	buf_done(&text);
	(void)buf_add(&text, "a\n\0b", 4);
	assert_int_equal(encoding_to_utf8("f", &text, &e), -EINVAL);
	assert_string_equal(e.msg, "f:2: this line contains a NUL byte");
	buf_done(&text);
}

/*
 * compose_keys.txt has one document for each key in the Compose schema. An unsupported key must be
 * rejected or ignored by name, and never reported as unknown.
 */
static void each_key_is_known(void **state)
{
	auto_buf text = BUF_INIT(LIMIT_FILE_SMALL);
	size_t rows = 0;
	char *at, *line;

	assert_int_equal(file_read_at(AT_FDCWD, TEST_DIR "/compose_keys.txt", &text), 0);
	for (at = text.p; (line = strsep(&at, "\n"));) {
		struct made m;

		if (!*line)
			continue;
		make_text(&m, line);
		assert_null(strstr(m.e.msg, "unknown key"));
		STRS_EACH (problem, &m.p.problems)
			if (strstr(problem, "unknown key"))
				fail_msg("%s: %s", line, problem);
		unmake(&m);
		rows++;
	}
	assert_true(rows > 300);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(keys_become_a_service),
		TEST(what_is_wrong_is_said_with_its_place),
		TEST(all_problems_are_told_at_once),
		TEST(the_host_network_warns_about_ports),
		TEST(anchors_aliases_and_merge_keys),
		TEST(files_go_over_one_another),
		TEST(reset_removes_a_service),
		TEST(services_extend_others),
		TEST(profiles_choose_services),
		TEST(dot_env_is_below_the_environment),
		TEST(variables),
		TEST(a_raw_env_file_is_taken_literally),
		TEST(the_sections_are_named_and_labelled),
		TEST(the_nodes_own_network_has_no_aliases),
		TEST(the_depth_is_bounded),
		TEST(aliases_are_counted_in_full),
		TEST(lists_and_services_are_bounded),
		TEST(problems_and_variables_are_bounded),
		TEST(what_asks_for_nothing_is_taken),
		TEST(a_port_goes_over_the_same_port),
		TEST(other_encodings),
		TEST(each_key_is_known),
	};

	return RUN_TESTS(tests);
}
