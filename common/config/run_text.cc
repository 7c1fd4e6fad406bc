#include "common/config/run_text.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/io/tokenizer.h>
#include <google/protobuf/text_format.h>
#include <google/protobuf/util/message_differencer.h>

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/config/text_format.h"

namespace parley {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;
using google::protobuf::TextFormat;

constexpr int kTab = 8;  // columns, as the parser counts them

// The values that a field has, as a run file has them.
std::vector<std::string> PrintValues(const Message& message,
                                     const FieldDescriptor& field) {
  const Reflection& get = *message.GetReflection();
  TextFormat::Printer printer;
  printer.SetUseUtf8StringEscaping(true);
  printer.SetSingleLineMode(true);
  std::vector<std::string> values;
  const auto add = [&](int index) {
    printer.PrintFieldValueToString(message, &field, index,
                                    &values.emplace_back());
  };
  if (field.is_repeated()) {
    for (int i = 0; i < get.FieldSize(message, &field); ++i) add(i);
  } else if (get.HasField(message, &field)) {
    add(-1);
  }
  return values;
}

std::string PrintField(const FieldDescriptor& field,
                       const std::vector<std::string>& values) {
  if (field.cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE) {
    return absl::StrJoin(
        values, " ", [&field](std::string* out, const std::string& value) {
          absl::StrAppend(out, field.name(), " { ", value, "}");
        });
  }
  if (values.size() == 1) return absl::StrCat(field.name(), ": ", values[0]);
  return absl::StrCat(field.name(), ": [", absl::StrJoin(values, ", "), "]");
}

class TextEditor {
 public:
  explicit TextEditor(absl::string_view text) : text_(text), lines_{0} {
    for (size_t i = 0; i < text.size(); ++i) {
      if (text[i] == '\n') lines_.push_back(i + 1);
    }
  }

  // Of the messages that the text says, or a part of it that ends at `end`, and
  // is to say.
  void Change(const Message& from, const Message& to,
              const TextFormat::ParseInfoTree& tree, size_t end) {
    for (int i = 0; i < from.GetDescriptor()->field_count(); ++i) {
      const FieldDescriptor& field = *from.GetDescriptor()->field(i);
      const std::vector<std::string> before = PrintValues(from, field);
      const std::vector<std::string> after = PrintValues(to, field);
      if (before == after) continue;
      if (!field.is_repeated() && !before.empty() && !after.empty() &&
          field.cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE) {
        const size_t brace = text_.find_last_of(
            "}>", OffsetOf(tree.GetLocationRange(&field, -1).end) - 1);
        Change(from.GetReflection()->GetMessage(from, &field),
               to.GetReflection()->GetMessage(to, &field),
               *tree.GetTreeForNested(&field, -1), brace);
        continue;
      }
      std::string text = after.empty() ? "" : PrintField(field, after);
      // A list in brackets has one place.
      for (int k = 0; k < static_cast<int>(before.size()); ++k) {
        const TextFormat::ParseLocationRange place =
            tree.GetLocationRange(&field, field.is_repeated() ? k : -1);
        if (place.start.line < 0) break;
        size_t last = OffsetOf(place.end);
        if (text.empty() && text_[last] == ' ') ++last;
        edits_.push_back(
            {OffsetOf(place.start), last, std::exchange(text, "")});
      }
      if (!text.empty()) Add(end, std::move(text));
    }
  }

  std::string Finish() && {
    std::stable_sort(
        edits_.begin(), edits_.end(),
        [](const Edit& a, const Edit& b) { return a.begin < b.begin; });
    std::string result;
    size_t done = 0;
    for (const Edit& edit : edits_) {
      absl::StrAppend(&result, text_.substr(done, edit.begin - done),
                      edit.text);
      done = edit.end;
    }
    absl::StrAppend(&result, text_.substr(done));
    return result;
  }

 private:
  struct Edit {
    size_t begin, end;
    std::string text;
  };

  size_t OffsetOf(TextFormat::ParseLocation place) const {
    size_t at = lines_[place.line];
    for (int column = 0; column < place.column && at < text_.size(); ++at) {
      column += text_[at] == '\t' ? kTab - column % kTab : 1;
    }
    return at;
  }

  // A field that is new there: on a line of its own where the end has one.
  void Add(size_t end, std::string field) {
    if (end == text_.size()) {
      field += '\n';
    } else {
      const size_t line =
          *std::prev(std::upper_bound(lines_.begin(), lines_.end(), end));
      const absl::string_view indent = text_.substr(line, end - line);
      if (indent.find_first_not_of(" \t") == absl::string_view::npos) {
        end = line;
        field = absl::StrCat(indent, "  ", field, "\n");
      } else {
        field = absl::StrCat(text_[end - 1] == ' ' ? "" : " ", field, " ");
      }
    }
    edits_.push_back({end, end, std::move(field)});
  }

  const absl::string_view text_;
  std::vector<size_t> lines_;  // where they begin
  std::vector<Edit> edits_;    // apart from each other
};

bool Parse(const std::string& text, TextFormat::ParseInfoTree* tree,
           v1::RunConfig* config) {
  ParseErrors quiet;
  TextFormat::Parser parser;
  parser.RecordErrorsTo(&quiet);
  parser.WriteLocationsTo(tree);
  return parser.ParseFromString(text, config);
}

}  // namespace

std::string PrintRun(const v1::RunConfig& config) {
  google::protobuf::TextFormat::Printer printer;
  printer.SetUseUtf8StringEscaping(true);
  std::string text;
  (void)printer.PrintToString(config, &text);
  return text;
}

std::string WithCurrentNames(absl::string_view text) {
  const auto is_in_word = [](char c) {
    return absl::ascii_isalnum(c) || c == '_';
  };
  std::string result;
  while (!text.empty()) {
    // Comments and strings are taken whole, because they may have these words.
    size_t size = 1;
    if (text[0] == '#') {
      size = text.find('\n');
    } else if (text[0] == '"' || text[0] == '\'') {
      while (size < text.size() && text[size] != text[0])
        size += text[size] == '\\' ? 2 : 1;
      ++size;
    } else if (is_in_word(text[0])) {
      size = std::ranges::find_if_not(text, is_in_word) - text.begin();
    }
    absl::string_view token = text.substr(0, size);
    text.remove_prefix(token.size());
    if (token == "central") token = "test_set";
    if (token == "federated") token = "held_out";
    absl::StrAppend(&result, token);
  }
  return result;
}

std::string ChangeRunText(absl::string_view text, const v1::RunConfig& config) {
  std::string whole(text);
  if (!whole.empty() && whole.back() != '\n') whole += '\n';
  v1::RunConfig before;
  TextFormat::ParseInfoTree tree;
  if (!Parse(whole, &tree, &before)) return PrintRun(config);
  TextEditor editor(whole);
  editor.Change(before, config, tree, whole.size());
  std::string changed = std::move(editor).Finish();
  // Commas may stand between fields, where a change may break them. What the
  // text says counts more than how it looks.
  v1::RunConfig after;
  if (Parse(changed, nullptr, &after) &&
      google::protobuf::util::MessageDifferencer::Equals(after, config)) {
    return changed;
  }
  return PrintRun(config);
}

}  // namespace parley
