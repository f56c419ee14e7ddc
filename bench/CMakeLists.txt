# Each bench/bench_NAME.c is a program that prints one "name value unit" line per result. They are
# built with the tests and run manually as build/bench/bench_NAME.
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
# bench_control uses the fixture in tests/unit/whole, which needs cmocka.
target_link_libraries(bench_control PRIVATE PkgConfig::CMOCKA)
target_link_libraries(bench_pull_limit PRIVATE PkgConfig::CURL PkgConfig::ISAL)
# These must run in any container or VM, so they are linked statically, which rules out sanitizers.
foreach(target web_task web_client)
	add_executable(${target} ${target}.c)
	add_dependencies(test-programs ${target})
	target_compile_options(${target} PRIVATE -fno-sanitize=all)
	target_link_options(${target} PRIVATE -static -fno-sanitize=all)
endforeach()
