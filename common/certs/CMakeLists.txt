add_library(parley_certs STATIC
  authority_folder.cc
  authority_writer.cc
  invitation.cc
  issued_certificates.cc
  online_authority.cc
  page_passwords.cc
  request.cc
  revocation_receipt.cc
  signing.cc
  stored_invitations.cc
  subject.cc
)
target_link_libraries(parley_certs PUBLIC
  parley_rpc parley_files parley_base OpenSSL::Crypto absl::status absl::statusor
  absl::strings absl::time)
target_link_libraries(parley_certs PRIVATE parley_http)
target_precompile_headers(parley_certs REUSE_FROM parley_precompiled_common)
