shoal_library(net DEPS base UV)
