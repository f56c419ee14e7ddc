# Each program links only the layers that it needs.
function(shoal_program name source)
	if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${source})
		add_executable(${name} ${source})
		target_link_libraries(${name} PRIVATE ${ARGN})
		set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
	endif()
endfunction()

# The shim is linked statically because every container has one, and each page that the dynamic
# linker writes to would be private to each shim. The OCI command is static because it starts
# several times per container. Both use only libc, jansson and libseccomp.
function(shoal_static_program name)
	add_executable(${name} ${name}.c)
	target_include_directories(${name} PRIVATE ${PROJECT_SOURCE_DIR})
	set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
	if(SHOAL_SANITIZE)
		target_link_libraries(${name} PRIVATE ${ARGN} shoal_base)
		return()
	endif()
	foreach(lib ${ARGN} shoal_base)
		target_link_libraries(${name} PRIVATE $<TARGET_FILE:${lib}>)
		add_dependencies(${name} ${lib})
	endforeach()
	target_link_libraries(${name} PRIVATE -l:libjansson.a -l:libseccomp.a m)
	target_link_options(${name} PRIVATE -static-pie)
endfunction()
shoal_static_program(shoal-shim shoal_container)
shoal_static_program(shoal-oci shoal_oci shoal_container)

# Containers see this as /sbin/docker-init. It is static because it must run in any image.
add_executable(shoal-init shoal-init.c)
set_target_properties(shoal-init PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
if(NOT SHOAL_SANITIZE)
	target_link_options(shoal-init PRIVATE -static-pie)
endif()
if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64" AND NOT SHOAL_SANITIZE)
	target_sources(shoal-oci PRIVATE entry_oci.c)
	set_source_files_properties(entry_oci.c PROPERTIES COMPILE_OPTIONS
		"-ffreestanding;-fno-stack-protector;-fcf-protection=none;-U_FORTIFY_SOURCE")
	target_link_options(shoal-oci PRIVATE -Wl,-e,shoal_oci_entry)
endif()

shoal_program(shoal-log shoal-log.c shoal_logging)

file(GLOB shoald_sources CONFIGURE_DEPENDS shoald.c daemon*.c)
add_executable(shoald ${shoald_sources})
target_include_directories(shoald PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(shoald PRIVATE shoal_node shoal_api shoal_manager shoal_agent shoal_scheduler shoal_net
	shoal_image shoal_container shoal_model shoal_base)
set_target_properties(shoald PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
if(NOT SHOAL_RACES) # ThreadSanitizer does not support static programs
	add_dependencies(shoald shoal-shim shoal-init shoal-log)
endif()

shoal_program(shoal shoal.c shoal_cli shoal_model shoal_base)

# Packing the relocations of the tables saves the loader from reading 24 bytes for each pointer.
include(CheckLinkerFlag)
check_linker_flag(C "LINKER:--fatal-warnings,-z,pack-relative-relocs" SHOAL_HAS_RELR)
if(SHOAL_HAS_RELR)
	target_link_options(shoald PRIVATE LINKER:-z,pack-relative-relocs)
	target_link_options(shoal PRIVATE LINKER:-z,pack-relative-relocs)
endif()

# The build runs the generator, and an instrumented program does not start on every kernel.
if(NOT SHOAL_SANITIZE AND NOT SHOAL_RACES AND NOT SHOAL_FUZZ)
	add_subdirectory(reference)
endif()
