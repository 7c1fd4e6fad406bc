#include "common/base/json.h"

#include <charconv>
#include <cmath>
#include <nlohmann/json.hpp>
#include <set>

#include "absl/strings/str_cat.h"
#include "common/base/utf8.h"
#include "common/base/visible_text.h"

namespace parley {
namespace {

constexpr size_t kMaxDepth = 64;

void AppendQuoted(absl::string_view text, std::string& out) {
  out += '"';
  while (!text.empty()) {
    const size_t length = Utf8Length(text);
    const char c = text[0];
    const bool is_plain = length == 1 && c >= ' ' && c < 0x7F;
    if (length == 0) {
      out += kReplacementCharacter;
    } else if (c == '"' || c == '\\') {
      out += '\\';
      out += c;
    } else if (c == '\n') {
      out += "\\n";
    } else if (c == '\t') {
      out += "\\t";
    } else if (!is_plain && BeginsUnseen(text)) {
      // Means the same to who reads it, and nothing to a terminal.
      out += VisibleText(text.substr(0, length));
    } else {
      out.append(text.data(), length);
    }
    text.remove_prefix(length == 0 ? 1 : length);
  }
  out += '"';
}

// All of `text` as a T.
template <typename T>
std::optional<T> ToNumber(const std::string& text) {
  T value;
  const char* const end = text.data() + text.size();
  const auto [rest, error] = std::from_chars(text.data(), end, value);
  if (error != std::errc() || rest != end) return std::nullopt;
  return value;
}

}  // namespace

// Builds a value from the events of nlohmann's parser, which names the methods.
class JsonParser final : public nlohmann::json::json_sax_t {
 public:
  absl::StatusOr<Json> Document(absl::string_view text) && {
    // The parser would take a zero byte for the end, and ignore what follows.
    if (text.find('\0') != text.npos) {
      Fail("it has a zero byte");
    } else if (nlohmann::json::sax_parse(text.begin(), text.end(), this)) {
      return std::move(document_);
    }
    return absl::InvalidArgumentError("invalid JSON" + error_);
  }

  bool null() override { return Put(Json()); }
  bool boolean(bool value) override { return Put(value); }
  bool number_integer(int64_t value) override {
    // The only 0 that has a sign is -0.
    return value == 0 ? Put(-0.0) : Put(value);
  }
  bool number_unsigned(uint64_t value) override { return Put(value); }
  bool number_float(double value, const std::string& text) override {
    Json number(value);
    number.text_ = text;
    return Put(std::move(number));
  }
  bool string(std::string& value) override { return Put(value); }
  bool binary(binary_t&) override { return Fail("it has binary data"); }
  bool start_object(size_t) override { return Open(Json::Object()); }
  bool key(std::string& key) override {
    open_.back().key = key;
    return open_.back().keys.insert(key).second || Fail("duplicate key");
  }
  bool end_object() override { return end_array(); }
  bool start_array(size_t) override { return Open(Json::Array()); }
  bool end_array() override {
    Json value = std::move(open_.back().value);
    open_.pop_back();
    return Put(std::move(value));
  }
  // The library's message would quote the input, which may be private.
  bool parse_error(size_t position, const std::string&,
                   const nlohmann::json::exception&) override {
    error_ = absl::StrCat(" at byte ", position - 1);
    return false;
  }

 private:
  struct Container {
    Json value;
    std::string key = {};  // Of the member that is being read.
    std::set<std::string> keys = {};
  };

  bool Fail(absl::string_view error) {
    error_ = absl::StrCat(": ", error);
    return false;
  }
  bool Open(Json value) {
    open_.push_back({std::move(value)});
    return open_.size() <= kMaxDepth || Fail("too many levels of nesting");
  }
  bool Put(Json value) {
    if (open_.empty()) {
      document_ = std::move(value);
    } else if (Container& parent = open_.back(); parent.value.is_array()) {
      parent.value.Add(std::move(value));
    } else {
      parent.value.Set(parent.key, std::move(value));
    }
    return true;
  }

  Json document_;
  std::vector<Container> open_;
  std::string error_;
};

Json::Json(double value) {
  if (!std::isfinite(value)) return;
  char buffer[32];
  const auto result = std::to_chars(buffer, buffer + sizeof(buffer), value);
  kind_ = kNumber;
  text_.assign(buffer, result.ptr);
}

Json::Json(absl::string_view value) : kind_(kString), text_(value) {}

Json Json::Array() {
  Json json;
  json.kind_ = kArray;
  return json;
}

Json Json::Object() {
  Json json;
  json.kind_ = kObject;
  return json;
}

absl::StatusOr<Json> Json::Parse(absl::string_view text) {
  return JsonParser().Document(text);
}

std::string Json::ToString() const {
  std::string out;
  AppendTo(out);
  return out;
}

void Json::AppendTo(std::string& out) const {
  const char* separator = "";
  switch (kind_) {
    case kNull:
      out += "null";
      break;
    case kFalse:
      out += "false";
      break;
    case kTrue:
      out += "true";
      break;
    case kNumber:
      out += text_;
      break;
    case kString:
      AppendQuoted(text_, out);
      break;
    case kArray:
      out += '[';
      for (const Json& item : items_) {
        out += separator;
        item.AppendTo(out);
        separator = ",";
      }
      out += ']';
      break;
    case kObject:
      out += '{';
      for (const auto& [key, value] : members_) {
        out += separator;
        AppendQuoted(key, out);
        out += ':';
        value.AppendTo(out);
        separator = ",";
      }
      out += '}';
      break;
  }
}

Json& Json::Add(Json value) {
  items_.push_back(std::move(value));
  return *this;
}

Json& Json::Set(absl::string_view key, Json value) {
  members_.emplace_back(std::string(key), std::move(value));
  return *this;
}

Json& Json::Replace(absl::string_view key, Json value) {
  for (auto& [name, member] : members_) {
    if (name != key) continue;
    member = std::move(value);
    return *this;
  }
  return Set(key, std::move(value));
}

std::optional<bool> Json::AsBool() const {
  if (kind_ != kTrue && kind_ != kFalse) return std::nullopt;
  return kind_ == kTrue;
}

std::optional<double> Json::AsDouble() const {
  return kind_ == kNumber ? ToNumber<double>(text_) : std::nullopt;
}

std::optional<int64_t> Json::AsInt64() const {
  return kind_ == kNumber ? ToNumber<int64_t>(text_) : std::nullopt;
}

std::optional<uint64_t> Json::AsUint64() const {
  return kind_ == kNumber ? ToNumber<uint64_t>(text_) : std::nullopt;
}

const std::string* Json::AsString() const {
  return kind_ == kString ? &text_ : nullptr;
}

std::string Json::TextOf(absl::string_view key) const {
  const Json* const member = Find(key);
  return member != nullptr && member->kind_ == kString ? member->text_ : "";
}

const Json* Json::Find(absl::string_view key) const {
  for (const auto& [name, value] : members_) {
    if (name == key) return &value;
  }
  return nullptr;
}

}  // namespace parley
