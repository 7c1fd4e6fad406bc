// Hides the differences between the versions of protobuf's text format API.
#ifndef PARLEY_COMMON_CONFIG_TEXT_FORMAT_H_
#define PARLEY_COMMON_CONFIG_TEXT_FORMAT_H_

#include <google/protobuf/io/tokenizer.h>
#include <google/protobuf/message.h>
#include <google/protobuf/text_format.h>

#include <string>
#include <vector>

#include "absl/strings/string_view.h"

namespace parley {

// Collects what a TextFormat::Parser reports.
class ParseErrors final : public google::protobuf::io::ErrorCollector {
 public:
  struct Entry {
    int line;  // From 0.
    std::string text;
  };
  std::vector<Entry> errors;
  std::vector<Entry> warnings;  // Unknown fields, if the parser allows them.

 private:
#if GOOGLE_PROTOBUF_VERSION >= 4022000
  void RecordError(int line, int, absl::string_view text) override {
    errors.push_back({line, std::string(text)});
  }
  void RecordWarning(int line, int, absl::string_view text) override {
    warnings.push_back({line, std::string(text)});
  }
#else
  void AddError(int line, int, const std::string& text) override {
    errors.push_back({line, text});
  }
  void AddWarning(int line, int, const std::string& text) override {
    warnings.push_back({line, text});
  }
#endif
};

// Use this in place of ShortDebugString, to which newer versions of protobuf
// add a marker that varies and cannot be parsed.
inline std::string OneLineText(const google::protobuf::Message& message) {
  google::protobuf::TextFormat::Printer printer;
  printer.SetSingleLineMode(true);
  std::string text;
  (void)printer.PrintToString(message, &text);
  if (text.ends_with(' ')) text.pop_back();
  return text;
}

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_TEXT_FORMAT_H_
