# A server and its client. The server answers with the client's address. Over TCP, it then echoes what it receives.
#   serve ADDRESS,... PORT...                      listens for TCP and UDP
#   hold ADDRESS,... PORT...                       listens, and never answers
#   ask 'PROTOCOL SOURCE ADDRESS PORT BYTES'...    asks all at once, and prints `INDEX RESULT` for each. SOURCE may be `-`
use strict;
use Socket qw(:all);
$| = 1;
$SIG{PIPE} = 'IGNORE';
my $mode = shift;
my $timeout = $ENV{ECHO_TIMEOUT} // 3;

sub address_of { (getnameinfo($_[0], NI_NUMERICHOST, NIx_NOSERV))[1] }
sub resolve {
  my ($error, $found) = getaddrinfo($_[0], $_[1], { flags => AI_NUMERICHOST, socktype => $_[2] });
  die "$error\n" if $error;
  $found;
}

sub serve {
  my ($at) = @_;
  socket(my $socket, $at->{family}, $at->{socktype}, 0) or return;
  setsockopt($socket, SOL_SOCKET, SO_REUSEADDR, 1);
  setsockopt($socket, IPPROTO_IPV6, IPV6_V6ONLY, 1) if $at->{family} == AF_INET6;
  bind($socket, $at->{addr}) or die "bind: $!";
  listen($socket, 64);
  return if fork;
  sleep if $mode eq 'hold';
  $SIG{CHLD} = 'IGNORE';
  while ($at->{socktype} == SOCK_DGRAM) {
    my $client = recv($socket, my $data, 1500, 0) or next;
    send $socket, address_of($client) . "\n", 0, $client;
  }
  while (1) {
    my $client = accept(my $connection, $socket) or next;
    next if fork;
    syswrite $connection, address_of($client) . "\n";
    while (sysread $connection, my $data, 65536) { syswrite $connection, $data }
    exit;
  }
}

sub ask {
  my ($protocol, $source, $address, $port, $bytes) = split ' ', $_[0];
  my $to = resolve($address, $port, $protocol eq 'tcp' ? SOCK_STREAM : SOCK_DGRAM);
  local $SIG{ALRM} = sub { die "no answer\n" };
  alarm $timeout;
  socket(my $socket, $to->{family}, $to->{socktype}, 0) or die "no route\n";
  $source eq '-' or bind($socket, resolve($source, 0, $to->{socktype})->{addr}) or die "bind: $!\n";
  connect($socket, $to->{addr}) or die $! =~ /Network is unreachable|Cannot assign/ ? "no route\n" : "rejected\n";
  syswrite $socket, 'x' x $bytes;
  my $received = '';
  until ($received =~ /\n/ && ($protocol eq 'udp' || length $' == $bytes)) {
    sysread $socket, $received, 65536, length $received or die "rejected\n";
  }
  'seen as ' . (split /\n/, $received)[0] . "\n";
}

if ($mode ne 'ask') {
  my @addresses = split /,/, shift;
  for my $port (@ARGV) {
    for my $address (@addresses) { serve(resolve($address, $port, $_)) for SOCK_STREAM, SOCK_DGRAM }
  }
  print "ready\n";
} else {
  for my $index (0 .. $#ARGV) {
    next if fork;
    print "$index " . (eval { ask($ARGV[$index]) } // $@);
    exit;
  }
}
1 while wait > 0;
