#!/usr/bin/perl
# The program of `ruche-ingress-monitor`, which decides whether this node should get traffic, also while no daemon runs.
# It is written in Perl, because Node.js would need much more memory, and it uses only the modules of perl-base.
# See docs/design/domain-failover.md#the-floating-address.
#
# Its arguments are the takeover command, if there is one. It uses these files in its working directory:
#
#     settings       From the daemon: lines of `NAME VALUE`. The program exits when this file is gone.
#     heartbeat      From the daemon, which touches it about once a second.
#     shutdown       Exists while the host shuts down.
#     events         From keepalived: a named pipe.
#     priority       For keepalived: the amount to add to the lowest priority.
#     status         For the daemon: lines of `NAME VALUE`.
#     takeover.log   The output of the last takeover command.
#
# On a name server, it also writes the file in which gdnsd finds overrides of its health checks.
#
# Time is counted in rounds, and the kernel collects the responses in between. A stall of this process therefore never
# looks like the silence of a peer.
use strict;
use Errno qw(ECONNREFUSED);
use Fcntl qw(F_SETFL O_NONBLOCK O_RDONLY);
use POSIX qw(WNOHANG);
use Socket qw(AF_INET AF_UNIX INADDR_ANY SOCK_DGRAM SOCK_STREAM SOL_SOCKET SO_ERROR);
use Socket qw(inet_aton pack_sockaddr_in pack_sockaddr_un unpack_sockaddr_in);
use constant { AF_PACKET => 17, ETH_P_ARP => 0x0806, ETH_P_IP => 0x0800, ARPHRD_ETHER => 1, SIOCGIFINDEX => 0x8933 };
use constant { ARP_FORMAT => 'n n C C n a6 a4 a6 a4', ARP_REQUEST => 1, ARP_REPLY => 2, MAX_ARP_PACKETS => 1000 };
use constant { LINK_ADDRESS_FORMAT => 'S n i S C C a8', BROADCAST => "\xff" x 6 };
use constant { LOWEST_PRIORITY => 0, INELIGIBLE => -254 };
# These are below the priorities of all nodes with a daemon, and above that of an isolated node.
use constant { OUTDATED_PRIORITY => 2, PARTIAL_PRIORITY => 6, HOLDER_BONUS => 2 };
use constant {
  ROUND_SECONDS => 0.5,
  # A node must notice that it is cut off before its keepalived misses three advertisements.
  PEER_ROUNDS => 3,
  NEW_PEER_ROUNDS => 20,
  PROXY_ROUNDS => 4,
  DAEMON_ROUNDS => 10,
  ROUTE_ROUNDS => 6,
  # A restart or an upgrade of the daemon takes less time.
  OUTDATED_ROUNDS => 120,
  GATEWAY_ROUNDS => 6,
  ANNOUNCE_ROUNDS => 4,
  TAKEOVER_RETRY_ROUNDS => 10,
  TAKEOVER_REFRESH_ROUNDS => 60,
  TAKEOVER_TIMEOUT_ROUNDS => 120,
};

my @takeover_command = @ARGV;
$0 = 'ruche-ingress-monitor';
$SIG{PIPE} = 'IGNORE';

my $round = 0;
my %settings;

sub read_settings {
  open(my $file, '<', 'settings') or return 0;
  %settings = map { /^(\S+) (.*)$/ } <$file>;
  return 1;
}

my %published;

sub publish {
  my ($name, $text) = @_;
  return if $published{$name} eq $text;
  open(my $file, '>', "$name.new") or die "cannot write $name: $!\n";
  print $file $text;
  chmod(0644, $file);
  close($file) && rename("$name.new", $name) or die "cannot write $name: $!\n";
  $published{$name} = $text;
}

sub open_socket {
  my ($family, $type) = @_;
  socket(my $socket, $family, $type, 0) or die "cannot open a socket: $!\n";
  fcntl($socket, F_SETFL, O_NONBLOCK);
  return $socket;
}

# The result of the attempt is read from the socket in a later round.
sub start_connection {
  my ($source, $address, $port) = @_;
  my $socket = open_socket(AF_INET, SOCK_STREAM);
  connect($socket, pack_sockaddr_in($port, inet_aton($address))) if bind($socket, pack_sockaddr_in(0, $source));
  return $socket;
}

my @probes;
my $peer_seen = 0;

# Probes one peer for as long as it responds, and otherwise all of them. Returns the number of rounds without a response.
sub check_peers {
  my @peers = @_;
  my @refused = grep { unpack('i', getsockopt($_->{socket}, SOL_SOCKET, SO_ERROR)) == ECONNREFUSED } @probes;
  $peer_seen = $round if @refused || !@peers;
  @probes = @refused ? () : grep { $round - $_->{round} < PEER_ROUNDS } @probes;
  for my $peer (@refused ? $refused[rand @refused]{peer} : @peers) {
    my $socket = start_connection(inet_aton($settings{probe_source}), $peer, $settings{probe_port});
    push @probes, { peer => $peer, round => $round, socket => $socket };
  }
  return $round - $peer_seen;
}

my ($last_heartbeat, $daemon_seen) = (0, 0);

sub has_daemon {
  my $heartbeat = (stat('heartbeat'))[9];
  ($last_heartbeat, $daemon_seen) = ($heartbeat, $round) if $heartbeat != $last_heartbeat;
  return $round - $daemon_seen < DAEMON_ROUNDS;
}

# The last round in which each route had a reachable task. It is empty while the daemon runs.
my %route_seen;

# Spends the rest of the round connecting to the tasks of some routes. It closes each connection at once, because an idle
# one can block a server that has a single thread.
sub probe_routes {
  my @pending;
  for my $route (@_) {
    $route_seen{$route} //= $round;
    next if $round - $route_seen{$route} < ROUTE_ROUNDS / 2;
    for my $task (split(/,/, $route)) {
      push @pending, { route => $route, socket => start_connection(inet_aton($settings{task_source}), split(/:/, $task)) };
    }
  }
  my $seconds_left = ROUND_SECONDS;
  while (1) {
    my $finished = '';
    vec($finished, fileno($_->{socket}), 1) = 1 for @pending;
    (my $count, $seconds_left) = select(undef, $finished, undef, $seconds_left);
    return if $count <= 0;
    $route_seen{ $_->{route} } = $round for grep { getpeername($_->{socket}) } @pending;
    @pending = grep { !vec($finished, fileno($_->{socket}), 1) } @pending;
  }
}

my (@connecting_proxies, @asked_proxies);
my ($better_proxy_seen, $better_proxy_rounds) = (-ROUTE_ROUNDS(), 0);

# Requests the health URLs of the other proxies. Returns for how many rounds one of them has been healthy and had its daemon.
sub check_other_proxies {
  for my $socket (@asked_proxies) {
    sysread($socket, my $response, 1024);
    $better_proxy_seen = $round if $response =~ /^ruche-proxy-state: ok\r$/mi;
  }
  @asked_proxies = grep { syswrite($_, "GET $settings{health_path} HTTP/1.0\r\n\r\n") } @connecting_proxies;
  @connecting_proxies = map { start_connection(INADDR_ANY, split(/:/)) } @_;
  $better_proxy_rounds = $round - $better_proxy_seen < ROUTE_ROUNDS ? $better_proxy_rounds + 1 : 0;
  return $better_proxy_rounds;
}

# Returns `ok` while the daemon runs. Otherwise, the proxy is `unmanaged`, `partial` if it has lost a route, or `outdated`
# if it should get no traffic. It gives up working routes only for a proxy with a daemon, so they survive the loss of all.
sub check_routes {
  my ($has_daemon, @routes) = @_;
  my $rounds_behind = check_other_proxies($has_daemon ? () : split(' ', $settings{other_proxies}));
  if ($has_daemon) {
    %route_seen = ();
    return 'ok';
  }
  # Its tasks may still respond, but belong to an old release.
  return 'outdated' if $rounds_behind >= OUTDATED_ROUNDS;
  my $lost_count = grep { $round - ($route_seen{$_} // $round) > ROUTE_ROUNDS } @routes;
  return 'unmanaged' if $lost_count == 0;
  my $serves_nothing = $lost_count == @routes && !$settings{is_sample};
  return $serves_nothing || $rounds_behind > 0 ? 'outdated' : 'partial';
}

my $grace_ends = NEW_PEER_ROUNDS;

# Of only two nodes, both would fail the check in a partition, and so would the survivor of a crash. Nodes that have just
# joined get time to set up their network.
sub health_of {
  my ($peer_count, $silent_rounds, $route_state) = @_;
  return 'stopping' if -e 'shutdown';
  if ($peer_count < 2) { $grace_ends = $round + NEW_PEER_ROUNDS }
  elsif ($silent_rounds == 0) { $grace_ends = 0 }
  return $silent_rounds >= PEER_ROUNDS && $round >= $grace_ends ? 'isolated' : $route_state;
}

my @proxy_commands;
my $proxy_seen = 0;

# Sends the health to HAProxy, which forgets it in a reload. Returns whether HAProxy responds.
sub update_proxy {
  my ($health) = @_;
  $proxy_seen = $round if grep { sysread($_, my $response, 1024) } @proxy_commands;
  shift @proxy_commands if @proxy_commands == PROXY_ROUNDS;
  my $socket = open_socket(AF_UNIX, SOCK_STREAM);
  my $command = "set map $settings{health_map} state $health\n";
  syswrite($socket, $command) if connect($socket, pack_sockaddr_un($settings{proxy_socket}));
  push @proxy_commands, $socket;
  return $round - $proxy_seen < PROXY_ROUNDS;
}

# Returns the local address from which the kernel would send to an address.
sub source_for {
  my ($address) = @_;
  my $socket = open_socket(AF_INET, SOCK_DGRAM);
  connect($socket, pack_sockaddr_in($settings{probe_port}, $address)) or return INADDR_ANY;
  return (unpack_sockaddr_in(getsockname($socket)))[1];
}

my $arp_socket;

# Binds the packet socket to the interface, which may have been created again. Returns nothing unless it uses Ethernet.
sub bind_link {
  $arp_socket //= open_socket(AF_PACKET, SOCK_DGRAM);
  my $request = pack('Z16 x24', $settings{device});
  ioctl($arp_socket, SIOCGIFINDEX, $request) or return;
  my $index = unpack('x16 i', $request);
  bind($arp_socket, pack(LINK_ADDRESS_FORMAT, AF_PACKET, ETH_P_ARP, $index)) or return;
  my ($type, $mac) = (unpack(LINK_ADDRESS_FORMAT, getsockname($arp_socket)))[3, 6];
  return $type == ARPHRD_ETHER ? { index => $index, mac => $mac } : undef;
}

sub send_arp {
  my ($link, $sender, $target) = @_;
  my $packet = pack(ARP_FORMAT, ARPHRD_ETHER, ETH_P_IP, 6, 4, ARP_REQUEST, $link->{mac}, $sender, '', $target);
  send($arp_socket, $packet, 0, pack(LINK_ADDRESS_FORMAT, AF_PACKET, ETH_P_ARP, $link->{index}, 0, 0, 6, BROADCAST));
}

# Returns the MAC addresses that have replied since the last round, by IP address.
sub read_arp_replies {
  my %replies;
  for (1 .. MAX_ARP_PACKETS) {
    defined recv($arp_socket, my $packet, 64, 0) or last;
    my ($operation, $mac, $sender) = (unpack(ARP_FORMAT, $packet))[4, 5, 6];
    push @{ $replies{$sender} }, join(':', unpack('(H2)6', $mac)) if $operation == ARP_REPLY;
  }
  return %replies;
}

my ($gateway_mac, $other_mac);
my ($gateway_seen, $other_holder_until) = (0, 0);

# The time is random, so that two isolated nodes do not keep yielding to each other.
sub note_other_holder {
  ($other_mac) = @_;
  $other_holder_until = $round + ANNOUNCE_ROUNDS + 1 + int(rand(ANNOUNCE_ROUNDS));
}

# Looks for the gateway and for another machine with the address (RFC 5227), and announces the address.
sub check_link {
  my ($address, $holds, $reaches_peers) = @_;
  my $link = bind_link();
  my $gateway = $settings{gateway} && inet_aton($settings{gateway});
  my %replies = read_arp_replies();
  $gateway_mac = $replies{$gateway}[0] if $replies{$gateway};
  $gateway_seen = $round if $replies{$gateway} || $reaches_peers || !$gateway || !$link;
  # A router with proxy ARP replies for addresses that nobody holds, and so does a cloud. With Linux's defaults, so does
  # another interface of this host.
  my ($other) = grep { $_ ne $gateway_mac && index($settings{own_macs}, $_) < 0 } @{ $replies{$address} };
  note_other_holder($other) if $other && !@takeover_command && ($holds || !$reaches_peers);
  my $announces = $holds && $reaches_peers && $round % ANNOUNCE_ROUNDS == 0;
  return if !$link || ($reaches_peers && !$announces);
  send_arp($link, source_for($gateway), $gateway) if $gateway;
  send_arp($link, INADDR_ANY, $address);
  # Unlike the announcements of keepalived, these stop on an isolated holder, so the other holder gets the traffic.
  send_arp($link, $address, $address) if $announces;
}

my $holder_probe;

# In a cloud, only a connection can show that another node serves the address.
sub check_routed_holder {
  my ($is_needed) = @_;
  note_other_holder() if $is_needed && $holder_probe && getpeername($holder_probe);
  $holder_probe = $is_needed && start_connection(INADDR_ANY, $settings{address}, $settings{http_port});
}

# Whether keepalived has won an election against another holder since the last round.
sub was_contested {
  sysopen(my $pipe, 'events', O_RDONLY | O_NONBLOCK) or return 0;
  sysread($pipe, my $events, 65536);
  return scalar($events =~ /MASTER_RX_LOWER_PRI/);
}

# The state of the takeover command since this node got the address.
my %takeover;

sub start_takeover {
  my $pid = fork() // die "cannot start the takeover command: $!\n";
  if ($pid == 0) {
    setpgrp();
    $SIG{PIPE} = 'DEFAULT';
    $ENV{RUCHE_FLOATING_ADDRESS} = $settings{address};
    open(STDOUT, '>', 'takeover.log') && open(STDERR, '>&', \*STDOUT) && chdir('/') or POSIX::_exit(126);
    exec { $takeover_command[0] } @takeover_command or syswrite(STDERR, "$takeover_command[0]: $!\n");
    POSIX::_exit(127);
  }
  %takeover = (address => $settings{address}, result => $takeover{result} // 'pending', pid => $pid, since => $round);
}

sub kill_takeover {
  kill('KILL', -$takeover{pid}, $takeover{pid}) if $takeover{pid};
}

sub reap_takeover {
  while ((my $pid = waitpid(-1, WNOHANG)) > 0) {
    my $status = $? & 127 ? 128 + ($? & 127) : $? >> 8;
    @takeover{qw(pid since result)} = (0, $round, $status) if $pid == $takeover{pid};
  }
  return if !$takeover{pid} || $round - $takeover{since} < TAKEOVER_TIMEOUT_ROUNDS;
  kill_takeover();
  @takeover{qw(pid since result)} = (0, $round, 'timeout');
}

# Another node may have run its command unnoticed, so a holder with peers also repeats a command that has succeeded.
sub run_takeover {
  my ($holds, $is_isolated) = @_;
  reap_takeover();
  $takeover{is_contested} = 1 if was_contested();
  if (!$holds || $takeover{address} ne $settings{address}) {
    kill_takeover();
    %takeover = ();
    start_takeover() if $holds;
    return;
  }
  my $needs_retry = $takeover{result} ne '0' || $takeover{is_contested};
  return if $takeover{pid} || ($is_isolated && !$needs_retry);
  start_takeover() if $round - $takeover{since} >= ($needs_retry ? TAKEOVER_RETRY_ROUNDS : TAKEOVER_REFRESH_ROUNDS);
}

sub priority_of {
  my ($can_serve, $holds, $is_isolated, $route_state) = @_;
  return INELIGIBLE if !$can_serve;
  return OUTDATED_PRIORITY + ($holds ? HOLDER_BONUS : 0) if !$is_isolated && $route_state =~ /^(outdated|starting)$/;
  return PARTIAL_PRIORITY + ($holds ? HOLDER_BONUS : 0) if !$is_isolated && $route_state eq 'partial';
  return $settings{ $holds ? 'holder_priority' : 'standby_priority' } if !$is_isolated;
  my $may_be_last_survivor = $round - $gateway_seen < GATEWAY_ROUNDS && $round >= $other_holder_until;
  return $may_be_last_survivor ? LOWEST_PRIORITY : INELIGIBLE;
}

# A host behind NAT often cannot connect to its own public address, so gdnsd gets the health of this node from here.
# gdnsd rejects a file that has an address twice. The directory does not exist until gdnsd has been installed.
sub publish_dns_overrides {
  my ($is_healthy) = @_;
  return if !-d ($settings{dns_overrides} =~ s{[^/]*$}{}r);
  my %states;
  $states{$_} = $is_healthy ? 'UP' : 'DOWN' for split(' ', $settings{dns_own});
  $states{$_} = 'DOWN' for split(' ', $settings{dns_drained});
  publish($settings{dns_overrides}, join('', map { sprintf("%s/proxy => %s\n", $_, $states{$_}) } sort keys %states));
}

my $is_stopping = 0;
$SIG{TERM} = sub { $is_stopping = 1 };

while (!$is_stopping && read_settings()) {
  $round++;
  my @peers = split(' ', $settings{peers});
  my $silent_rounds = check_peers(@peers);
  my $is_isolated = $silent_rounds >= PEER_ROUNDS;
  my $has_daemon = has_daemon();
  my @routes = $has_daemon ? () : split(' ', $settings{routes});
  my $route_state = $settings{is_starting} ? 'starting' : check_routes($has_daemon, @routes);
  my $health = health_of(scalar(@peers), $silent_rounds, $route_state);
  my $can_serve = update_proxy($health);
  publish_dns_overrides($can_serve && $health !~ /^(isolated|stopping|outdated|starting)$/) if $settings{dns_overrides};
  my $address = $settings{address} && inet_aton($settings{address});
  my $holds = $address && source_for($address) eq $address;
  if ($address) {
    check_link($address, $holds, $silent_rounds == 0);
    check_routed_holder(@takeover_command && !$holds && $silent_rounds > 0);
    publish('priority', priority_of($can_serve, $holds, $is_isolated, $route_state) . "\n");
  }
  run_takeover($holds, $is_isolated) if @takeover_command;
  my $conflict = $holds && $round < $other_holder_until ? $other_mac : '';
  publish('status', "health $health\nconflict $conflict\ntakeover $takeover{result}\n");
  probe_routes(@routes);
}
kill_takeover();
