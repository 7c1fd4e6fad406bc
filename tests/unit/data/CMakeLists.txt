parley_test(data_test PARSERS
  SOURCES arrays_test.cc cifar10_test.cc csv_number_test.cc
          data_root_test.cc dataset_test.cc fashion_mnist_test.cc generators_test.cc
          held_out_test.cc idx_test.cc image_folder_test.cc input_file_test.cc libsvm_test.cc
          line_reader_test.cc partition_test.cc partitioned_test.cc split_by_keys_test.cc
          targets_test.cc text_test.cc
  LIBS parley_data parley_files parley_test_support Eigen3::Eigen)
