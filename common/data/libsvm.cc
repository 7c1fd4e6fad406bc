#include "common/data/libsvm.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <limits>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "common/base/machine.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/data/index_base.h"
#include "common/data/input/input_file.h"
#include "common/data/input/line_reader.h"
#include "common/data/parse_number.h"
#include "common/data/whole_number.h"

namespace parley {
namespace {

// Columns are int32 and start at 0.
constexpr int64_t kMaxIndex = std::numeric_limits<int32_t>::max() - 1;

absl::string_view TakeWord(absl::string_view& text) {
  size_t begin = 0;
  while (begin < text.size() && (text[begin] == ' ' || text[begin] == '\t')) {
    ++begin;
  }
  size_t end = begin;
  while (end < text.size() && text[end] != ' ' && text[end] != '\t') ++end;
  const absl::string_view word = text.substr(begin, end - begin);
  text.remove_prefix(end);
  return word;
}

// A file whose first column is 0 has an index 0, or scikit-learn's comment.
class Base {
 public:
  explicit Base(const LibsvmOptions& options)
      : known_(options.zero_based.has_value()),
        zero_(options.zero_based.value_or(false)) {}

  // Returns false if the comment contradicts what is known.
  bool SeeComment(absl::string_view comment) {
    const std::optional<bool> zero = CommentSaysZeroBased(comment);
    if (!zero) return true;
    if ((known_ || zero_) && *zero != zero_) return false;
    zero_ = *zero;
    known_ = true;
    return true;
  }
  // The least index that there may be.
  int64_t least() const { return known_ && !zero_ ? 1 : 0; }
  void SeeZero() { zero_ = true; }
  bool zero() const { return zero_; }

 private:
  bool known_;
  bool zero_;
};

constexpr int64_t kEntriesWorthChecking = 1 << 20;

// The rows that the filter keeps, sparse. Unless `all` is null, it gets the
// targets of all rows and the index base.
template <typename T>
absl::StatusOr<Examples<T>> Parse(const LibsvmOptions& options,
                                  RowFilter filter, SourceTargets* all) {
  PARLEY_ASSIGN_OR_RETURN(LineReader reader, LineReader::Open(options.path));
  if (options.features < 0 || options.features > kMaxIndex) {
    return absl::InvalidArgumentError(
        absl::StrCat("libsvm.features must be from 0 to ", kMaxIndex, ", got ",
                     options.features));
  }
  const int64_t limit = options.features > 0 ? options.features : kMaxIndex;
  Base base(options);
  Examples<T> kept;
  kept.sparse = true;
  kept.row_begin.push_back(0);
  int64_t highest = -1;  // index
  int64_t rows = 0;
  while (true) {
    PARLEY_ASSIGN_OR_RETURN(const bool more, reader.Next());
    if (!more) break;
    absl::string_view line = reader.line();
    const size_t comment = line.find('#');
    if (comment != line.npos) {
      if (!base.SeeComment(line.substr(comment))) {
        return reader.Error(
            absl::StrCat("this comment says that indices start at ",
                         base.zero() ? 1 : 0, ", but ",
                         options.zero_based.has_value()
                             ? "the zero_based option says they start at "
                             : "an earlier line shows that they start at ",
                         base.zero() ? 0 : 1));
      }
      line = line.substr(0, comment);
    }
    absl::string_view word = TakeWord(line);
    if (word.empty()) continue;
    if (word.find(':') != word.npos) {
      return reader.Error(absl::StrCat(
          "expected a label at the start of the line, got ", QuoteValue(word)));
    }
    double target;
    if (const char* wrong = ParseNumber(word, target)) {
      return reader.Error(
          absl::StrCat("the label ", QuoteValue(word), " ", wrong));
    }
    const bool keep = filter.Keeps(rows++);
    int64_t last = -1;
    word = TakeWord(line);
    if (absl::StartsWith(word, "qid:")) word = TakeWord(line);
    for (; !word.empty(); word = TakeWord(line)) {
      const char* const end = word.data() + word.size();
      int64_t index = 0;
      auto parsed = std::from_chars(word.data(), end, index);
      if (parsed.ptr != end && *parsed.ptr != ':') {  // As in R's 1e+05:3.
        const absl::string_view digits = word.substr(0, word.find(':'));
        if (const std::optional<int64_t> whole = ParseWholeNumber(digits)) {
          index = *whole;
          parsed = {word.data() + digits.size(), std::errc()};
        }
      }
      if (parsed.ec == std::errc::invalid_argument || parsed.ptr == end ||
          *parsed.ptr != ':') {
        return reader.Error(
            absl::StrCat("expected index:value, got ", QuoteValue(word)));
      }
      const bool beyond = index > limit - (base.zero() ? 1 : 0);
      if (parsed.ec != std::errc() || index < base.least() ||
          (beyond && !options.skip_others)) {
        return reader.Error(absl::StrCat(
            "expected a feature index from ", base.zero() ? 0 : 1, " to ",
            limit - (base.zero() ? 1 : 0), ", got ", QuoteValue(word),
            beyond ? "; set libsvm.features to the number of features" : ""));
      }
      if (index <= last) {
        return reader.Error(
            absl::StrCat("expected increasing feature indices, got ", index,
                         " after ", last));
      }
      last = index;
      if (index == 0) base.SeeZero();
      T value;
      if (const char* wrong =
              ParseNumber(word.substr(parsed.ptr + 1 - word.data()), value)) {
        return reader.Error(absl::StrCat("expected index:value, got ",
                                         QuoteValue(word), ", whose value ",
                                         wrong));
      }
      if (keep && !beyond) {
        // The vectors are about to double.
        if (kept.value.size() == kept.value.capacity() &&
            std::ssize(kept.value) >= kEntriesWorthChecking &&
            2 * kept.value.size() * sizeof(T) >
                static_cast<size_t>(MemoryLeft())) {
          return TooLargeForMemory(options.path);
        }
        kept.column.push_back(static_cast<int32_t>(index - 1));
        kept.value.push_back(value);
      }
    }
    highest = std::max(highest, last);
    if (all != nullptr) all->values.push_back(target);
    if (keep) {
      kept.row_begin.push_back(static_cast<int64_t>(kept.column.size()));
      kept.target.push_back(static_cast<T>(target));
      if (!std::isfinite(kept.target.back())) {
        return reader.Error(
            absl::StrCat("the label ", target, " is out of range"));
      }
    }
  }
  if (rows == 0) {
    return absl::InvalidArgumentError(
        absl::StrCat(options.path, ": the file has no rows"));
  }
  if (options.features == 0 && highest < 0) {
    return absl::InvalidArgumentError(
        absl::StrCat(options.path,
                     ": no row has a feature; set libsvm.features to the "
                     "number of features"));
  }
  PARLEY_RETURN_IF_ERROR(filter.Check(rows));
  if (base.zero()) {
    if (highest >= limit && !(options.skip_others && options.zero_based)) {
      return absl::InvalidArgumentError(absl::StrCat(
          options.path, ": expected ", limit, " features, got ", highest + 1,
          " (indices 0 to ", highest,
          "); check the number of features and the zero_based option"));
    }
    for (int32_t& column : kept.column) ++column;
  }
  if (all != nullptr) all->zero_based = base.zero();
  kept.rows = static_cast<int64_t>(kept.target.size());
  kept.features =
      options.features > 0 ? options.features : highest + (base.zero() ? 1 : 0);
  return kept;
}

template <typename T>
Examples<T> Densify(Examples<T> sparse) {
  Examples<T> dense;
  dense.rows = sparse.rows;
  dense.features = sparse.features;
  dense.target = std::move(sparse.target);
  dense.dense.resize(sparse.rows * sparse.features);
  for (int64_t row = 0; row < sparse.rows; ++row) {
    T* const out = dense.dense.data() + row * sparse.features;
    for (int64_t k = sparse.row_begin[row]; k < sparse.row_begin[row + 1];
         ++k) {
      out[sparse.column[k]] = sparse.value[k];
    }
  }
  return dense;
}

}  // namespace

template <typename T>
absl::StatusOr<Examples<T>> LoadLibsvm(const LibsvmOptions& options,
                                       RowFilter filter) {
  PARLEY_ASSIGN_OR_RETURN(Examples<T> examples,
                          Parse<T>(options, filter, nullptr));
  if (!options.dense) return examples;
  PARLEY_RETURN_IF_ERROR(
      CheckDenseRoom(examples.rows, examples.features, sizeof(T)));
  return Densify(std::move(examples));
}

absl::StatusOr<SourceTargets> LoadLibsvmTargets(const LibsvmOptions& options) {
  SourceTargets targets;
  const RowFilter none{absl::Span<const int64_t>()};
  PARLEY_ASSIGN_OR_RETURN(const auto parsed,
                          Parse<double>(options, none, &targets));
  targets.features = parsed.features;
  if (targets.zero_based) {
    targets.notes.push_back("feature indices start at 0, not 1");
  }
  return targets;
}

template absl::StatusOr<Examples<float>> LoadLibsvm(const LibsvmOptions&,
                                                    RowFilter);
template absl::StatusOr<Examples<double>> LoadLibsvm(const LibsvmOptions&,
                                                     RowFilter);

}  // namespace parley
