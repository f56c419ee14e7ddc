shoal_library(node DEPS api manager agent net model base)
