import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { cachedRoot, type ImageRoot } from './image.js'

/**
 * Responds to every connection and datagram on port $1 (IPv4 and IPv6) with its host name and the client's address.
 * After SIGTERM, it serves all waiting clients before it exits. It is written in Perl, which Debian always has, and
 * which needs 6 MB instead of the 100 MB of Node.js.
 */
export const whoamiScript = `
use strict;
use Socket qw(:all);
my $port = shift;
open my $file, '<', '/proc/sys/kernel/hostname' or die "hostname: $!";
chomp(my $hostname = <$file>);
pipe(my $ended, my $end) or die "pipe: $!";
$SIG{TERM} = sub { close $end };
$SIG{PIPE} = 'IGNORE';
my %is_tcp;
my %sockets;
for my $family (AF_INET, $ENV{IPV4_ONLY} ? () : AF_INET6) {
  for my $type (SOCK_STREAM, SOCK_DGRAM) {
    socket(my $socket, $family, $type | SOCK_NONBLOCK, 0) or next; # the kernel may have no IPv6
    setsockopt($socket, SOL_SOCKET, SO_REUSEADDR, 1);
    setsockopt($socket, IPPROTO_IPV6, IPV6_V6ONLY, 1) if $family == AF_INET6;
    my $any = $family == AF_INET6 ? pack_sockaddr_in6($port, IN6ADDR_ANY) : pack_sockaddr_in($port, INADDR_ANY);
    bind($socket, $any) or die "bind: $!";
    $type == SOCK_DGRAM or listen($socket, 1024) or die "listen: $!";
    $sockets{fileno $socket} = $socket;
    $is_tcp{fileno $socket} = $type == SOCK_STREAM;
  }
}
my $all = '';
vec($all, $_, 1) = 1 for fileno $ended, keys %sockets;
print "ready\\n";
close STDOUT;
while (1) {
  next if select(my $ready = $all, undef, undef, undef) < 1;
  my @ready = grep { vec($ready, $_, 1) } keys %sockets or exit;
  for (@ready) {
    my ($connection, $data);
    my $client = $is_tcp{$_} ? accept($connection, $sockets{$_}) : recv($sockets{$_}, $data, 1500, 0);
    next unless $client;
    my (undef, $address) = getnameinfo($client, NI_NUMERICHOST, NIx_NOSERV);
    my $line = "$hostname $address\\n";
    if ($is_tcp{$_}) {
      syswrite $connection, $line;
      close $connection;
    } else {
      send $sockets{$_}, $line, 0, $client;
    }
  }
}
`

/** An image of busybox that also has the server, as `/whoami`. */
export const whoamiArchive = (): Buffer => cachedRoot('whoami', [whoamiScript], addWhoami)

function addWhoami(root: ImageRoot): void {
  const files = 'use Socket qw(:all); Socket::getnameinfo(pack_sockaddr_in(1, INADDR_ANY)); '
  const list = 'print join "\\n", $^X, values %INC, @DynaLoader::dl_shared_objects'
  const done = spawnSync('perl', ['-Mstrict', '-e', files + list], { encoding: 'utf8' })
  if (done.status !== 0) throw new Error(`perl: ${done.stderr}`)
  for (const path of done.stdout.split('\n')) root.add(path)
  writeFileSync(join(root.path, 'whoami'), `#!/usr/bin/perl\n${whoamiScript}`, { mode: 0o755 })
}
