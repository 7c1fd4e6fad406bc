add_executable(bare_rounds bare_rounds.cc grpc_rounds.cc socket_rounds.cc)
target_compile_options(bare_rounds PRIVATE -O3 -march=native)
target_link_libraries(bare_rounds PRIVATE parley_base parley_kernels parley_rpc parley_wire)
