target_link_options(${target} PRIVATE LINKER:--wrap=socket,--wrap=sendto,--wrap=recv,--wrap=recvmsg)
target_link_options(${target} PRIVATE LINKER:--wrap=setns,--wrap=netns_open,--wrap=sysctl_read)
target_link_options(${target} PRIVATE LINKER:--wrap=nft_run,--wrap=nft_request)
