// Prints what FillDefaults fills in: each field of a run file where a run has
// the message that the field is in, and nothing else of it. Where a release
// changes a default, tests/unit/config/stored_run_test.cc compares.
#include <cstdio>

#include "common/config/defaults.h"
#include "tests/unit/config/run_fields.h"

int main() {
  for (const parley::FieldPath& path : parley::AllFields()) {
    parley::v1::RunConfig config;
    config.mutable_data()->mutable_train();  // or there is nothing to deal out
    parley::HolderOf(path, &config);
    parley::FillDefaults(&config);
    std::printf("%s: %s\n", parley::NameOf(path).c_str(),
                parley::ValueAt(path, &config).c_str());
  }
}
