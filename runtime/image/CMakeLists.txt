shoal_library(image DEPS model base ARCHIVE ISAL ZSTD LZMA BZip2::BZip2)
