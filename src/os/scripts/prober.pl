#!/usr/bin/perl
# The program of `ruche-prober`. It is written in Perl, because Node.js cannot call setns(2), and it uses only the
# modules of Debian's essential package perl-base. See docs/decisions/65-probes.md.
#
# Its argument is the number of the setns system call. It reads one line for each probe, runs all probes concurrently,
# and exits at the end of its input:
#
#     ID TIMEOUT_MS ADDRESS PORT HTTP_PATH ORIGIN NAMESPACE_PATH
#
# HTTP_PATH is `-` for a TCP probe. With `+`, an errno is also followed by the addresses of the listening sockets.
# `h2c` is like `+`, but the server must also answer the connection preface of HTTP/2 (RFC 9113, section 3.4).
# ORIGIN is `SCHEME://HOST` for a request that looks like one from the proxy, and otherwise `-`.
#
# It writes one line for each probe. No text from the container reaches the daemon.
#
#     ID connected | ID status CODE | ID invalid | ID closed | ID timeout | ID errno NUMBER | ID error TEXT
use strict;
use Fcntl qw(F_SETFL O_NONBLOCK);
use POSIX ();
use Socket qw(AF_INET SOCK_STREAM SOL_SOCKET SO_ERROR INADDR_LOOPBACK inet_aton pack_sockaddr_in);
use constant { CLONE_NEWNET => 0x40000000, SO_ATTACH_FILTER => 26, MAX_LISTENERS => 256, SETTINGS_FRAME => 4 };
use constant { MAX_HEAD_BYTES => 16384, MAX_RESPONSE_BYTES => 65536, BODY_WAIT_SECONDS => 1, BATCH_SECONDS => 0.01 };

my $setns = 0 + shift;
$0 = 'ruche-prober';
$SIG{PIPE} = 'IGNORE';
$| = 1;
open(my $home, '<', '/proc/self/ns/net') or die "cannot open the node's network namespace: $!\n";
my $home_inode = (stat $home)[1];
my $ticks_per_second = POSIX::sysconf(POSIX::_SC_CLK_TCK());
# A socket filter that accepts only packets from the loopback device. No other machine can then complete a connection,
# even if the task changes its routes or adds NAT rules. SO_BINDTODEVICE would lose the resets of closed ports.
my $instructions = pack '(SCCL)*',
  0x20, 0, 0, 0xfffff008,    # load the index of the packet's device
  0x15, 0, 1, 1,             # skip the next instruction unless it is 1
  0x06, 0, 0, 0xffffffff,    # accept
  0x06, 0, 0, 0;             # drop
my $loopback_only = pack 'S x6 P', 4, $instructions;
my %probes;    # by file descriptor
my ($input, $output) = ('', '');

sub now { (POSIX::times())[0] / $ticks_per_second }

sub answer {
  my ($probe, $text) = @_;
  $output .= "$probe->{id} $text\n" unless $probe->{is_answered}++;
}

# Returns the word "listeners" and their local addresses, or nothing if the namespace is gone.
sub listeners_in {
  open(my $namespace, '<', shift) or return;
  syscall($setns, fileno $namespace, CLONE_NEWNET) == 0 or return;
  my %addresses;
  for my $name ('tcp', 'tcp6') {
    open(my $table, '<', "/proc/self/net/$name") or next;
    readline $table;
    # The kernel lists the listening sockets, whose state is 0A, before all others.
    for (1 .. MAX_LISTENERS) {
      my (undef, $address, undef, $state) = split ' ', readline($table) // '';
      last if $state ne '0A';
      $addresses{$address} = 1;
    }
  }
  syscall($setns, fileno $home, CLONE_NEWNET) == 0 or exit 1;
  return ('listeners', sort keys %addresses);
}

sub finish {
  my ($probe, $text) = @_;
  $text = join ' ', $text, listeners_in($probe->{listeners_in}) if $probe->{listeners_in} and $text =~ /^errno/;
  answer($probe, $text);
  delete $probes{ fileno $probe->{socket} };
  close $probe->{socket};
}

# A socket stays in the namespace in which it was created.
sub socket_in {
  my ($path) = @_;
  open(my $namespace, '<', $path) or die "cannot open the task's network namespace: $!\n";
  die "the task uses the node's network\n" if (stat $namespace)[1] == $home_inode;
  syscall($setns, fileno $namespace, CLONE_NEWNET) == 0 or die "cannot enter the task's network namespace: $!\n";
  my $error = socket(my $socket, AF_INET, SOCK_STREAM, 0) ? '' : "$!";
  syscall($setns, fileno $home, CLONE_NEWNET) == 0 or exit 1;
  die "cannot create a socket: $error\n" if $error;
  setsockopt($socket, SOL_SOCKET, SO_ATTACH_FILTER, $loopback_only) or die "cannot filter a socket: $!\n";
  fcntl($socket, F_SETFL, O_NONBLOCK) or die "cannot configure a socket: $!\n";
  return $socket;
}

sub start {
  my ($id, $timeout_ms, $address, $port, $path, $origin, $namespace) = split / /, shift, 7;
  my ($scheme, $host) = split m{://}, $origin;
  my $host_headers =
    $host ? "Host: $host\r\nX-Forwarded-Host: $host\r\nX-Forwarded-Proto: $scheme" : "Host: localhost:$port";
  my $probe = { id => $id, timeout => $timeout_ms / 1000, head => '', received => 0 };
  $probe->{request} =
    "GET $path HTTP/1.1\r\n$host_headers\r\nUser-Agent: ruche-probe\r\nAccept: */*\r\nConnection: close\r\n\r\n"
    if $path =~ m{^/};
  $probe->{is_http2} = $path eq 'h2c';
  $probe->{request} = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" . pack('x3 C x5', SETTINGS_FRAME) if $probe->{is_http2};
  $probe->{listeners_in} = $namespace if $path eq '+' or $probe->{is_http2};
  my $socket = $probe->{socket} = eval { socket_in($namespace) };
  return answer($probe, 'error ' . ($@ =~ s/\n//gr)) unless $socket;
  $probe->{deadline} = now() + $probe->{timeout};
  $probes{ fileno $socket } = $probe;
  return if bind($socket, pack_sockaddr_in(0, INADDR_LOOPBACK))
    and connect($socket, pack_sockaddr_in($port, inet_aton($address)));
  finish($probe, 'errno ' . (0 + $!)) if $! != POSIX::EINPROGRESS();
}

sub on_writable {
  my ($probe) = @_;
  my $errno = unpack 'i', getsockopt($probe->{socket}, SOL_SOCKET, SO_ERROR);
  return finish($probe, "errno $errno") if $errno;
  return finish($probe, 'connected') unless $probe->{request};
  # The request is smaller than the smallest send buffer.
  return finish($probe, 'errno ' . (0 + $!)) unless syswrite $probe->{socket}, $probe->{request};
  $probe->{is_connected} = 1;
  $probe->{deadline} = now() + $probe->{timeout};
}

sub on_readable {
  my ($probe) = @_;
  my $count = sysread $probe->{socket}, my $bytes, MAX_HEAD_BYTES;
  return if !defined $count and $! == POSIX::EAGAIN();
  return finish($probe, defined $count ? 'closed' : 'errno ' . (0 + $!)) unless $count;
  $probe->{received} += $count;
  unless ($probe->{is_answered}) {
    $probe->{head} .= $bytes;
    if ($probe->{is_http2}) {
      return if length $probe->{head} < 4;
      return finish($probe, unpack('x3 C', $probe->{head}) == SETTINGS_FRAME ? 'connected' : 'invalid');
    }
    # Skip informational responses, such as 103 Early Hints.
    1 while $probe->{head} =~ s{\AHTTP/1\.[01] 1\d\d.*?\n\r?\n}{}s;
    if ($probe->{head} =~ m{\AHTTP/1\.[01] ([2-5]\d\d)\s}) {
      answer($probe, "status $1");
      # Servers log an error if the client disconnects before the end of the response.
      $probe->{deadline} = now() + BODY_WAIT_SECONDS;
    } elsif ($probe->{received} >= MAX_HEAD_BYTES or $probe->{head} =~ m{\A(?!HTTP/1\.[01] 1).*\n}) {
      return finish($probe, 'invalid');
    }
  }
  finish($probe, 'invalid') if $probe->{received} >= MAX_RESPONSE_BYTES;
}

while (1) {
  # The pause lets several responses share one wakeup of this process and of the daemon.
  select(undef, undef, undef, BATCH_SECONDS) if %probes;
  my ($readable, $writable, $deadline) = ('', '');
  vec($readable, fileno STDIN, 1) = 1;
  while (my ($fd, $probe) = each %probes) {
    vec($probe->{is_connected} ? $readable : $writable, $fd, 1) = 1;
    $deadline = $probe->{deadline} if !defined $deadline or $probe->{deadline} < $deadline;
  }
  # Only a probe that had its chance in this call can time out, so a delay of this process fails no probe.
  my $polled_at = now();
  my $wait = !defined $deadline ? undef : $deadline > $polled_at ? $deadline - $polled_at + 0.01 : 0;
  next if select($readable, $writable, undef, $wait) < 0;
  for my $fd (keys %probes) {
    my $probe = $probes{$fd};
    on_writable($probe) if vec $writable, $fd, 1;
    on_readable($probe) if vec $readable, $fd, 1;
    finish($probe, 'timeout') if $probes{$fd} and $probe->{deadline} <= $polled_at;
  }
  if (vec $readable, fileno STDIN, 1) {
    sysread(STDIN, $input, 65536, length $input) or exit 0;
    my @lines = split /\n/, $input, -1;
    $input = pop @lines;
    start($_) for @lines;
  }
  print $output if length $output;
  $output = '';
}
