# Builds for arm64 on x86-64, with the environments build, arm64-tools and arm64-libraries.
get_filename_component(conda ${CMAKE_CURRENT_LIST_DIR}/../../build/conda ABSOLUTE)
set(conda_libraries ${conda}/arm64-libraries)
set(tools ${conda}/arm64-tools)
set(CMAKE_SYSTEM_NAME Linux)
set(CMAKE_SYSTEM_PROCESSOR aarch64)
set(CMAKE_CXX_COMPILER ${tools}/bin/aarch64-conda-linux-gnu-g++)
set(PROTOC ${tools}/bin/protoc CACHE FILEPATH "")
set(GRPC_CPP_PLUGIN ${tools}/bin/grpc_cpp_plugin CACHE FILEPATH "")
include(${CMAKE_CURRENT_LIST_DIR}/toolchain.cmake)

# Eigen, Boost.Math, nlohmann's JSON, cpp-httplib and xxHash are used as headers,
# which are the same for all machines.
set(Eigen3_DIR ${tools}/share/eigen3/cmake CACHE PATH "")
foreach(library HTTPLIB BOOST_MATH NLOHMANN_JSON)
  set(${library}_FOLDER ${tools}/include CACHE PATH "")
endforeach()
file(CONFIGURE OUTPUT ${tools}/inlined/libxxhash.pc CONTENT
  "Name: xxhash\nDescription: Inlined\nVersion: 0.8\nCflags: -I${tools}/include -DXXH_INLINE_ALL\n")
set(ENV{PKG_CONFIG_LIBDIR} ${conda_libraries}/lib/pkgconfig:${tools}/inlined)
