# Sends one packet for each line of input. A packet that the kernel refuses is a result, not an error.
#   socket tcp|udp SOURCE|- INTERFACE|- ADDRESS PORT SEGMENT-SIZE|0 HEX
#   datagram SOURCE-PORT IPV4-ADDRESS PORT
#   frame INTERFACE-INDEX MAC|- ETHERTYPE HEX
#   advertise INTERFACE-INDEX
use strict;
use Socket qw(:all);

my ($af_packet, $so_bindtodevice, $udp_segment, $fastopen_no_cookie, $msg_fastopen) = (17, 25, 103, 34, 0x20000000);
# IP_FREEBIND and IP_TRANSPARENT, which allow other hosts' addresses. The second one needs NET_RAW.
my %any_source = (AF_INET, [IPPROTO_IP, 15, 19], AF_INET6, [IPPROTO_IPV6, 78, 75]);

sub address {
  my ($family, $text, $port) = @_;
  my $bytes = inet_pton($family, $text) // die "bad address $text";
  return $family == AF_INET6 ? pack_sockaddr_in6($port, $bytes) : pack_sockaddr_in($port, $bytes);
}

sub from_socket {
  my ($protocol, $source, $interface, $to, $port, $segment_size, $hex) = @_;
  my $family = $to =~ /:/ ? AF_INET6 : AF_INET;
  my $is_tcp = $protocol eq 'tcp';
  socket(my $socket, $family, ($is_tcp ? SOCK_STREAM : SOCK_DGRAM) | SOCK_NONBLOCK, 0) or die "socket: $!";
  my ($level, @options) = @{ $any_source{$family} };
  setsockopt($socket, $level, $_, 1) for @options;
  setsockopt($socket, SOL_SOCKET, SO_BROADCAST, 1);
  setsockopt($socket, SOL_SOCKET, $so_bindtodevice, "$interface\0") or die "$interface: $!" if $interface ne '-';
  setsockopt($socket, IPPROTO_UDP, $udp_segment, 0 + $segment_size) or die "segments: $!" if $segment_size;
  # TCP Fast Open puts the text into the first packet, so a probe needs no response.
  setsockopt($socket, IPPROTO_TCP, $fastopen_no_cookie, 1) or die "fast open: $!" if $is_tcp;
  return if $source ne '-' && !bind($socket, address($family, $source, 0));
  send($socket, pack('H*', $hex), $is_tcp ? $msg_fastopen : 0, address($family, $to, $port));
}

sub from_port {
  my ($source_port, $to, $port) = @_;
  socket(my $socket, AF_INET, SOCK_DGRAM, 0) or die "socket: $!";
  bind($socket, address(AF_INET, '0.0.0.0', $source_port)) or die "bind: $!";
  send($socket, '', 0, address(AF_INET, $to, $port));
}

my $packet_socket;

sub as_frame {
  my ($index, $mac, $ethertype, $hex) = @_;
  $packet_socket or socket($packet_socket, $af_packet, SOCK_DGRAM | SOCK_NONBLOCK, 0) or die "packet socket: $!";
  my $to = $mac eq '-' ? '' : pack('H*', $mac =~ s/://gr);
  send($packet_socket, pack('H*', $hex), 0, pack('S n i S C C a8', $af_packet, $ethertype, $index, 0, 0, length $to, $to));
}

# A router advertisement with a lifetime of 600 s.
sub advertise {
  my ($index) = @_;
  socket(my $socket, AF_INET6, SOCK_RAW, IPPROTO_ICMPV6) or die "socket: $!";
  setsockopt($socket, IPPROTO_IPV6, IPV6_MULTICAST_HOPS, 255);
  my $all_nodes = pack_sockaddr_in6(0, inet_pton(AF_INET6, 'ff02::1'), $index);
  send($socket, pack('C C n C C n N N', 134, 0, 0, 64, 0, 600, 0, 0), 0, $all_nodes);
}

my %senders = (socket => \&from_socket, datagram => \&from_port, frame => \&as_frame, advertise => \&advertise);
while (<STDIN>) {
  my ($kind, @words) = split;
  $senders{$kind}->(@words);
}
