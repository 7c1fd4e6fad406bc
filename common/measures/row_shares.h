// What an evaluation-only run adds to each client's measures, so that their
// confidence intervals can be computed.
#ifndef PARLEY_COMMON_MEASURES_ROW_SHARES_H_
#define PARLEY_COMMON_MEASURES_ROW_SHARES_H_

namespace parley {

// The share of the rows that are in the rarest of the classes that occur.
inline constexpr char kRarestClassShare[] = "rarest_class_share";
// For a survival model, the share of the rows that have an event.
inline constexpr char kEventShare[] = "event_share";

}  // namespace parley

#endif  // PARLEY_COMMON_MEASURES_ROW_SHARES_H_
