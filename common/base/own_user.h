// Keeps the other users of a machine away from a program's loopback ports.
#ifndef PARLEY_COMMON_BASE_OWN_USER_H_
#define PARLEY_COMMON_BASE_OWN_USER_H_

namespace parley {

// Makes AdmitsConnection selective for the rest of this process.
void AdmitOnlyOwnUser();

// Returns false if only the own user is admitted, and the other end of this
// accepted TCP connection is not open in a process of that user or of root.
bool AdmitsConnection(int socket);

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_OWN_USER_H_
