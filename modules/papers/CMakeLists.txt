parley_module_library(parley_analysis analysis HEADER common LIBS parley_data)
target_link_libraries(parley_analysis PRIVATE $<BUILD_INTERFACE:Eigen3::Eigen>)
set_source_files_properties(analysis/prox_primal.cc analysis/row_products.cc PROPERTIES
  SKIP_UNITY_BUILD_INCLUSION ON)
parley_module_library(parley_curvature curvature LIBS parley_report)
target_link_libraries(parley_modules PUBLIC parley_analysis parley_curvature)

parley_module_library(parley_study study/pipeline study/report LIBS parley_modules parley_sim)
parley_module_library(parley_studies
  study/compare study/cross_site study/decentralization study/implicit_bias
  LIBS parley_study absl::random_distributions)
target_link_libraries(parley_cli PUBLIC parley_studies)
