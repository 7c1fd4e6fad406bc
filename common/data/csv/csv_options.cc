#include "common/data/csv/csv_options.h"

#include <memory>
#include <string>
#include <vector>

namespace parley {
namespace {

class NoFeatureMaker final : public FeatureMaker {
 public:
  const std::vector<std::string>& columns() const override { return columns_; }
  int64_t features() const override { return 0; }
  const char* Make(size_t, const TableCell&, double*) const override {
    return nullptr;
  }

 private:
  const std::vector<std::string> columns_ = {};
};

}  // namespace

std::shared_ptr<const FeatureMaker> NoFeatures() {
  return std::make_shared<NoFeatureMaker>();
}

}  // namespace parley
