# The deterministic simulation of the managers. See sim.h.
if(NOT TARGET shoal_manager)
	return()
endif()
file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.c)
add_executable(shoal-sim ${sources})
target_include_directories(shoal-sim PRIVATE ${PROJECT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/tests)
target_link_libraries(shoal-sim PRIVATE shoal_manager)
shoal_precompile(shoal-sim)
add_dependencies(unit-tests shoal-sim)
# sim_services_fault.c and sim_services_flaws.c wrap these functions to inject bugs, and
# sim_services.c to add delays.
foreach(function controller_allocator_new update_rules_of service_spec_roll_back job_completions
		secret_is_for secrets_check changes_delete controller_slot_wait cron_next schedule_read
		controller_job_is_in_doubt controller_job_is_done position_evaluate service_sticky_keep
		verdict_record controller_task_new service_problems catchup_advance)
	# --require-defined fails the link if a function is renamed; --wrap alone would silently do
	# nothing.
	target_link_options(shoal-sim PRIVATE
		-Wl,--wrap=${function} -Wl,--require-defined=${function})
endforeach()

# shoal_sim_seeds(NAME COUNT SANITIZED_COUNT command...) runs seeds 1 to COUNT. The first sixth is
# the test NAME, and the rest is NAME-more, which the quick tier skips. Sanitized builds use
# SANITIZED_COUNT: they run ten times slower, and fewer seeds suffice to find memory errors.
function(shoal_sim_seeds name count sanitized_count)
	if(SHOAL_SANITIZE)
		set(count ${sanitized_count})
	endif()
	math(EXPR sixth "${count} / 6")
	math(EXPR next "${sixth} + 1")
	add_test(NAME ${name} COMMAND ${ARGN} --seeds 1..${sixth})
	add_test(NAME ${name}-more COMMAND ${ARGN} --seeds ${next}..${count})
	set_tests_properties(${name} ${name}-more PROPERTIES TIMEOUT 600)
	set_tests_properties(${name}-more PROPERTIES LABELS slow COST 50)
endfunction()

shoal_sim_seeds(sim/seeds 200 40 shoal-sim)
add_test(NAME sim/replay COMMAND shoal-sim --seeds 1..10 --twice)
# Inject known bugs and check that the simulation detects them.
add_test(NAME sim/sees-ack-before-durable
	COMMAND shoal-sim --seeds 1..200 --fault ack-before-durable --expect)
add_test(NAME sim/sees-old-term-commit
	COMMAND shoal-sim --seeds 1..100 --nodes 3 --fault old-term-commit --expect)
set_tests_properties(sim/replay sim/sees-ack-before-durable sim/sees-old-term-commit
	PROPERTIES TIMEOUT 600)
set_tests_properties(sim/sees-old-term-commit PROPERTIES LABELS slow)
# Workloads with the real manager and its controllers, and simulated users and agents.
shoal_sim_seeds(sim/services 200 40 shoal-sim --workload services)
add_test(NAME sim/services-replay COMMAND shoal-sim --workload services --seeds 1..5 --twice)
add_test(NAME sim/sees-forgetful-allocator
	COMMAND shoal-sim --workload services --seeds 1..60 --fault allocator-forgets --expect)
shoal_sim_seeds(sim/schedules 60 6 shoal-sim --workload schedules)
add_test(NAME sim/schedules-replay COMMAND shoal-sim --workload schedules --seeds 1..3 --twice)
# Prove that each check can fail, by injecting the bugs in sim_services_flaws.c.
foreach(flaw update-too-many update-order rollback-elsewhere job-too-often secret-to-all
		secret-stays secret-missing slot-not-idle job-forgets update-abandons rollback-releases)
	add_test(NAME sim/sees-${flaw}
		COMMAND shoal-sim --workload services --seeds 1..200 --fault ${flaw} --expect)
	set_tests_properties(sim/sees-${flaw} PROPERTIES TIMEOUT 600 LABELS slow)
endforeach()
shoal_sim_seeds(sim/deployments 60 12 shoal-sim --workload deployments)
foreach(flaw early-success no-deadline canary-spreads silent-wait)
	add_test(NAME sim/sees-${flaw}
		COMMAND shoal-sim --workload deployments --seeds 1..200 --fault ${flaw} --expect)
	set_tests_properties(sim/sees-${flaw} PROPERTIES TIMEOUT 600 LABELS slow)
endforeach()
foreach(flaw cron-twice cron-overlap)
	add_test(NAME sim/sees-${flaw}
		COMMAND shoal-sim --workload schedules --seeds 1..40 --fault ${flaw} --expect)
	set_tests_properties(sim/sees-${flaw} PROPERTIES TIMEOUT 600 LABELS slow)
endforeach()
if(SHOAL_SANITIZE) # The seeds above already run these workloads.
	set_tests_properties(sim/replay sim/services-replay sim/schedules-replay
		sim/sees-ack-before-durable sim/sees-forgetful-allocator PROPERTIES LABELS slow)
endif()
set_tests_properties(sim/services-replay sim/sees-forgetful-allocator sim/schedules-replay
	PROPERTIES TIMEOUT 600)

# The simulation of whole daemons is a separate program.
add_subdirectory(daemon)
# So is the simulation of an operator's work.
add_subdirectory(operator)
# And so is the simulation of the container life cycle.
add_subdirectory(container)
