include(${CMAKE_CURRENT_LIST_DIR}/rig.cmake)
