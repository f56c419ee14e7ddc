# The library that hostlib.py preloads into shoald, and a copy with a regression for tests/deploy/test_budgets.py.
# Valgrind cannot run instrumented programs.
if(NOT CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64 OR SHOAL_SANITIZE OR SHOAL_RACES OR SHOAL_FUZZ OR SHOAL_COVERAGE)
	return()
endif()
add_library(lockstep MODULE lockstep.c)
add_library(planted MODULE lockstep.c planted.c)
foreach(library lockstep planted)
	target_include_directories(${library} PRIVATE ${PROJECT_SOURCE_DIR})
	target_compile_options(${library} PRIVATE -U_FORTIFY_SOURCE) # Fortified headers define poll() inline.
	target_link_libraries(${library} PRIVATE jansson uv)
	add_dependencies(test-programs ${library})
endforeach()

# The tracer with which shims.py counts the work of shims, and a shim with a regression.
add_executable(stepper stepper.c)
get_target_property(shim_libraries shoal-shim LINK_LIBRARIES)
add_executable(planted-shim planted_shim.c ${PROJECT_SOURCE_DIR}/main/shoal-shim.c)
target_include_directories(planted-shim PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(planted-shim PRIVATE ${shim_libraries})
target_link_options(planted-shim PRIVATE -static-pie LINKER:--wrap=process_reset_signals)
add_dependencies(planted-shim shoal-shim)
add_dependencies(test-programs stepper planted-shim)

# The name of the file that has this build's budgets.
string(REGEX MATCH "^[0-9]+" major ${CMAKE_C_COMPILER_VERSION})
string(REPLACE GNU gcc compiler ${CMAKE_C_COMPILER_ID})
string(TOLOWER ${compiler}-${major}-${CMAKE_SYSTEM_PROCESSOR}-${CMAKE_BUILD_TYPE}.txt name)
file(WRITE ${CMAKE_CURRENT_BINARY_DIR}/file-name ${name})
