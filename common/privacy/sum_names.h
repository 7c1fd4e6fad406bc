// Names in the secure sum that clients and coordinators agree on.
#ifndef PARLEY_COMMON_PRIVACY_SUM_NAMES_H_
#define PARLEY_COMMON_PRIVACY_SUM_NAMES_H_

namespace parley {

// In Register.features, of a client that honours Mask.may_void.
inline constexpr char kVoidSumsFeature[] = "void_sums";
// With Mask.may_void, this entry of the tally replaces kClippedEntry.
inline constexpr char kVoidEntry[] = "void";

}  // namespace parley

#endif  // PARLEY_COMMON_PRIVACY_SUM_NAMES_H_
