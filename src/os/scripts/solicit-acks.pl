#!/usr/bin/perl
# Makes the remote ends of half-open TCP connections send an acknowledgment. This namespace has no socket for them, so its
# kernel responds with a reset that has the right sequence number. It is written in Perl, because Node.js has no raw
# sockets. See docs/decisions/86-connection-resets.md.
#
# It reads one line for each connection, which the caller appends after `__END__`:
#
#     LOCAL_ADDRESS LOCAL_PORT REMOTE_ADDRESS REMOTE_PORT
use strict;
use Socket qw(AF_INET AF_INET6 IPPROTO_TCP MSG_DONTWAIT SOCK_RAW inet_pton pack_sockaddr_in pack_sockaddr_in6);
use constant { SYN => 0x02, ACK => 0x10, HEADER_BYTES => 20, CHECKSUM_OFFSET => 16, WINDOW_BYTES => 65535 };
# Linux responds to one unexpected segment of a connection in 500 ms.
use constant REPEAT_SECONDS => 0.6;

# The sum is the same for the pseudo-headers of IPv4 and IPv6, although their layouts differ.
sub checksum {
  my ($source, $destination, $header) = @_;
  my $sum = IPPROTO_TCP + HEADER_BYTES + unpack('%32n*', $source . $destination . $header);
  $sum = ($sum & 0xffff) + ($sum >> 16) while $sum > 0xffff;
  return ~$sum & 0xffff;
}

# Returns whether the segment was sent.
sub send_segment {
  my ($segment, $local, $local_port, $remote, $remote_port) = @_;
  my ($family, $sockaddr) = $local =~ /:/ ? (AF_INET6, \&pack_sockaddr_in6) : (AF_INET, \&pack_sockaddr_in);
  my ($source, $destination) = map { inet_pton($family, $_) } $local, $remote;
  my $header = pack 'n n x8 C C n x4', $local_port, $remote_port, (HEADER_BYTES / 4) << 4, $segment->{flags}, WINDOW_BYTES;
  my $checksum = checksum($source, $destination, $header);
  substr($header, CHECKSUM_OFFSET, 2) = pack 'n', $segment->{is_corrupt} ? $checksum ^ 1 : $checksum;
  socket(my $socket, $family, SOCK_RAW, IPPROTO_TCP) or die "cannot create a raw socket: $!\n";
  return bind($socket, $sockaddr->(0, $source)) && send($socket, $header, MSG_DONTWAIT, $sockaddr->(0, $destination));
}

my @connections = map { [split] } <DATA>;
my $error;

sub send_to_all {
  my %segment = @_;
  for my $connection (@connections) {
    send_segment(\%segment, @$connection) or $error = "cannot send to $connection->[2]: $!\n";
  }
}

# This creates a conntrack entry without translation, so that a load balancer does not forward the response. The
# receiver must discard the segment, because a reset from it would delete that entry.
send_to_all(flags => ACK, is_corrupt => 1);
# Connection tracking lets a SYN-ACK pass with any sequence number, and the peer must respond (RFC 5961, section 4).
send_to_all(flags => SYN | ACK);
select(undef, undef, undef, REPEAT_SECONDS);
send_to_all(flags => SYN | ACK);
die $error if $error;
