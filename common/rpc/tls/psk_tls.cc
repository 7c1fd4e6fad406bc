#include "common/rpc/tls/psk_tls.h"

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

constexpr unsigned char kPskName[] = {'p', 'a', 'r', 'l', 'e', 'y'};
constexpr char kSuite[] = "TLS_AES_128_GCM_SHA256";
constexpr unsigned char kSuiteNumber[] = {0x13, 0x01};
// Far below what AES-GCM may encrypt with one key (RFC 8446, section 5.5).
constexpr size_t kBytesPerKey = 256 << 20;
constexpr size_t kReadAheadBytes = 128 << 10;

// Forgets OpenSSL's errors, which others would take for theirs.
absl::Status TlsError() {
  const char* const reason = ERR_reason_error_string(ERR_peek_error());
  ERR_clear_error();
  return absl::UnavailableError(reason == nullptr
                                    ? "connection closed by the other end"
                                    : absl::StrCat("TLS: ", reason));
}

int GiveKey(SSL* ssl, SSL_SESSION** session) {
  *session = static_cast<SSL_SESSION*>(SSL_get_app_data(ssl));
  return SSL_SESSION_up_ref(*session);
}

// Null where OpenSSL is not up to it.
SSL_CTX* MakePskContext() {
  OpensslPtr<SSL_CTX, SSL_CTX_free> owned(SSL_CTX_new(TLS_method()));
  SSL_CTX* const context = owned.get();
  if (context == nullptr ||
      SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) != 1 ||
      SSL_CTX_set_ciphersuites(context, kSuite) != 1) {
    return nullptr;
  }
  SSL_CTX_clear_options(context, SSL_OP_ALLOW_NO_DHE_KEX);
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
  SSL_CTX_set_read_ahead(context, 1);
  SSL_CTX_set_default_read_buffer_len(context, kReadAheadBytes);
  SSL_CTX_set_psk_use_session_callback(
      context, [](SSL* ssl, const EVP_MD*, const unsigned char** name,
                  size_t* size, SSL_SESSION** session) {
        *name = kPskName;
        *size = sizeof(kPskName);
        return GiveKey(ssl, session);
      });
  SSL_CTX_set_psk_find_session_callback(
      context, [](SSL* ssl, const unsigned char*, size_t,
                  SSL_SESSION** session) { return GiveKey(ssl, session); });
  return owned.release();
}

// Of a BIO that appends to the std::string that is its data.
BIO_METHOD* MakeAppendingMethod() {
  BIO_METHOD* const method =
      BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "string");
  if (method == nullptr) return nullptr;
  BIO_meth_set_write(method, [](BIO* bio, const char* bytes, int size) {
    static_cast<std::string*>(BIO_get_data(bio))->append(bytes, size);
    return size;
  });
  BIO_meth_set_ctrl(method, [](BIO*, int command, long, void*) -> long {
    return command == BIO_CTRL_FLUSH;
  });
  return method;
}

}  // namespace

absl::StatusOr<std::unique_ptr<PskTls>> PskTls::Create(Role role,
                                                       absl::string_view key,
                                                       int fd,
                                                       std::string* out) {
  static SSL_CTX* const context = MakePskContext();
  static BIO_METHOD* const appending = MakeAppendingMethod();
  if (context == nullptr || appending == nullptr) {
    return absl::UnavailableError(
        absl::StrCat("OpenSSL does not support ", kSuite));
  }
  std::unique_ptr<PskTls> tls(new PskTls);
  tls->ssl_.reset(SSL_new(context));
  tls->key_.reset(SSL_SESSION_new());
  SSL* const ssl = tls->ssl_.get();
  SSL_SESSION* const session = tls->key_.get();
  BioPtr sink(BIO_new(appending));
  if (ssl == nullptr || session == nullptr || sink == nullptr ||
      SSL_SESSION_set1_master_key(
          session, reinterpret_cast<const unsigned char*>(key.data()),
          key.size()) != 1 ||
      SSL_SESSION_set_cipher(session, SSL_CIPHER_find(ssl, kSuiteNumber)) !=
          1 ||
      SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) != 1 ||
      SSL_set_app_data(ssl, session) != 1 || SSL_set_rfd(ssl, fd) != 1) {
    return TlsError();
  }
  BIO_set_data(sink.get(), out);
  BIO_set_init(sink.get(), 1);
  SSL_set0_wbio(ssl, sink.release());
  if (role == Role::kServer) {
    SSL_set_accept_state(ssl);
  } else {
    SSL_set_connect_state(ssl);
    // It trusts no authority, so that no certificate does in the key's place.
    SSL_set_verify(ssl, SSL_VERIFY_PEER, nullptr);
  }
  return tls;
}

absl::Status PskTls::Outcome(int result) {
  return SSL_get_error(ssl_.get(), result) == SSL_ERROR_WANT_READ
             ? absl::OkStatus()
             : TlsError();
}

absl::StatusOr<bool> PskTls::Handshake() {
  ERR_clear_error();
  if (const int result = SSL_do_handshake(ssl_.get()); result != 1) {
    PARLEY_RETURN_IF_ERROR(Outcome(result));
    return false;
  }
  if (SSL_session_reused(ssl_.get()) == 1) return true;
  return absl::UnavailableError(
      "TLS authentication failed: the other end does not have the key that was "
      "agreed for this connection");
}

absl::StatusOr<size_t> PskTls::Read(absl::Span<char> into) {
  ERR_clear_error();
  size_t count = 0;
  const int result = SSL_read_ex(ssl_.get(), into.data(), into.size(), &count);
  if (result == 1) return count;
  PARLEY_RETURN_IF_ERROR(Outcome(result));
  return 0;
}

absl::Status PskTls::Write(absl::string_view bytes) {
  if (bytes.empty()) return absl::OkStatus();
  if (written_ >= kBytesPerKey &&
      SSL_key_update(ssl_.get(), SSL_KEY_UPDATE_NOT_REQUESTED) == 1) {
    written_ = 0;
  }
  size_t count = 0;
  if (SSL_write_ex(ssl_.get(), bytes.data(), bytes.size(), &count) != 1) {
    return TlsError();
  }
  written_ += count;
  return absl::OkStatus();
}

}  // namespace parley
