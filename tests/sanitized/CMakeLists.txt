# Links the hooks of the sanitizers into the programs that the pytest files run. See README.md.
foreach(name reports leaks descriptors)
	add_library(sanitized-${name} OBJECT ${name}.c)
	target_include_directories(sanitized-${name} PRIVATE ${PROJECT_SOURCE_DIR})
	# The sanitizers call this code while they start and while they report.
	target_compile_options(sanitized-${name} PRIVATE -fno-sanitize=all)
endforeach()

add_library(planted-faults MODULE planted_faults.c)
add_dependencies(shoald planted-faults)

if(SHOAL_RACES)
	target_link_libraries(shoald PRIVATE sanitized-reports sanitized-descriptors)
	target_link_options(shoald PRIVATE LINKER:--wrap=UvWriterClose)
	target_link_libraries(shoal-unpack PRIVATE sanitized-reports)
	return()
endif()

foreach(directory main tests/host)
	get_directory_property(targets DIRECTORY ${PROJECT_SOURCE_DIR}/${directory} BUILDSYSTEM_TARGETS)
	foreach(target ${targets})
		get_target_property(options ${target} LINK_OPTIONS)
		get_target_property(type ${target} TYPE)
		if(NOT type MATCHES "UTILITY|OBJECT_LIBRARY" AND NOT "-fno-sanitize=all" IN_LIST options)
			target_link_libraries(${target} PRIVATE sanitized-reports)
		endif()
	endforeach()
endforeach()
target_link_libraries(shoald PRIVATE sanitized-leaks)
