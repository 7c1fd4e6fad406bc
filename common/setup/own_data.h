// Data that a client brings itself, by a word on its command line.
#ifndef PARLEY_COMMON_SETUP_OWN_DATA_H_
#define PARLEY_COMMON_SETUP_OWN_DATA_H_

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "common/data/source.h"
#include "common/data/splits/held_out.h"
#include "common/data/splits/partitioned.h"
#include "common/data/targets.h"
#include "common/setup/own_data_form.h"
#include "parley/v1/run.pb.h"

namespace parley {

// A client's own rows as a trainer takes them, less the held-out share. Labels
// must be in the form that means the same to every client (MapOfOwn).
// InvalidArgument: data that does not fit.
template <typename T>
absl::StatusOr<PartData<T>> TakeOwn(const v1::RunConfig& config,
                                    const DataSource& source,
                                    Examples<T> examples,
                                    const SourceTargets& targets);

// The rows of `spec` (own_data_form.h), less the held-out share. Labels must be
// in the form that means the same to every client (MapOfOwn); columns must fit
// config.model.features, which must be set (StateFacts). The alphabet of text
// is that which the run file spells out. InvalidArgument: a malformed spec, or
// data that does not fit; others as LoadRows.
template <typename T>
absl::StatusOr<PartData<T>> LoadOwn(const std::string& spec,
                                    const v1::RunConfig& config);

// Returns whether the content of a client's rows decides which are held out.
bool SplitsByContent(const v1::Data& data);

// Which of its rows a client trains on, and which it holds out: it has one
// part. Not for runs with row-level differential privacy (see SplitStably).
// InvalidArgument: its data has no columns to go by. If SplitsByContent,
// `targets` must have row_keys.
absl::StatusOr<RowSplit> SplitOwn(const v1::RunConfig& config,
                                  const SourceTargets& targets);

// How labels are read where there is no data.train that could tell: they must
// be among model.class_names or, where there are none, 0..classes−1, or −1/+1,
// or 0/1 (also as yes and no), and no other texts. InvalidArgument: they are
// not, or the data does not fit config.model.
absl::StatusOr<TargetMap> MapOfOwn(const v1::RunConfig& config,
                                   const DataSource& source,
                                   const SourceTargets& told);

}  // namespace parley

#endif  // PARLEY_COMMON_SETUP_OWN_DATA_H_
