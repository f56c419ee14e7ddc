# The simulation of the container life cycle. See README.md.
if(NOT TARGET shoal_agent OR NOT TARGET shoal_api)
	return()
endif()
file(GLOB own CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.c)
add_executable(shoal-sim-container ${own} ../sim.c)
target_include_directories(shoal-sim-container PRIVATE ${PROJECT_SOURCE_DIR}
	${PROJECT_SOURCE_DIR}/tests)
target_link_libraries(shoal-sim-container PRIVATE shoal_api shoal_agent)
shoal_precompile(shoal-sim-container)
add_dependencies(unit-tests shoal-sim-container)
# Each WRAP() and STUB() (tests/unit/wrap.h) needs an option of the linker.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${own})
foreach(file ${own})
	file(READ ${file} text)
	string(REGEX MATCHALL "\n(WRAP|STUB)\\([a-z0-9_]+" wraps "${text}")
	list(TRANSFORM wraps REPLACE ".*\\(" "-Wl,--wrap=")
	target_link_options(shoal-sim-container PRIVATE ${wraps})
endforeach()

# Sanitized builds are slower, and a leak check takes longer than a history.
if(SHOAL_SANITIZE)
	add_test(NAME sim/container COMMAND shoal-sim-container --seeds 1..60)
	add_test(NAME sim/container-more COMMAND shoal-sim-container --seeds 61..1500)
else()
	add_test(NAME sim/container COMMAND shoal-sim-container --seeds 1..450 --covered)
	add_test(NAME sim/container-more COMMAND shoal-sim-container --seeds 451..10000 --covered)
	add_test(NAME sim/container-replay COMMAND shoal-sim-container --seeds 1..20 --twice)
	set_tests_properties(sim/container-replay PROPERTIES TIMEOUT 600)
	foreach(flaw attach-early input-dropped exec-freed exec-unended ports-late stream-early
			attach-missed)
		add_test(NAME sim/sees-${flaw}
			COMMAND shoal-sim-container --seeds 1..1000 --fault ${flaw} --expect)
		set_tests_properties(sim/sees-${flaw} PROPERTIES TIMEOUT 600 LABELS slow)
	endforeach()
endif()
set_tests_properties(sim/container sim/container-more PROPERTIES TIMEOUT 600)
set_tests_properties(sim/container-more PROPERTIES LABELS slow COST 100)
