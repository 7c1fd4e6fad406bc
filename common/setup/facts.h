// Records the facts about a run's data in its configuration, and checks other
// data against them.
#ifndef PARLEY_COMMON_SETUP_FACTS_H_
#define PARLEY_COMMON_SETUP_FACTS_H_

#include <cstdint>

#include "absl/status/status.h"
#include "common/config/model_options.h"
#include "common/data/source.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Writes the facts into config->model, where clients find them that have no
// access to data.train, and where ProbeData checks them; and data.by_name
// and privacy.dp.rows, where they matter.
void StateFacts(const DataFacts& facts, v1::RunConfig* config);

// Sets data.held_out_by_content to `by_content`, if it is unset and the run's
// clients split their own data. StateFacts sets it to true, so a run that needs
// the split of an earlier release calls this first.
void StateSplit(bool by_content, v1::RunConfig* config);

// InvalidArgument unless data of so many columns and classes fits what `config`
// states of its model, as far as it does.
absl::Status CheckFacts(const v1::RunConfig& config, int64_t features,
                        int64_t classes);

// InvalidArgument unless the images of `source`, as far as it tells, are of the
// shape that a cnn in `config` states, as far as it does, and the source
// passes CheckLayout. Others as ImageShapeOf.
absl::Status CheckImages(const v1::RunConfig& config, const DataSource& source);

}  // namespace parley

#endif  // PARLEY_COMMON_SETUP_FACTS_H_
