// Prints the addresses of each name on a line. Exits with 2 if a name does not exist, and with 1 after other errors.
#include <netdb.h>
#include <stdio.h>

int main(int argc, char **argv) {
  for (int i = 1; i < argc; i++) {
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *found;
    int error = getaddrinfo(argv[i], NULL, &hints, &found);
    if (error) {
      fprintf(stderr, "%s: %s\n", argv[i], gai_strerror(error));
      return error == EAI_NONAME ? 2 : 1;
    }
    for (; found; found = found->ai_next) {
      char address[NI_MAXHOST];
      getnameinfo(found->ai_addr, found->ai_addrlen, address, sizeof address, NULL, 0, NI_NUMERICHOST);
      printf("%s%c", address, found->ai_next ? ' ' : '\n');
    }
  }
}
