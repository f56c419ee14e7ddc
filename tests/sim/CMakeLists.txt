# The simulation of the managers: one program that runs seeds. See sim.h.
if(NOT TARGET shoal_manager)
	return()
endif()
file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.c)
add_executable(shoal-sim ${sources})
target_include_directories(shoal-sim PRIVATE ${PROJECT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/tests)
target_link_libraries(shoal-sim PRIVATE shoal_manager)
add_dependencies(unit-tests shoal-sim)
# sim_services_fault.c and sim_services_flaws.c can put something flawed in the place of these.
foreach(function core_allocator_new update_rules_of service_spec_roll_back job_completions
		secret_is_for secrets_check changes_delete core_slot_wait cron_next schedule_read)
	# One that is not there any more would be put in the place of nothing, and nobody would know.
	target_link_options(shoal-sim PRIVATE
		-Wl,--wrap=${function} -Wl,--require-defined=${function})
endforeach()

# Sanitizers slow a run down tenfold: there the memory counts, and fewer seeds show it.
set(seeds 1..200)
set(few_seeds 1..60)
if(SHOAL_SANITIZE)
	set(seeds 1..40)
	set(few_seeds 1..6)
endif()
add_test(NAME sim/seeds COMMAND shoal-sim --seeds ${seeds})
add_test(NAME sim/replay COMMAND shoal-sim --seeds 1..10 --twice)
# Faults put back: the simulation must see them.
add_test(NAME sim/sees-ack-before-durable
	COMMAND shoal-sim --seeds 1..200 --fault ack-before-durable --expect)
add_test(NAME sim/sees-old-term-commit
	COMMAND shoal-sim --seeds 1..100 --nodes 3 --fault old-term-commit --expect)
set_tests_properties(sim/seeds sim/replay sim/sees-ack-before-durable sim/sees-old-term-commit
	PROPERTIES TIMEOUT 600)
# The real manager, its cores, users and agents.
add_test(NAME sim/services COMMAND shoal-sim --workload services --seeds ${seeds})
add_test(NAME sim/services-replay COMMAND shoal-sim --workload services --seeds 1..5 --twice)
add_test(NAME sim/sees-forgetful-allocator
	COMMAND shoal-sim --workload services --seeds 1..60 --fault allocator-forgets --expect)
add_test(NAME sim/schedules COMMAND shoal-sim --workload schedules --seeds ${few_seeds})
add_test(NAME sim/schedules-replay COMMAND shoal-sim --workload schedules --seeds 1..3 --twice)
# Each of the checks can fail: flaws put into the managers, sim_services_flaws.c.
foreach(flaw update-too-many update-order rollback-elsewhere job-too-often secret-to-all
		secret-stays secret-missing slot-not-idle)
	add_test(NAME sim/sees-${flaw}
		COMMAND shoal-sim --workload services --seeds 1..200 --fault ${flaw} --expect)
	set_tests_properties(sim/sees-${flaw} PROPERTIES TIMEOUT 600)
endforeach()
foreach(flaw cron-twice cron-overlap)
	add_test(NAME sim/sees-${flaw}
		COMMAND shoal-sim --workload schedules --seeds 1..40 --fault ${flaw} --expect)
	set_tests_properties(sim/sees-${flaw} PROPERTIES TIMEOUT 600)
endforeach()
set_tests_properties(sim/services sim/services-replay sim/sees-forgetful-allocator sim/schedules
	sim/schedules-replay PROPERTIES TIMEOUT 600)
# The longest that compute.
set_tests_properties(sim/services sim/seeds sim/schedules PROPERTIES COST 50)

# Whole daemons, in a program of its own.
add_subdirectory(daemon)
