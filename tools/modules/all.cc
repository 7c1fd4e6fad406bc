// Fills in one layer's hooks from all modules. It is compiled for each layer,
// so that a program links only the modules' parts for the layers that it has.
#include "tools/modules/table.h"

namespace parley {

template <typename Hooks>
void AddModules(Hooks& hooks) {
  ForEachModule([&hooks](auto one) {
    if constexpr (requires { one.AddTo(hooks); }) one.AddTo(hooks);
  });
}

template void AddModules(PARLEY_HOOKS&);

}  // namespace parley
