# Prints the number of each probe that the kernel delivers to this network namespace, at any port.
use strict;
use Socket qw(:all);

my $so_rcvbufforce = 33;
my ($all, @sockets, %is_ipv4) = ('');
for my $family (AF_INET, AF_INET6) {
  for my $protocol (IPPROTO_TCP, IPPROTO_UDP) {
    socket(my $socket, $family, SOCK_RAW | SOCK_NONBLOCK, $protocol) or die "socket: $!";
    setsockopt($socket, SOL_SOCKET, $so_rcvbufforce, 64 << 20) or die "buffer: $!";
    vec($all, fileno $socket, 1) = 1;
    push @sockets, $socket;
    $is_ipv4{fileno $socket} = $family == AF_INET;
  }
}
$| = 1;
print "ready\n";
while (select(my $ready = $all, undef, undef, undef)) {
  my $numbers = '';
  for my $socket (@sockets) {
    while (defined recv($socket, my $packet, 2000, 0)) {
      # Skips VXLAN frames, which are still on their way to a container. Only IPv4 sockets get the IP header.
      my $port = unpack 'n', substr $packet, $is_ipv4{fileno $socket} ? 22 : 2, 2;
      $numbers .= "$1\n" if $port != 4789 && $packet =~ /probe-(\d{8})/;
    }
  }
  print $numbers;
}
