target_link_options(${target} PRIVATE LINKER:--wrap=open,--wrap=openat,--wrap=fopen)
target_link_options(${target} PRIVATE LINKER:--wrap=spawn_run,--wrap=__nss_configure_lookup)
target_link_options(${target} PRIVATE LINKER:--wrap=getaddrinfo,--wrap=connect)
