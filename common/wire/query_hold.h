// The hold of a run that ends without anybody deciding anything.
#ifndef PARLEY_COMMON_WIRE_QUERY_HOLD_H_
#define PARLEY_COMMON_WIRE_QUERY_HOLD_H_

namespace parley {

// The reason of a temporary Leave while a site runs a command or SQL. It is
// part of the protocol; see FORMAT.md.
inline constexpr char kQueryHold[] = "running the query of its data set";

}  // namespace parley

#endif  // PARLEY_COMMON_WIRE_QUERY_HOLD_H_
