# Benchmarks, run by hand; built by the target `benches` alone.
if(NOT PARLEY_BENCH)
  return()
endif()
add_subdirectory(step EXCLUDE_FROM_ALL)
add_subdirectory(bare EXCLUDE_FROM_ALL)
add_subdirectory(bulk EXCLUDE_FROM_ALL)
add_subdirectory(codec EXCLUDE_FROM_ALL)
add_subdirectory(exchange EXCLUDE_FROM_ALL)
add_subdirectory(identity EXCLUDE_FROM_ALL)
add_subdirectory(margin EXCLUDE_FROM_ALL)
add_subdirectory(noise EXCLUDE_FROM_ALL)
add_subdirectory(secure_floor EXCLUDE_FROM_ALL)
add_custom_target(benches DEPENDS bare_average bare_rounds bare_trees
  step_bench bulk_bench exchange_bench identity_bench margin_bench
  codec_bench noise_bench secure_floor parley parley-server idle-clients idle-peer packet-relay)
