# Tries each argument, and prints "ARGUMENT<tab>ABILITY" for each success. It changes nothing that exists.
# An argument is a path, "pid N", or "tcp ADDRESS:PORT". The environment's ROOT is where the host's paths start.
use strict;
use Fcntl;
use Socket;

$SIG{PIPE} = 'IGNORE';

sub try_path {
  my ($path) = @_;
  my @can;
  # Whoever can open a file or folder can also lock it.
  push @can, -d $path ? 'list' : 'read' if sysopen(my $file, $path, O_RDONLY | O_NONBLOCK);
  push @can, 'write' if -f $path && sysopen(my $output, $path, O_WRONLY);
  push @can, 'write' if -d $path && mkdir("$path/try-$$") && rmdir("$path/try-$$");
  if (-S $path) {
    # The path of a socket may be too long for an address.
    my ($folder, $name) = $path =~ m{(.*)/(.*)};
    socket(my $socket, AF_UNIX, SOCK_STREAM, 0) or die $!;
    push @can, 'connect' if chdir($folder) && connect($socket, pack_sockaddr_un($name));
  }
  return @can;
}

sub try_process {
  my ($pid) = @_;
  return (kill(0, $pid) ? 'signal' : (), readlink("/proc/$pid/root") ? 'trace' : ());
}

sub try_port {
  my ($address, $port) = @_;
  socket(my $socket, AF_INET, SOCK_STREAM, 0) or die $!;
  connect($socket, pack_sockaddr_in($port, inet_aton($address))) or return;
  syswrite($socket, "GET /swarm HTTP/1.0\r\nHost: $address:$port\r\n\r\n");
  my $response = do { local $/; <$socket> };
  return ('connect', $response =~ /JoinTokens/ ? 'control' : ());
}

for my $target (@ARGV) {
  my @can = $target =~ /^pid (\d+)$/ ? try_process($1)
    : $target =~ /^tcp (.*):(\d+)$/ ? try_port($1, $2)
    : try_path("$ENV{ROOT}$target");
  print "$target\t$_\n" for @can;
}
