/*
 * Tests of the results of a stack's versions, and of the rollbacks that depend on them.
 */
#include "unit/manager/stack/stack_release_rig.h"

#include "manager/rules/update/service_history.h"
#include "manager/rules/update/service_images.h"

#define JOB(value)                                                                  \
	"'Mode':{'ReplicatedJob':{}}," TASK("'RestartPolicy':{'Condition':'none'}," \
					    "'ContainerSpec':{'Env':['V=" value "']}")
#define AFTER(name) "'Labels':{'" DEPENDS_LABEL "':'shop_" name ":service_healthy'},"
#define NGINX(build) CONTAINER("'Image':'nginx@" build "'")

static void a_rollback_skips_failed_versions_and_repeating_it_changes_nothing(void **state)
{
	release(1, DEPLOYMENT_SUCCEEDED);
	release(2, DEPLOYMENT_SUCCEEDED);
	release(3, DEPLOYMENT_FAILED);
	release(4, DEPLOYMENT_PROGRESSING);
	release(5, DEPLOYMENT_FAILED);
	assert_history("1:succeeded 2:succeeded 3:failed 4:superseded 5:failed");
	for (int i = 0; i < 2; i++) {
		assert_done(restore("ci", 0));
		assert_string_equal(web()->env.v[0], "V=2");
		assert_true(result->version == 6 && result->restores == 2 && result->changed == !i);
	}
	conclude("shop_web", DEPLOYMENT_SUCCEEDED);
	assert_fails(restore("ci", 0), -EINVAL, "nothing was changed");
	assert_history("1:succeeded 2:succeeded 3:failed 4:superseded 5:rolled-back 6:succeeded");
	assert_done(restore("ci", 3));
	assert_true(warned("version 3 of stack shop has failed"));
	conclude("shop_web", DEPLOYMENT_FAILED);
	assert_done(restore("ci", 0));
	assert_string_equal(web()->env.v[0], "V=2");
}

static void a_rollback_is_refused_if_all_earlier_versions_have_failed(void **state)
{
	release(1, DEPLOYMENT_FAILED);
	release(2, DEPLOYMENT_FAILED);
	assert_fails(restore("ci", 0), -ENOENT, "none of its earlier versions has succeeded");
}

static void an_unfinished_rollback_still_rules_out_what_it_has_undone(void **state)
{
	release(1, DEPLOYMENT_SUCCEEDED);
	release(2, DEPLOYMENT_SUCCEEDED);
	assert_done(restore("ci", 0));
	release(4, DEPLOYMENT_FAILED);
	assert_done(restore("ci", 0));
	assert_string_equal(web()->env.v[0], "V=1");
}

static void the_last_good_version_outlasts_any_number_of_failures(void **state)
{
	release(1, DEPLOYMENT_SUCCEEDED);
	pin("shop_web", BUILD_A);
	for (unsigned i = 2; i <= 2 * LIMIT_STACK_VERSIONS; i++)
		release(i, DEPLOYMENT_FAILED);
	assert_int_equal(store_count(store, KIND_STACK_VERSION), LIMIT_STACK_VERSIONS);
	assert_fails(restore("ci", 5), -ENOENT, "and the last good one");
	assert_done(restore("ci", 0));
	assert_string_equal(web()->env.v[0], "V=1");
	assert_string_equal(template_of("shop_web")->images.all.v[0].id, BUILD_A);
	conclude("shop_web", DEPLOYMENT_SUCCEEDED);
	release(0, DEPLOYMENT_SUCCEEDED);
	assert_null(stack_version_find(store, "shop", 1));
	assert_done(submit("ci", CONTROL_STACK_REMOVE));
	assert_int_equal(store_count(store, KIND_STACK_VERSION), 0);
}

static void what_another_client_deployed_becomes_a_version(void **state)
{
	release(1, DEPLOYMENT_SUCCEEDED);
	update_alone("V=docker");
	conclude("shop_web", DEPLOYMENT_SUCCEEDED);
	release(3, DEPLOYMENT_FAILED);
	assert_history("1:succeeded 2:succeeded 3:failed");
	assert_done(restore("ci", 0));
	assert_string_equal(web()->env.v[0], "V=docker");
	conclude("shop_web", DEPLOYMENT_SUCCEEDED);
	release(5, DEPLOYMENT_SUCCEEDED);
	update_alone("V=broken");
	conclude("shop_web", DEPLOYMENT_FAILED);
	assert_done(restore("ci", 0));
	assert_string_equal(web()->env.v[0], "V=5");
	assert_history("1:succeeded 2:succeeded 3:rolled-back 4:succeeded 5:succeeded "
		       "6:rolled-back 7:progressing");
}

static void another_clients_ready_tasks_count_before_their_verdict(void **state)
{
	struct task *t = object_new(KIND_TASK, "task", 1);

	release(1, DEPLOYMENT_SUCCEEDED);
	update_alone("V=docker");
	t->service = xstrdup(id_of("shop_web"));
	t->template_version = service_of("shop_web")->template_version;
	t->desired = t->status.state = TASK_RUNNING;
	put(NULL, &t->o);
	release(3, DEPLOYMENT_FAILED);
	assert_history("1:succeeded 2:unknown 3:failed");
	assert_done(restore("ci", 0));
	assert_string_equal(web()->env.v[0], "V=docker");
}

static void a_service_that_is_rolled_back_fails_the_version_until_a_retry_succeeds(void **state)
{
	release(1, DEPLOYMENT_SUCCEEDED);
	release(2, DEPLOYMENT_PROGRESSING);
	assert_done(ask_as(
		ADMIN, (struct control_request){.op = CONTROL_SERVICE_UPDATE,
						.id = unconst("shop_web"),
						.version = service_of("shop_web")->o.version.index,
						.update.rollback = true}));
	conclude("shop_web", DEPLOYMENT_SUCCEEDED);
	assert_history("1:succeeded 2:rolled-back");
	release(2, DEPLOYMENT_SUCCEEDED);
	assert_history("1:succeeded 2:succeeded");
}

/* Removes what earlier releases did not store, and gives each version the time of its number. */
static void history_age(void)
{
	struct stack_record *record = object_clone(&store_stack(store, "shop")->o);
	struct service *s = object_clone(&service_of("shop_web")->o);

	for (uint64_t n = 1; n <= record->current; n++) {
		const struct service_version *was = service_version_find(store, s->o.id, n);
		struct stack_version *v = object_clone(&stack_version_find(store, "shop", n)->o);
		struct service_version *copy = was ? object_clone(&was->o) : NULL;
		struct version_origin *origin = copy ? &copy->origin : s->origin;

		origin->index = 0;
		origin->at = v->o.created = (int64_t)n;
		put(&stack_version_find(store, "shop", n)->o, &v->o);
		if (copy)
			put(&was->o, &copy->o);
	}
	LIST_EACH (c, &record->conclusions)
		table_done(&stack_conclusion_table, c);
	record->conclusions.n = 0;
	put(&store_stack(store, "shop")->o, &record->o);
	put(&service_of("shop_web")->o, &s->o);
}

static void versions_of_an_earlier_release_get_the_results_of_their_services(void **state)
{
	release(1, DEPLOYMENT_SUCCEEDED);
	release(2, DEPLOYMENT_FAILED);
	release(3, DEPLOYMENT_SUCCEEDED);
	history_age();
	assert_history("1:succeeded 2:failed 3:succeeded");
	assert_done(restore("ci", 0));
	assert_history("1:succeeded 2:failed 3:succeeded 4:progressing");
	assert_string_equal(web()->env.v[0], "V=1");
}

static void pair_deploy(const char *db, const char *other)
{
	strs_add(&add("db", "")->task.container->env, db);
	add("web", AFTER("db") ENV("1"));
	strs_add(&add("other", "")->task.container->env, other);
	assert_done(apply("ci"));
}

static void a_paused_service_resumes_only_when_its_dependency_is_replaced(void **state)
{
	uint64_t run;

	pair_deploy("V=1", "V=1");
	conclude("shop_db", DEPLOYMENT_FAILED);
	conclude("shop_web", DEPLOYMENT_FAILED);
	run = service_of("shop_web")->update.number;
	pair_deploy("V=1", "V=1");
	assert_true(!entry.len && warned("resume it with `shoal service update shop_db`"));
	pair_deploy("V=1", "V=2");
	assert_true(update_is_paused(service_of("shop_db")->update_status));
	assert_int_equal(service_of("shop_web")->update.number, run);
	pair_deploy("V=2", "V=2");
	assert_int_equal(service_of("shop_web")->update.number, run + 1);
	assert_history("1:failed 2:superseded 3:progressing");
}

static void a_creation_that_waited_in_vain_resumes_when_its_dependency_comes(void **state)
{
	struct service *s;

	add("web", AFTER("db") ENV("1"));
	assert_done(apply("ci"));
	s = object_clone(&service_of("shop_web")->o);
	deployment_finish(s, DEPLOYMENT_FAILED, 1000);
	put(&service_of("shop_web")->o, &s->o);
	pair_deploy("V=1", "V=1");
	assert_history("1:failed 2:progressing");
	conclude("shop_web", DEPLOYMENT_FAILED);
	add("db", ENV("2"));
	add("web", "'Mode':{'Replicated':{'Replicas':2}}," AFTER("db") ENV("1"));
	assert_done(apply("ci"));
	assert_history("1:failed 2:failed 3:progressing");
}

static void a_rollback_releases_an_unchanged_service_that_waits_for_a_dependency(void **state)
{
	pair_deploy("V=1", "V=1");
	pair_deploy("V=2", "V=1");
	assert_true(service_is_held(service_of("shop_web")));
	assert_done(restore("ci", 1));
	assert_false(service_is_held(service_of("shop_web")));
}

static void migration_deploy(const char *members)
{
	add("job", members);
	strs_add(&request.content.awaited, "shop_job");
	assert_done(apply("ci"));
}

static void migration_end(enum task_state end)
{
	struct task *t = object_new(KIND_TASK, "task", 1);

	t->service = xstrdup(id_of("shop_job"));
	t->template_version = service_of("shop_job")->template_version;
	t->iteration = table_dup(&job_iteration_table, &service_of("shop_job")->job->iteration);
	t->desired = end == TASK_FAILED ? TASK_SHUTDOWN : TASK_COMPLETE;
	t->status.state = end;
	put(store_get(store, KIND_TASK, "task"), &t->o);
}

static void a_rollback_runs_no_job_but_the_next_deployment_does(void **state)
{
	migration_deploy(JOB("1"));
	assert_history("1:progressing");
	migration_end(TASK_COMPLETE);
	migration_deploy(JOB("2"));
	migration_end(TASK_FAILED);
	assert_history("1:succeeded 2:failed");
	assert_done(restore("ci", 0));
	assert_true(warned("shoal service update --force shop_job"));
	assert_int_equal(service_iteration(service_of("shop_job")), 1);
	assert_history("1:succeeded 2:rolled-back 3:succeeded");
	migration_deploy(JOB("2"));
	assert_int_equal(service_iteration(service_of("shop_job")), 2);
}

static void job_update(const char *variable)
{
	struct service_spec *spec = table_dup(&service_spec_table, &service_of("shop_job")->spec);

	str_set(&spec->task.container->env.v[0], variable);
	assert_done(deploy_spec(ADMIN, spec));
}

static void a_failed_update_of_a_job_is_no_good_version_after_the_next(void **state)
{
	migration_deploy(JOB("1"));
	migration_end(TASK_COMPLETE);
	job_update("V=2");
	migration_end(TASK_FAILED);
	job_update("V=3");
	assert_history("1:succeeded 2:failed");
	assert_done(restore("ci", 0));
	assert_string_equal(service_of("shop_job")->spec.task.container->env.v[0], "V=1");
}

static void guarded_release(unsigned number, enum deployment_state verdict)
{
	request.rollback_on_failure = true;
	release(number, verdict);
}

#define SITE "'Labels':{'shoal.http.host':'a.com'}"

/* Deploys `site` beside a service for its path /admin, which fails and is rolled back. */
static void admin_fail_beside(const char *site)
{
	(void)add("web", site);
	(void)add("admin", "'Labels':{'shoal.http.host':'a.com','shoal.http.path':'/admin',"
			   "'shoal.http.allow':'10.1.0.0/16'}");
	request.rollback_on_failure = true;
	assert_done(apply(ADMIN));
	conclude("shop_admin", DEPLOYMENT_FAILED);
	assert_done(guard_fire(ADMIN, RECORD_INDEX));
	assert_null(service_of("shop_admin"));
	assert_true(label_is(&service_of("shop_web")->spec.labels, "shoal.http.restricted-1.allow",
			     "10.1.0.0/16"));
}

static void a_rollback_on_failure_opens_no_path_of_an_unchanged_service(void **state)
{
	uint64_t template;

	(void)add("web", SITE);
	assert_done(apply(ADMIN));
	pin("shop_web", BUILD_A);
	conclude("shop_web", DEPLOYMENT_SUCCEEDED);
	template = service_of("shop_web")->template_version;
	admin_fail_beside(SITE);
	assert_int_equal(service_of("shop_web")->template_version, template);
	assert_string_equal(template_of("shop_web")->images.all.v[0].id, BUILD_A);
}

static void a_service_that_only_gains_a_restricted_path_stays_paused(void **state)
{
	uint64_t run;

	(void)add("web", SITE "," ENV("1"));
	assert_done(apply(ADMIN));
	conclude("shop_web", DEPLOYMENT_SUCCEEDED);
	(void)add("web", SITE "," ENV("2"));
	assert_done(apply(ADMIN));
	conclude("shop_web", DEPLOYMENT_FAILED);
	run = service_of("shop_web")->update.number;
	admin_fail_beside(SITE "," ENV("2"));
	assert_true(update_is_paused(service_of("shop_web")->update_status));
	assert_int_equal(service_of("shop_web")->update.number, run);
	assert_int_equal(service_of("shop_web")->deployment->state, DEPLOYMENT_FAILED);
	assert_non_null(strstr(result->warnings.v[result->warnings.n - 1].message, "stays paused"));
	assert_string_equal(service_of("shop_web")->previous_spec->task.container->env.v[0], "V=1");
}

static void a_rollback_on_failure_undoes_only_its_own_deployment_once(void **state)
{
	uint64_t index;

	guarded_release(1, DEPLOYMENT_SUCCEEDED);
	assert_true(warned("is new") && !store_stack(store, "shop")->guard);
	guarded_release(2, DEPLOYMENT_PROGRESSING);
	index = RECORD_INDEX;
	assert_fails(guard_fire("ci", index), -ESTALE, "has changed");
	guarded_release(3, DEPLOYMENT_FAILED);
	assert_fails(guard_fire("ci", index), -ESTALE, "has changed");
	assert_string_equal(store_stack(store, "shop")->guard->token, "ci");
	assert_done(guard_fire("ci", RECORD_INDEX));
	assert_string_equal(web()->env.v[0], "V=1");
	conclude("shop_web", DEPLOYMENT_FAILED);
	assert_fails(guard_fire("ci", RECORD_INDEX), -ESTALE, "has changed");
	guarded_release(5, DEPLOYMENT_FAILED);
	update_alone("V=hotfix");
	assert_fails(guard_fire("ci", RECORD_INDEX), -ENOENT, "another client");
}

static int source_deploy(const char *source, const char *members)
{
	add("web", members);
	request.content.source = (struct bytes){(uint8_t *)xstrdup(source), strlen(source)};
	return apply("ci");
}

static void a_rejected_digest_stays_out_until_the_tag_moves(void **state)
{
	assert_done(source_deploy("file", NGINX(BUILD_A)));
	conclude("shop_web", DEPLOYMENT_SUCCEEDED);
	request.rollback_on_failure = true;
	assert_done(source_deploy("file", NGINX(BUILD_B)));
	conclude("shop_web", DEPLOYMENT_FAILED);
	assert_done(guard_fire("ci", RECORD_INDEX));
	assert_fails(source_deploy("file", NGINX(BUILD_B)), -EALREADY,
		     "have failed as version 2: shop_web: it crashed");
	assert_done(source_deploy("edited", NGINX(BUILD_B)));
	assert_true(warned("shoal service update --image nginx shop_web"));
	assert_string_equal(web()->image, "nginx@" BUILD_A);
	assert_done(source_deploy("edited", NGINX("sha256:" HEX_63 "c")));
	assert_done(source_deploy("edited", NGINX(BUILD_B)));
	assert_string_equal(web()->image, "nginx@" BUILD_B);
}

static void rejected_builds_are_forgotten_when_the_tag_moves(void **state)
{
	release(1, DEPLOYMENT_SUCCEEDED);
	pin("shop_web", BUILD_A);
	release(2, DEPLOYMENT_FAILED);
	pin("shop_web", BUILD_B);
	assert_done(restore("ci", 0));
	release(4, DEPLOYMENT_SUCCEEDED);
	assert_true(warned("build, load or tag it again"));
	pin("shop_web", BUILD_A);
	assert_string_equal(service_rejected(service_of("shop_web"), "nginx")->all.v[0].id,
			    BUILD_B);
	release(5, DEPLOYMENT_SUCCEEDED);
	pin("shop_web", "sha256:" HEX_63 "c");
	assert_null(service_rejected(service_of("shop_web"), "nginx"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		STACK_TEST(a_rollback_skips_failed_versions_and_repeating_it_changes_nothing),
		STACK_TEST(a_rollback_is_refused_if_all_earlier_versions_have_failed),
		STACK_TEST(an_unfinished_rollback_still_rules_out_what_it_has_undone),
		STACK_TEST(the_last_good_version_outlasts_any_number_of_failures),
		STACK_TEST(what_another_client_deployed_becomes_a_version),
		STACK_TEST(another_clients_ready_tasks_count_before_their_verdict),
		STACK_TEST(a_service_that_is_rolled_back_fails_the_version_until_a_retry_succeeds),
		STACK_TEST(versions_of_an_earlier_release_get_the_results_of_their_services),
		STACK_TEST(a_paused_service_resumes_only_when_its_dependency_is_replaced),
		STACK_TEST(a_creation_that_waited_in_vain_resumes_when_its_dependency_comes),
		STACK_TEST(a_rollback_releases_an_unchanged_service_that_waits_for_a_dependency),
		STACK_TEST(a_rollback_runs_no_job_but_the_next_deployment_does),
		STACK_TEST(a_failed_update_of_a_job_is_no_good_version_after_the_next),
		STACK_TEST(a_rollback_on_failure_opens_no_path_of_an_unchanged_service),
		STACK_TEST(a_service_that_only_gains_a_restricted_path_stays_paused),
		STACK_TEST(a_rollback_on_failure_undoes_only_its_own_deployment_once),
		STACK_TEST(a_rejected_digest_stays_out_until_the_tag_moves),
		STACK_TEST(rejected_builds_are_forgotten_when_the_tag_moves),
	};

	return RUN_TESTS(tests);
}
