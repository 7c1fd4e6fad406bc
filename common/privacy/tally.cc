#include "common/privacy/tally.h"

#include <algorithm>
#include <set>
#include <utility>

#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/privacy/packed_numbers.h"

namespace parley {
namespace {

// A real number is an integer multiple of 2^-1074 in two's complement. It has
// as many bits as an ExactSum, whose digits are half words.
constexpr uint32_t kRealWidth = 35;

// Adds `other` to each number, or its complement plus 1 to subtract it.
void AddNumbers(absl::Span<const uint64_t> other, bool subtract,
                Tally::Entry& entry) {
  PARLEY_CHECK(other.size() == entry.words.size());
  if (entry.width == 1) {  // Histograms are long, and need no carries.
    return AddUnsigned(reinterpret_cast<const char*>(other.data()),
                       sizeof(uint64_t), subtract, absl::MakeSpan(entry.words));
  }
  const uint64_t flip = subtract ? ~uint64_t{0} : 0;
  for (size_t first = 0; first < other.size(); first += entry.width) {
    unsigned __int128 sum = subtract;
    for (size_t i = first; i < first + entry.width; ++i) {
      sum = sum + entry.words[i] + (other[i] ^ flip);
      entry.words[i] = static_cast<uint64_t>(sum);
      sum >>= 64;
    }
  }
}

absl::Status CheckEntries(const v1::Tally& message) {
  // A packed tally takes no more memory than the longest message could.
  constexpr size_t kMaxPackedNumbers = 1 << 19;
  std::set<absl::string_view> names;
  size_t packed = 0;
  for (const v1::Tally::Entry& entry : message.entries()) {
    packed += entry.count();
    const bool whole = entry.number_bytes() > 0
                           ? IsValidPacking(entry)
                           : entry.width() >= 1 &&
                                 entry.width() <= kRealWidth &&
                                 entry.words().size() % entry.width() == 0;
    if (!whole || packed > kMaxPackedNumbers ||
        !names.insert(entry.name()).second) {
      return absl::InvalidArgumentError(
          "protocol error (a bug or a Parley version mismatch): an entry of "
          "the tally is repeated or has an invalid size");
    }
  }
  return absl::OkStatus();
}

}  // namespace

void NegateWords(absl::Span<uint64_t> number) {
  bool carry = true;
  for (uint64_t& word : number) {
    word = ~word + carry;
    carry = carry && word == 0;
  }
}

void Tally::Entry::Add(absl::Span<const uint64_t> other) {
  AddNumbers(other, /*subtract=*/false, *this);
}

void Tally::Entry::Subtract(absl::Span<const uint64_t> other) {
  AddNumbers(other, /*subtract=*/true, *this);
}

absl::StatusOr<Tally> Tally::FromProto(const v1::Tally& message) {
  PARLEY_RETURN_IF_ERROR(CheckEntries(message));
  Tally tally;
  for (const v1::Tally::Entry& entry : message.entries()) {
    Entry& read = tally.entries_[entry.name()];
    const absl::Span<const uint64_t> words = entry.words();
    read = {entry.width(), {words.begin(), words.end()}};
    if (entry.number_bytes() == 0) continue;
    read.words.resize(entry.count());
    AddPacked(entry, read.words.data());
  }
  return tally;
}

v1::Tally Tally::ToProto() const {
  v1::Tally message;
  for (const auto& [name, entry] : entries_) {
    v1::Tally::Entry& written = *message.add_entries();
    written.set_name(name);
    written.set_width(entry.width);
    if (entry.bytes < 8) {
      PackLowBytes(entry.words, entry.bytes, written);
    } else {
      written.mutable_words()->Add(entry.words.begin(), entry.words.end());
    }
  }
  return message;
}

void Tally::SetCounts(absl::string_view name,
                      absl::Span<const int64_t> counts) {
  entries_[std::string(name)] = {1, {counts.begin(), counts.end()}};
}

std::vector<int64_t> Tally::Counts(absl::string_view name) const {
  const auto it = entries_.find(name);
  if (it == entries_.end() || it->second.width != 1) return {};
  return {it->second.words.begin(), it->second.words.end()};
}

void Tally::SetReals(absl::string_view name, absl::Span<const ExactSum> reals) {
  Entry entry = {kRealWidth, std::vector<uint64_t>(kRealWidth * reals.size())};
  for (size_t i = 0; i < reals.size(); ++i) {
    const v1::ExactSum real = reals[i].ToProto();
    const auto number =
        absl::MakeSpan(entry.words).subspan(i * kRealWidth, kRealWidth);
    uint32_t place = real.first();
    PARLEY_CHECK(!real.not_finite() &&
                 place + real.digit_size() <= 2 * kRealWidth);
    for (const uint64_t digit : real.digit()) {
      number[place / 2] |= digit << (32 * (place % 2));
      ++place;
    }
    if (real.negative()) NegateWords(number);
  }
  entries_[std::string(name)] = std::move(entry);
}

std::vector<ExactSum> Tally::Reals(absl::string_view name) const {
  const auto it = entries_.find(name);
  if (it == entries_.end() || it->second.width != kRealWidth) return {};
  std::vector<uint64_t> words = it->second.words;
  std::vector<ExactSum> reals;
  for (size_t first = 0; first < words.size(); first += kRealWidth) {
    auto number = absl::MakeSpan(words).subspan(first, kRealWidth);
    v1::ExactSum real;
    real.set_negative(number.back() >> 63 != 0);
    if (real.negative()) NegateWords(number);
    for (const uint64_t word : number) {
      real.add_digit(static_cast<uint32_t>(word));
      real.add_digit(static_cast<uint32_t>(word >> 32));
    }
    while (!real.digit().empty() && *real.digit().rbegin() == 0) {
      real.mutable_digit()->RemoveLast();
    }
    const absl::StatusOr<ExactSum> read = ExactSum::FromProto(real);
    if (!read.ok()) return {};
    reals.push_back(*read);
  }
  return reals;
}

void Tally::Add(const Tally& other) {
  for (auto it = entries_.begin(); it != entries_.end();) {
    const auto match = other.entries_.find(it->first);
    if (match == other.entries_.end() ||
        match->second.width != it->second.width ||
        match->second.words.size() != it->second.words.size()) {
      it = entries_.erase(it);
    } else {
      (it++)->second.Add(match->second.words);
    }
  }
}

absl::Status Tally::Add(const v1::Tally& other) {
  PARLEY_RETURN_IF_ERROR(CheckEntries(other));
  Entries common;
  for (const v1::Tally::Entry& term : other.entries()) {
    auto node = entries_.extract(term.name());
    if (!node) continue;
    Entry& sum = node.mapped();
    if (sum.width != term.width() || sum.words.size() != WordsIn(term))
      continue;
    if (term.number_bytes() > 0) {
      AddPacked(term, sum.words.data());
    } else {
      sum.Add(term.words());
    }
    common.insert(std::move(node));
  }
  entries_ = std::move(common);
  return absl::OkStatus();
}

}  // namespace parley
