# The library that hostlib.py preloads into shoald. Valgrind cannot run instrumented programs.
if(NOT CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64 OR SHOAL_SANITIZE OR SHOAL_RACES OR SHOAL_FUZZ OR SHOAL_COVERAGE)
	return()
endif()
add_library(lockstep MODULE lockstep.c)
target_include_directories(lockstep PRIVATE ${PROJECT_SOURCE_DIR})
target_compile_options(lockstep PRIVATE -U_FORTIFY_SOURCE) # Fortified headers define poll() inline.
target_link_libraries(lockstep PRIVATE jansson uv)
add_dependencies(test-programs lockstep)

# The name of the file that has this build's budgets.
string(REGEX MATCH "^[0-9]+" major ${CMAKE_C_COMPILER_VERSION})
string(REPLACE GNU gcc compiler ${CMAKE_C_COMPILER_ID})
string(TOLOWER ${compiler}-${major}-${CMAKE_SYSTEM_PROCESSOR}-${CMAKE_BUILD_TYPE}.txt name)
file(WRITE ${CMAKE_CURRENT_BINARY_DIR}/file-name ${name})
