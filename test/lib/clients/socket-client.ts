/**
 * A command for the image `whoami`. It sends `GET path` to a unix socket, half-closes the connection, and prints the
 * response. It creates `/dev/shm/sent` once the request is on its way.
 */
export function socketClient(socket: string, path: string): readonly string[] {
  const script = `use Socket;
socket S, AF_UNIX, SOCK_STREAM, 0;
connect S, pack_sockaddr_un("${socket}") or die "$!";
syswrite S, "GET ${path} HTTP/1.0\\r\\n\\r\\n";
shutdown S, 1;
open F, ">/dev/shm/sent";
print <S>`
  return ['/usr/bin/perl', '-e', script]
}
