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
