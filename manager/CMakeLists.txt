shoal_library(manager DEPS scheduler model base RAFT ISAL)
target_link_options(shoal_manager PUBLIC LINKER:--wrap=byteCrc32) # see raft/raft_disk_impl.h
