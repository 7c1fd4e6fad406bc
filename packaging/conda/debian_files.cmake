# Unpacks a Debian package of data into build/conda/debian. conda-forge has neither of them.
#   cmake -DPACKAGE=libjs-chart.js -P debian_files.cmake
# PARLEY_DEBIAN_MIRROR in the environment names another mirror.
cmake_minimum_required(VERSION 3.25)

# The folder in Debian's pool, the version, the size and the SHA-256 of each package.
set(libjs-chart.js n/node-chart.js 3.9.1+~0.2.1-2 "0.2 MB"
  16456ab02ad662f480ae3f4d0769a069f69133d0a957821925bbdd648ae5390a)
set(dataset-fashion-mnist d/dataset-fashion-mnist 0.0~git20200523.55506a9-1 "31 MB"
  39e172fe32dd318ebb3e512220c3beea2fa47d7e20bab348fb4e0922d6beefc0)
list(POP_FRONT ${PACKAGE} pool version size sha256)

get_filename_component(folder ${CMAKE_CURRENT_LIST_DIR}/../../build/conda/debian ABSOLUTE)
set(record ${folder}/${PACKAGE}_${version}.unpacked)
if(EXISTS ${record})
  return()
endif()
set(mirror https://deb.debian.org/debian)
if(DEFINED ENV{PARLEY_DEBIAN_MIRROR})
  set(mirror $ENV{PARLEY_DEBIAN_MIRROR})
endif()
set(url ${mirror}/pool/main/${pool}/${PACKAGE}_${version}_all.deb)
message("Downloading ${url} (${size}) into ${folder}.")
set(work ${folder}/${PACKAGE}.download)
# conda-forge's CMake has its own authorities, which lack that of a site's proxy or mirror.
foreach(bundle /etc/ssl/certs/ca-certificates.crt /etc/pki/tls/certs/ca-bundle.crt)
  if(EXISTS ${bundle} AND NOT DEFINED ENV{SSL_CERT_FILE})
    set(CMAKE_TLS_CAINFO ${bundle})
  endif()
endforeach()
file(DOWNLOAD ${url} ${work}/package.deb EXPECTED_HASH SHA256=${sha256} INACTIVITY_TIMEOUT 120)
file(ARCHIVE_EXTRACT INPUT ${work}/package.deb DESTINATION ${work})
file(ARCHIVE_EXTRACT INPUT ${work}/data.tar.xz DESTINATION ${folder})
file(REMOVE_RECURSE ${work})
file(TOUCH ${record})
