# The packages parley and parley-dev, which `cpack` in the build folder makes of
# the install rules; `packaging/build deb` builds what they have first.
set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)
set(CPACK_PACKAGE_CONTACT "The Parley developers")  # who have no address
set(CPACK_RESOURCE_FILE_LICENSE ${PROJECT_SOURCE_DIR}/LICENSE)
set(CPACK_COMPONENTS_ALL programs development)
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)

set(CPACK_DEBIAN_PROGRAMS_PACKAGE_NAME parley)
set(CPACK_DEBIAN_PROGRAMS_PACKAGE_SECTION science)
set(CPACK_DEBIAN_PROGRAMS_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PROGRAMS_PACKAGE_DEPENDS adduser)
set(CPACK_DEBIAN_PROGRAMS_PACKAGE_SUGGESTS python3-venv)  # See docs/table-files.md.
set(units ${PROJECT_SOURCE_DIR}/packaging/systemd)
set(CPACK_DEBIAN_PROGRAMS_PACKAGE_CONTROL_EXTRA
  ${units}/conffiles ${units}/postinst ${units}/prerm ${units}/postrm)
set(CPACK_DEBIAN_PROGRAMS_PACKAGE_CONTROL_STRICT_PERMISSION ON)
set(CPACK_COMPONENT_PROGRAMS_DESCRIPTION
  "Federated learning over many machines\nTrains one model while the data stay where they are.")

set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_NAME parley-dev)
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_SECTION libdevel)
set(CPACK_COMPONENT_DEVELOPMENT_DESCRIPTION
  "Libraries and headers of Parley\nFor clients and coordinators of your own, by find_package(parley).")
# Those that parleyConfig.cmake looks for.
string(JOIN ", " CPACK_DEBIAN_DEVELOPMENT_PACKAGE_DEPENDS libabsl-dev libcpp-httplib-dev
  libgrpc++-dev libjpeg-dev libpng-dev libprotobuf-dev libsqlite3-dev libssl-dev libutf8proc-dev
  libxxhash-dev pkg-config prometheus-cpp-dev zlib1g-dev)
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_RECOMMENDS parley)

install(FILES LICENSE RENAME copyright DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/parley
  COMPONENT programs)
install(FILES LICENSE RENAME copyright DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/parley-dev
  COMPONENT development)
# They name /usr/bin and /etc: not for programs that are installed elsewhere.
install(CODE "
  if(CMAKE_INSTALL_PREFIX STREQUAL \"/usr\")
    file(INSTALL ${units}/parley-server.service ${units}/parley-client@.service
      ${units}/parley-coordinator.service ${units}/parley-site@.service
      DESTINATION /lib/systemd/system)
    file(INSTALL ${units}/server.conf ${units}/coordinator.conf DESTINATION /etc/parley)
    file(INSTALL ${units}/client.conf ${units}/site.conf ${units}/../prometheus/alerts.yml
         DESTINATION /usr/share/doc/parley/examples)
  endif()")
include(CPack)
