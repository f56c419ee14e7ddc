cmake_minimum_required(VERSION 3.25)
project(shoal VERSION 0.3.0 LANGUAGES C)

# On 32-bit targets, the raw system calls that set a container's user take 16-bit IDs, so that user
# 65536 would become root, and the default seccomp filter would have no rules.
if(NOT CMAKE_SIZEOF_VOID_P EQUAL 8)
	message(FATAL_ERROR "Shoal does not support 32-bit targets. Build it for amd64 or arm64; "
		"on a Raspberry Pi, install the 64-bit operating system.")
endif()

set(CMAKE_C_STANDARD 17)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
if(NOT CMAKE_BUILD_TYPE)
	set(CMAKE_BUILD_TYPE Release)
endif()

option(SHOAL_SANITIZE "Build with AddressSanitizer and UndefinedBehaviorSanitizer" OFF)
option(SHOAL_RACES "Build only shoald, with ThreadSanitizer" OFF)
option(SHOAL_WERROR "Treat warnings as errors" ON)
option(SHOAL_TESTS "Build the unit and simulation tests" ON)
option(SHOAL_FUZZ "Build the fuzzers with libFuzzer (clang only)" OFF)
set(SHOAL_REFERENCE "" CACHE PATH "For a cross build, the directory reference/ of a native build")

include(cmake/shoal.cmake)

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
include(cmake/dependencies.cmake)

# The layers, lowest first. Each may use only the layers that are listed before it.
add_subdirectory(base)
add_subdirectory(model)
add_subdirectory(scheduler)
add_subdirectory(net)
add_subdirectory(runtime)
add_subdirectory(builder)
add_subdirectory(manager)
add_subdirectory(agent)
add_subdirectory(api)
add_subdirectory(node)
add_subdirectory(cli)
add_subdirectory(main)

if(SHOAL_TESTS)
	enable_testing()
	add_subdirectory(tests)
	if(EXISTS ${PROJECT_SOURCE_DIR}/bench/CMakeLists.txt)
		add_subdirectory(bench)
	endif()
endif()
if(NOT SHOAL_RACES)
	include(cmake/install.cmake)
endif()
