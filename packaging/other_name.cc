// Becomes the program `parley` beside this one, under this one's name.
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

int main(int, char** argv) {
  char self[PATH_MAX], parley[PATH_MAX];
  const ssize_t length = readlink("/proc/self/exe", self, sizeof(self) - 1);
  if (length < 0) {
    perror("cannot read /proc/self/exe");
    return 1;
  }
  self[length] = '\0';
  const int folder = static_cast<int>(strrchr(self, '/') - self);
  if (snprintf(parley, sizeof(parley), "%.*s/parley", folder, self) >=
      PATH_MAX) {
    fprintf(stderr, "%s: the folder's path is too long\n", self);
    return 1;
  }
  argv[0] = self;
  execv(parley, argv);
  perror(parley);
  return 1;
}
