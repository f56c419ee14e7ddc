target_link_options(${target} PRIVATE LINKER:--wrap=file_read_at)
