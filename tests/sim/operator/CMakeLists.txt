# The simulation of an operator's work. It links the managers and the worker, and replaces the
# worker's timers, clock and database with platform.c. See README.md.
if(NOT TARGET shoal_manager OR NOT TARGET shoal_agent)
	return()
endif()
file(GLOB own CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.c)
add_executable(shoal-sim-operator ${own} ../sim.c ../sim_io.c ../sim_node.c ../sim_net.c)
target_include_directories(shoal-sim-operator PRIVATE ${PROJECT_SOURCE_DIR}
	${PROJECT_SOURCE_DIR}/tests)
target_link_libraries(shoal-sim-operator PRIVATE shoal_manager shoal_agent)
shoal_precompile(shoal-sim-operator)
add_dependencies(unit-tests shoal-sim-operator)
foreach(call clock_gettime getrandom)
	target_link_options(shoal-sim-operator PRIVATE -Wl,--wrap=${call})
endforeach()
# Wrapped functions of the product. --require-defined fails the link if one is renamed; --wrap alone
# would silently do nothing.
foreach(call update_rules_of problem_scan_step manager_control manager_cancel manager_store
		manager_world manager_is_leading)
	target_link_options(shoal-sim-operator PRIVATE
		-Wl,--wrap=${call} -Wl,--require-defined=${call})
endforeach()

shoal_sim_seeds(sim/operator 1200 60 shoal-sim-operator)
add_test(NAME sim/operator-replay COMMAND shoal-sim-operator --seeds 1..10 --twice)
set_tests_properties(sim/operator-replay PROPERTIES TIMEOUT 600)

# Inject known bugs, and check that the named check detects each.
foreach(pair early-stop:two-writers volumes-unreported:wrong-copy rollback-previous:rollback-target
		update-too-many:budget download-unreported:false-failure no-problems:silent-shortfall)
	string(REPLACE ":" ";" pair ${pair})
	list(GET pair 0 flaw)
	list(GET pair 1 check)
	add_test(NAME sim/operator-sees-${flaw}
		COMMAND shoal-sim-operator --seeds 1..400 --fault ${flaw} --expect ${check})
	set_tests_properties(sim/operator-sees-${flaw} PROPERTIES TIMEOUT 600 LABELS slow)
endforeach()
