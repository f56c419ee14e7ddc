shoal_library(api DEPS agent manager model base)

# GET /version reports the commit and its date. A build from a source archive omits them.
find_package(Git QUIET)
if(GIT_FOUND)
	execute_process(COMMAND ${GIT_EXECUTABLE} log -1 --format=%h|%cI
		WORKING_DIRECTORY ${PROJECT_SOURCE_DIR} RESULT_VARIABLE failed
		OUTPUT_VARIABLE commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
	if(NOT failed AND commit MATCHES "^([0-9a-f]+)[|](.+)$")
		set_source_files_properties(host/system.c PROPERTIES COMPILE_DEFINITIONS
			"SHOAL_GIT_COMMIT=\"${CMAKE_MATCH_1}\";SHOAL_BUILD_TIME=\"${CMAKE_MATCH_2}\"")
	endif()
endif()
