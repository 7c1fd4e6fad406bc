# Defines PkgConfig::HTTPLIB. Debian compiles cpp-httplib into a library that pkg-config
# knows, and conda-forge ships only its header.
pkg_check_modules(HTTPLIB QUIET IMPORTED_TARGET cpp-httplib)
if(NOT TARGET PkgConfig::HTTPLIB)
  find_path(HTTPLIB_FOLDER httplib.h REQUIRED)
  add_library(PkgConfig::HTTPLIB INTERFACE IMPORTED)
  target_include_directories(PkgConfig::HTTPLIB INTERFACE ${HTTPLIB_FOLDER})
  target_compile_definitions(PkgConfig::HTTPLIB INTERFACE
    CPPHTTPLIB_OPENSSL_SUPPORT CPPHTTPLIB_NO_EXCEPTIONS)
  target_link_libraries(PkgConfig::HTTPLIB INTERFACE OpenSSL::SSL OpenSSL::Crypto)
endif()
