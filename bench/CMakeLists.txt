# Each bench/bench_NAME.c is one program that prints "name value unit", one figure a line. They are
# built with the tests and run by hand: build/bench/bench_NAME.
file(GLOB benches CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/bench_*.c)
foreach(source ${benches})
	get_filename_component(target ${source} NAME_WE)
	add_executable(${target} ${source})
	add_dependencies(test-programs ${target})
	target_include_directories(${target} PRIVATE ${PROJECT_SOURCE_DIR}
		${PROJECT_SOURCE_DIR}/bench ${PROJECT_SOURCE_DIR}/tests)
	foreach(lib api cli manager agent net image container scheduler model base)
		if(TARGET shoal_${lib})
			target_link_libraries(${target} PRIVATE shoal_${lib})
		endif()
	endforeach()
endforeach()
foreach(target bench_services bench_containers bench_lists)
	target_sources(${target} PRIVATE engine_socket.c)
endforeach()
target_sources(bench_agents PRIVATE sim_agent.c)
# It uses the rig of tests/unit/whole.
target_link_libraries(bench_control PRIVATE PkgConfig::CMOCKA)
target_link_libraries(bench_pull_limit PRIVATE PkgConfig::CURL PkgConfig::ISAL)
# They run in any container or machine, so without libraries, and so without sanitizers.
foreach(target web_task web_client)
	add_executable(${target} ${target}.c)
	add_dependencies(test-programs ${target})
	target_compile_options(${target} PRIVATE -fno-sanitize=all)
	target_link_options(${target} PRIVATE -static -fno-sanitize=all)
endforeach()
