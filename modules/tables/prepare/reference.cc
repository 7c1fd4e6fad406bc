#include "modules/tables/prepare/reference.h"

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "modules/tables/prepare/categories.h"
#include "modules/tables/prepare/declared.h"

namespace parley {

absl::Status UseReference(const v1::PrepareColumn& as, FittedColumn& fitted) {
  if (!fitted.prepared.has_text()) return absl::OkStatus();
  v1::PreparedText& out = *fitted.prepared.mutable_text();
  std::vector<std::string> texts(out.text().begin(), out.text().end());
  fitted.SortAsDeclared(texts);
  std::string reference =
      fitted.order.empty() ? fitted.most_frequent : texts[0];
  if (!as.text().reference().empty()) {
    reference = as.text().reference();
  } else if (IsDeclared(as)) {
    reference = as.text().categories(0);
  }
  if (std::ranges::count(out.text(), reference) == 0) {
    const std::optional<int> index =
        Categories(out).Find(TableCell::Read(reference));
    if (index) reference = out.text(*index);
  }
  if (std::erase(texts, reference) == 0) {
    constexpr size_t kFew = 20;
    if (texts.size() > kFew) {
      texts.resize(kFew);
      texts.emplace_back("...");
    }
    return absl::InvalidArgumentError(absl::StrCat(
        "the reference of column ", as.name(), " is \"", reference,
        "\", which is not among its categories: ", absl::StrJoin(texts, ", "),
        " (clients do not report rare ones; see data.prepare.min_rows)"));
  }
  if (fitted.has_missing || IsDeclared(as)) {
    texts.insert(texts.begin(), kMissingCategory);
  }
  out.set_reference(reference);
  out.mutable_text()->Assign(texts.begin(), texts.end());
  if (texts.empty() && !out.others()) {
    fitted.prepared.clear_text();
    fitted.Drop(as.name(), "it has the same value in all rows");
  }
  return absl::OkStatus();
}

}  // namespace parley
