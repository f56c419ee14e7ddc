# The simulation of whole daemons. It links the product's libraries and replaces only their lowest
# level: its own definitions take precedence, and system calls are redirected to kernel.c. See
# host.h.
if(NOT TARGET shoal_manager OR NOT TARGET shoal_agent OR NOT TARGET shoal_api)
	return()
endif()
file(GLOB own CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.c)
add_executable(shoal-sim-daemon ${own}
	../sim.c ../sim_io.c ../sim_node.c ../sim_net.c)
target_include_directories(shoal-sim-daemon PRIVATE ${PROJECT_SOURCE_DIR}
	${PROJECT_SOURCE_DIR}/tests)
target_link_libraries(shoal-sim-daemon PRIVATE shoal_node shoal_api shoal_manager shoal_agent shoal_scheduler
	shoal_net shoal_image shoal_container shoal_model shoal_base)
shoal_precompile(shoal-sim-daemon)
add_dependencies(unit-tests shoal-sim-daemon)
foreach(call clock_gettime getrandom gethostname sysinfo get_nprocs uname setsockopt getsockopt
		renameat unlinkat mkdir fsync pthread_mutex_lock)
	target_link_options(shoal-sim-daemon PRIVATE -Wl,--wrap=${call})
endforeach()
# Wrapped functions of the product. --require-defined fails the link if one is renamed; --wrap alone
# would silently do nothing.
foreach(call dir_remove log_line swarm_address_towards swarm_address_is_here raft_node_receive
		raft_node_is_current swarm_role_suspected manager_leave node_send_wanted
		swarm_state_log_forget work_reconcile swarm_preflight_check swarm_yield revive_renew
		swarm_founder_check manager_probe_start stall_measure swarm_preflight_number
		swarm_lock_certified rotate_plan changes_update changes_delete worker_assigned_version
		session_confirm_defers position_precedes work_history_error prediction_step
		controller_holds_event controller_may_restart images_are_available
		prediction_scarce_images liveness_detection_ms overload_sample)
	target_link_options(shoal-sim-daemon PRIVATE
		-Wl,--wrap=${call} -Wl,--require-defined=${call})
endforeach()

# Sanitized builds run ten times slower, and a few seeds suffice to find memory errors.
set(few_seeds 1..20)
if(SHOAL_SANITIZE)
	set(few_seeds 1..3)
endif()
shoal_sim_seeds(sim/daemon 250 100 shoal-sim-daemon)
shoal_sim_seeds(sim/impact 180 18 shoal-sim-daemon --impact)
add_test(NAME sim/daemon-replay COMMAND shoal-sim-daemon --seeds ${few_seeds} --twice)
set_tests_properties(sim/daemon-replay PROPERTIES TIMEOUT 600)

# Inject known bugs and check that the simulation detects them. Each is listed with the seed that
# last found it. A change to the daemon alters every history, so the next 3000 seeds are tried too.
# That can take a minute for each, so these tests belong to the slow tier.
if(SHOAL_SANITIZE)
	return() # sanitizers add nothing to these tests
endif()
foreach(found group-forgotten:1808 log-shorter:7 hearsay:24 leave-unheard:227 snapshot-anew:1168
		secrets-stay:11 phantom-task:96 blind-recovery:9 copy-takes-over:100 removed-leads:1904
		stall-kills:5 overload-kills:4366 takeover-rival:4 promoted-plain:6 root-key-stays:6
		lag-removes:244 restore-removes:14 restart-removes:5 crash-unreported:5 ended-early:2
		disk-unreported:49)
	string(REPLACE ":" ";" found ${found})
	list(GET found 0 flaw)
	list(GET found 1 seed)
	math(EXPR last "${seed} + 3000")
	add_test(NAME sim/sees-${flaw}
		COMMAND shoal-sim-daemon --seeds ${seed}..${last} --fault ${flaw} --expect)
	set_tests_properties(sim/sees-${flaw} PROPERTIES TIMEOUT 600 LABELS slow)
endforeach()
foreach(flaw quorum room restart image originals haste)
	add_test(NAME sim/sees-impact-${flaw}
		COMMAND shoal-sim-daemon --impact --seeds 1..3000 --fault impact-${flaw} --expect)
	set_tests_properties(sim/sees-impact-${flaw} PROPERTIES TIMEOUT 600 LABELS slow)
endforeach()
