target_link_options(${target} PRIVATE LINKER:--wrap=seal_open)
