#include "common/data/csv/syntax.h"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <limits>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

// From the loosest to the tightest, as in R's help page "Syntax".
enum Precedence {
  kTilde = 1,
  kOr,
  kAnd,
  kNot,
  kCompare,
  kSum,
  kProduct,
  kSpecial,
  kColon,
  kSign,
  kPower,
  kAtom
};

struct Operator {
  absl::string_view spelling, name;
  int precedence;
};

// A spelling comes before those that are its prefixes.
constexpr Operator kBinaryOperators[] = {
    {"~", "~", kTilde},       {"||", "|", kOr},
    {"|", "|", kOr},          {"or", "|", kOr},
    {"&&", "&", kAnd},        {"&", "&", kAnd},
    {"and", "&", kAnd},       {"==", "==", kCompare},
    {"!=", "!=", kCompare},   {"<=", "<=", kCompare},
    {">=", ">=", kCompare},   {"<", "<", kCompare},
    {">", ">", kCompare},     {"+", "+", kSum},
    {"-", "-", kSum},         {"**", "^", kPower},
    {"^", "^", kPower},       {"*", "*", kProduct},
    {"/", "/", kProduct},     {"%in%", "%in%", kSpecial},
    {"in", "%in%", kCompare}, {"not", "not in", kCompare},
    {"%%", "%%", kSpecial},   {"%/%", "%/%", kSpecial},
    {":", ":", kColon}};
constexpr Operator kUnaryOperators[] = {{"~", "~", kTilde},
                                        {"!", "!", kNot},
                                        {"not", "!", kNot},
                                        {"-", "-", kSign},
                                        {"+", "+", kSign}};

// Advice for what cannot follow a value.
constexpr std::pair<absl::string_view, absl::string_view> kAdvice[] = {
    {"=", "write ==, <= or >= to compare"},
    {"%", "the operators with % are %%, %/% and %in%"},
    {"$", "write a column's name by itself"},
    {"[", "write a column's name by itself"},
    {"is", "write is.na(COLUMN) to test for a missing value"}};

bool IsNameCharacter(char c) {
  return absl::ascii_isalnum(c) || c == '.' || c == '_' ||
         !absl::ascii_isascii(c);
}

bool StartsWithNumber(absl::string_view text) {
  absl::ConsumePrefix(&text, ".");
  return !text.empty() && absl::ascii_isdigit(text[0]);
}

// A precedence-climbing parser, for one text.
class SyntaxParser {
 public:
  explicit SyntaxParser(absl::string_view text) : text_(text), rest_(text) {}

  absl::StatusOr<Syntax> Parse() {
    PARLEY_ASSIGN_OR_RETURN(Syntax syntax, ParseFrom(kTilde, 0));
    if (!rest_.empty()) return Expected("an operator");
    return syntax;
  }

 private:
  absl::Status Error(absl::string_view what) const {
    const auto before = std::count_if(text_.data(), rest_.data(), [](char c) {
      return (c & 0xC0) != 0x80;  // Not a continuation byte of UTF-8.
    });
    return absl::InvalidArgumentError(
        absl::StrCat("at character ", before + 1, ": ", what));
  }

  absl::Status Expected(absl::string_view what) {
    std::string message = absl::StrCat(
        "expected ", what, ", but found ",
        rest_.empty() ? "the end"
                      : absl::StrCat("\"", Printable(rest_, 20), "\""));
    for (const auto& [start, advice] : kAdvice) {
      if (Sees(start)) absl::StrAppend(&message, "; ", advice);
    }
    return Error(message);
  }

  // Skips white space. A word only matches as a whole.
  bool Sees(absl::string_view token) {
    rest_ = absl::StripLeadingAsciiWhitespace(rest_);
    return absl::StartsWith(rest_, token) &&
           !(IsNameCharacter(token[0]) && rest_.size() > token.size() &&
             IsNameCharacter(rest_[token.size()]));
  }

  bool Takes(absl::string_view token) {
    return Sees(token) && absl::ConsumePrefix(&rest_, token);
  }

  absl::StatusOr<Syntax> Call(absl::string_view function, Syntax first) {
    Syntax call = MakeCall(std::string(function), {});
    Append(std::move(first), "", call);
    return Counted(std::move(call));
  }

  absl::StatusOr<Syntax> Counted(Syntax call) {
    if (++calls_ <= kMaxSyntaxCalls) return call;
    return Error(absl::StrCat("there are more than ", kMaxSyntaxCalls,
                              " operators and functions"));
  }

  static void Append(Syntax arg, std::string name, Syntax& call) {
    call.args.push_back(std::move(arg));
    call.arg_names.push_back(std::move(name));
  }

  // Parses operators of at least the precedence `lowest`.
  absl::StatusOr<Syntax> ParseFrom(int lowest, int nesting) {
    if (nesting > kMaxSyntaxNesting) {
      return Error(absl::StrCat("the nesting is deeper than ",
                                kMaxSyntaxNesting, " levels"));
    }
    PARLEY_ASSIGN_OR_RETURN(Syntax left, ParseOperand(nesting + 1));
    for (int previous = kAtom;;) {
      const Operator* op = absl::c_find_if(
          kBinaryOperators,
          [&](const Operator& each) { return Sees(each.spelling); });
      if (op == std::end(kBinaryOperators) || op->precedence < lowest) {
        return left;
      }
      if (op->precedence == kCompare && previous == kCompare) {
        return Error("comparisons cannot be chained; write a < x & x < b");
      }
      previous = op->precedence;
      Takes(op->spelling);
      const bool negated = op->name == "not in";
      if (negated && !Takes("in")) return Expected("\"in\"");
      PARLEY_ASSIGN_OR_RETURN(
          Syntax right,
          ParseFrom(std::min<int>(op->precedence + 1, kPower), nesting + 1));
      PARLEY_ASSIGN_OR_RETURN(
          left, Call(negated ? "%in%" : op->name, std::move(left)));
      Append(std::move(right), "", left);
      if (negated) {
        PARLEY_ASSIGN_OR_RETURN(left, Call("!", std::move(left)));
      }
    }
  }

  absl::StatusOr<Syntax> ParseOperand(int nesting) {
    for (const Operator& op : kUnaryOperators) {
      if (!Takes(op.spelling)) continue;
      PARLEY_ASSIGN_OR_RETURN(Syntax operand,
                              ParseFrom(op.precedence + 1, nesting));
      return Call(op.name, std::move(operand));
    }
    if (Takes("(")) {
      PARLEY_ASSIGN_OR_RETURN(Syntax inner, ParseFrom(kTilde, nesting));
      if (!Takes(")")) return Expected("\")\"");
      return Call("(", std::move(inner));
    }
    if (Takes("[")) return ParseArguments("c", "]", nesting);
    if (Sees("\"") || Sees("'")) return ParseQuoted(Syntax::Kind::kText);
    if (Sees("`")) return ParseQuoted(Syntax::Kind::kName);
    if (StartsWithNumber(rest_)) return ParseNumber();
    if (absl::StartsWith(rest_, "\xE2\x80")) {
      return Error("write plain quotes and dashes, not typographic ones");
    }
    std::string word(TakeWord());
    if (word.empty()) return Expected("a column, a number or a text");
    if (Takes("::")) {
      return Error(absl::StrCat("write ", Printable(TakeWord(), 40),
                                " without ", Printable(word, 40), "::"));
    }
    if (Takes("(")) return ParseArguments(std::move(word), ")", nesting);
    if (word == "Inf") {
      return Syntax{.number = std::numeric_limits<double>::infinity()};
    }
    if (word == "True" || word == "False") absl::AsciiStrToUpper(&word);
    const bool constant = word == "TRUE" || word == "FALSE" || word == "NA";
    return Syntax{
        .kind = constant ? Syntax::Kind::kConstant : Syntax::Kind::kName,
        .text = std::move(word)};
  }

  absl::string_view TakeWord() {
    rest_ = absl::StripLeadingAsciiWhitespace(rest_);
    const absl::string_view word = rest_.substr(
        0, absl::c_find_if_not(rest_, IsNameCharacter) - rest_.begin());
    rest_.remove_prefix(word.size());
    return word;
  }

  absl::StatusOr<Syntax> ParseNumber() {
    const absl::string_view start = rest_;
    std::string word(TakeWord());
    if (absl::ascii_tolower(word.back()) == 'e' &&
        (absl::StartsWith(rest_, "-") || absl::StartsWith(rest_, "+"))) {
      word += rest_[0];
      rest_.remove_prefix(1);
      absl::StrAppend(&word, TakeWord());
    }
    Syntax number;
    // A leading zero suggests a code or an unquoted date.
    if ((word[0] == '0' && absl::ascii_isalnum(word[1]) && word[1] != 'L') ||
        !absl::SimpleAtod(absl::StripSuffix(word, "L"), &number.number)) {
      rest_ = start;
      return Error(absl::StrCat(
          Printable(word, 20),
          " is not a number; put a code or a date in quotes, and a column's "
          "name in backticks"));
    }
    return number;
  }

  absl::StatusOr<Syntax> ParseQuoted(Syntax::Kind kind) {
    Syntax quoted{.kind = kind};
    for (size_t i = 1; i < rest_.size(); ++i) {
      if (rest_[i] == rest_[0]) {
        if (kind == Syntax::Kind::kName && i == 1) {
          return Error("the name is empty");
        }
        rest_.remove_prefix(i + 1);
        return quoted;
      }
      if (rest_[i] == '\\' && ++i < rest_.size() &&
          !absl::StrContains("\\\"'`", rest_[i])) {
        return Error("a backslash must precede a quote or another backslash");
      }
      if (i == rest_.size()) break;
      if (absl::ascii_iscntrl(rest_[i])) {
        return Error("the quotes contain a control character");
      }
      quoted.text += rest_[i];
    }
    return Error("the quote is not closed");
  }

  absl::StatusOr<Syntax> ParseArguments(std::string function,
                                        absl::string_view close, int nesting) {
    Syntax call = MakeCall(std::move(function), {});
    while (!Takes(close)) {
      if (!call.args.empty() && !Takes(",")) {
        return Expected(absl::StrCat("\",\" or \"", close, "\""));
      }
      const absl::string_view start = rest_;
      absl::string_view name = TakeWord();
      if (name.empty() || Sees("==") || !Takes("=")) {
        name = "";
        rest_ = start;
      }
      PARLEY_ASSIGN_OR_RETURN(Syntax arg, ParseFrom(kTilde, nesting));
      Append(std::move(arg), std::string(name), call);
    }
    return Counted(std::move(call));
  }

  absl::string_view text_, rest_;
  int calls_ = 0;
};

int PrecedenceOf(const Syntax& syntax) {
  if (syntax.kind == Syntax::Kind::kNumber && syntax.number < 0) return kSign;
  for (const Operator& op : kUnaryOperators) {
    if (syntax.IsCall(op.name) && syntax.args.size() == 1) return op.precedence;
  }
  for (const Operator& op : kBinaryOperators) {
    if (syntax.IsCall(op.name) && syntax.args.size() == 2) return op.precedence;
  }
  return kAtom;
}

// Returns the fewest digits that identify the number, in scientific notation if
// that is shorter.
std::string DeparseNumber(double number) {
  if (std::isinf(number)) return number < 0 ? "-Inf" : "Inf";
  std::string scientific;
  int decimals = -1;
  for (double read = NAN; read != number && decimals < 16;) {
    scientific = absl::StrFormat("%.*e", ++decimals, number);
    if (!absl::SimpleAtod(scientific, &read)) break;
  }
  int exponent = 0;
  if (!absl::SimpleAtoi(scientific.substr(scientific.find('e') + 1),
                        &exponent)) {
    return scientific;
  }
  const std::string fixed =
      absl::StrFormat("%.*f", std::max(0, decimals - exponent), number);
  return fixed.size() <= scientific.size() ? fixed : scientific;
}

std::string InQuotes(absl::string_view text, absl::string_view quote) {
  const std::string escaped = absl::StrCat("\\", quote);
  return absl::StrCat(
      quote, absl::StrReplaceAll(text, {{"\\", "\\\\"}, {quote, escaped}}),
      quote);
}

std::string DeparseOperand(const Syntax& operand, int lowest) {
  return PrecedenceOf(operand) < lowest
             ? absl::StrCat("(", Deparse(operand), ")")
             : Deparse(operand);
}

std::string DeparseCall(const Syntax& call) {
  const int precedence = PrecedenceOf(call);
  if (precedence == kAtom) {
    std::string text = call.text == "(" ? "(" : call.text + "(";
    for (size_t i = 0; i < call.args.size(); ++i) {
      absl::StrAppend(&text, i > 0 ? ", " : "", call.arg_names[i],
                      call.arg_names[i].empty() ? "" : " = ",
                      Deparse(call.args[i]));
    }
    return text + ")";
  }
  if (call.args.size() == 1) {
    return call.text + DeparseOperand(call.args[0], precedence);
  }
  const bool tight = precedence >= kColon || call.text == "/" ||
                     call.text == "%%" || call.text == "%/%";
  const bool power = precedence == kPower;
  return absl::StrCat(
      DeparseOperand(call.args[0], power || precedence == kCompare
                                       ? precedence + 1
                                       : precedence),
      tight ? "" : " ", call.text, tight ? "" : " ",
      DeparseOperand(call.args[1], power ? kSign : precedence + 1));
}

void CollectColumns(const Syntax& syntax, std::vector<std::string>& columns) {
  if (syntax.kind == Syntax::Kind::kName &&
      !absl::c_linear_search(columns, syntax.text)) {
    columns.push_back(syntax.text);
  }
  for (const Syntax& arg : syntax.args) CollectColumns(arg, columns);
}

}  // namespace

absl::StatusOr<Syntax> ParseSyntax(absl::string_view text) {
  if (text.size() > kMaxSyntaxBytes) {
    return absl::InvalidArgumentError(absl::StrCat(
        "it has ", text.size(), " bytes, and the limit is ", kMaxSyntaxBytes));
  }
  return SyntaxParser(text).Parse();
}

Syntax MakeCall(std::string function, std::vector<Syntax> args) {
  std::vector<std::string> names(args.size());
  return {.kind = Syntax::Kind::kCall,
          .text = std::move(function),
          .args = std::move(args),
          .arg_names = std::move(names)};
}

std::string Deparse(const Syntax& syntax) {
  switch (syntax.kind) {
    case Syntax::Kind::kNumber:
      return DeparseNumber(syntax.number);
    case Syntax::Kind::kText:
      return InQuotes(syntax.text, "\"");
    case Syntax::Kind::kConstant:
      return syntax.text;
    case Syntax::Kind::kCall:
      return DeparseCall(syntax);
    case Syntax::Kind::kName:
      break;
  }
  const absl::StatusOr<Syntax> bare = ParseSyntax(syntax.text);
  return bare.ok() && bare->kind == syntax.kind && bare->text == syntax.text
             ? syntax.text
             : InQuotes(syntax.text, "`");
}

const Syntax* FindCall(const Syntax& syntax, absl::string_view function) {
  if (syntax.IsCall(function)) return &syntax;
  for (const Syntax& arg : syntax.args) {
    if (const Syntax* const call = FindCall(arg, function)) return call;
  }
  return nullptr;
}

std::vector<std::string> ColumnsOf(const Syntax& syntax) {
  std::vector<std::string> columns;
  CollectColumns(syntax, columns);
  return columns;
}

}  // namespace parley
