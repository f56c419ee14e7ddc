shoal_library(builder DEPS registry image container model base)
