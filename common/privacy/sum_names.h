// Names in the secure sum that clients and coordinators agree on.
#ifndef PARLEY_COMMON_PRIVACY_SUM_NAMES_H_
#define PARLEY_COMMON_PRIVACY_SUM_NAMES_H_

namespace parley {

// With Mask.may_void, this entry of the tally replaces kClippedEntry.
inline constexpr char kVoidEntry[] = "void";

}  // namespace parley

#endif  // PARLEY_COMMON_PRIVACY_SUM_NAMES_H_
