add_executable(secure_floor secure_floor.cc)
# The baseline is compiled for the CPU on which it is built.
target_compile_options(secure_floor PRIVATE -O3 -march=native)
target_link_libraries(secure_floor PRIVATE parley_base OpenSSL::Crypto)
