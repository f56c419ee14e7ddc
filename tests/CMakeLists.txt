# Separate targets let the test runner start some tests while the others are still being built.
add_custom_target(unit-tests) # everything that ctest runs in the quick tier
add_custom_target(all-unit-tests) # and in the slow and full tiers
add_dependencies(all-unit-tests unit-tests)
add_custom_target(test-programs) # everything that the pytest files run
add_dependencies(test-programs shoald shoal shoal-oci)
foreach(target reference-files launcher shoal-log-static)
	if(TARGET ${target})
		add_dependencies(test-programs ${target})
	endif()
endforeach()

# An empty program, whose precompiled headers all unit tests use.
file(CONFIGURE OUTPUT empty.c CONTENT "int main(void) { return 0; }\n")
add_executable(test-headers ${CMAKE_CURRENT_BINARY_DIR}/empty.c)
target_compile_options(test-headers PRIVATE ${SHOAL_TEST_OPTIONS})
shoal_precompile(test-headers)

add_subdirectory(budgets)
add_subdirectory(faults)
add_subdirectory(host)
add_subdirectory(sim)
if(SHOAL_SANITIZE OR SHOAL_RACES)
	add_subdirectory(sanitized)
endif()

add_link_options(${SHOAL_TEST_LINK_OPTIONS})
add_subdirectory(unit)

# Each tests/growth/test_NAME.c is a unit test that counts the work of operations at two sizes.
add_library(growth_work STATIC growth/work.c)
target_include_directories(growth_work PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
shoal_tests(growth SLOW LIBS growth_work shoal_api shoal_agent shoal_manager shoal_net shoal_image
	shoal_container shoal_scheduler shoal_model shoal_base)
if(TARGET unit_growth_test_containers)
	target_compile_definitions(unit_growth_test_containers PRIVATE SHIM_PATH="/dev/null"
		MKIMAGE_PATH="${CMAKE_CURRENT_SOURCE_DIR}/growth/empty-image")
	target_link_options(unit_growth_test_containers PRIVATE -Wl,--wrap=shim_binary_open)
endif()
if(TARGET unit_growth_test_network_tables)
	target_link_options(unit_growth_test_network_tables PRIVATE
		-Wl,--wrap=nft_run,--wrap=nft_request)
endif()

add_subdirectory(fuzz)
