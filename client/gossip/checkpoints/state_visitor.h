// Lets one description of a peer's state serve for both saving and loading.
#ifndef PARLEY_CLIENT_GOSSIP_CHECKPOINTS_STATE_VISITOR_H_
#define PARLEY_CLIENT_GOSSIP_CHECKPOINTS_STATE_VISITOR_H_

#include <cstddef>
#include <cstdint>

#include "common/model/parameters.h"

namespace parley {

// A visitor that saves only reads what it is given. One that loads overwrites
// it, with zeros once it has failed.
class StateVisitor {
 public:
  virtual ~StateVisitor() = default;
  virtual void Bytes(char* data, size_t size) = 0;

  void Vector(ParameterVector* vector) {
    if (vector->elements() > 0) Bytes(vector->data(), vector->bytes());
  }
  void Number(double* number) { Bytes(reinterpret_cast<char*>(number), 8); }
  void Number(int64_t* number) { Bytes(reinterpret_cast<char*>(number), 8); }
  void Flag(bool* flag) {
    int64_t number = *flag ? 1 : 0;
    Number(&number);
    if (*flag != (number != 0)) *flag = number != 0;
  }
};

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_CHECKPOINTS_STATE_VISITOR_H_
