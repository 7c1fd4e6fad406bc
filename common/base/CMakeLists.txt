add_library(parley_base STATIC
  child_process.cc
  clock.cc
  data_root.cc
  executor.cc
  flags.cc
  handoff.cc
  json.cc
  lifetime.cc
  log.cc
  machine.cc
  nearest.cc
  out_of_memory.cc
  own_user.cc
  printable.cc
  queue_models.cc
  random.cc
  service_manager.cc
  shell_word.cc
  stop_signals.cc
  uninitialized.cc
  utf8.cc
  warning.cc
  visible_text.cc
  wake_timer.cc
)
set_source_files_properties(flags.cc PROPERTIES
  COMPILE_DEFINITIONS PARLEY_VERSION="${PROJECT_VERSION}")
set_source_files_properties(out_of_memory.cc PROPERTIES
  COMPILE_OPTIONS -fexceptions SKIP_PRECOMPILE_HEADERS ON)
set_source_files_properties(uninitialized.cc PROPERTIES
  COMPILE_OPTIONS -std=c++2b SKIP_PRECOMPILE_HEADERS ON)
target_link_libraries(parley_base PUBLIC
  absl::flat_hash_map absl::span absl::status absl::statusor absl::str_format
  absl::strings absl::time absl::any_invocable PkgConfig::XXHASH Threads::Threads)
target_link_libraries(parley_base PRIVATE PkgConfig::UTF8PROC)
target_include_directories(parley_base SYSTEM PRIVATE ${NLOHMANN_JSON_FOLDER})
target_precompile_headers(parley_base REUSE_FROM parley_precompiled_common)
if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  target_sources(parley_base PRIVATE xxh3_avx2.cc)
  set_source_files_properties(xxh3_avx2.cc PROPERTIES COMPILE_OPTIONS -mavx2 SKIP_PRECOMPILE_HEADERS ON)
endif()
