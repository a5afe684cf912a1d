#!/usr/bin/perl
# Usage: cpu-counter.pl PID
#
# Counts the CPU time of a process, its descendants and all processes that they start. It prints "ready" when it has begun,
# and the time in nanoseconds when its input ends.
#
# A cgroup would miss containers, which move to cgroups of their own, and getrusage(2) misses daemons and the processes
# that end with their PID namespace. Every descendant inherits a performance counter. See perf_event_open(2).
use strict;
use warnings;

my %PERF_EVENT_OPEN = (x86_64 => 298, aarch64 => 241);
my ($PERF_TYPE_SOFTWARE, $PERF_COUNT_SW_TASK_CLOCK, $ATTRIBUTES_SIZE, $INHERIT) = (1, 1, 64, 1 << 1);
my ($ANY_CPU, $NO_GROUP) = (-1, -1);

my ($pid) = @ARGV;
chomp(my $machine = `uname -m`);
my $call = $PERF_EVENT_OPEN{$machine} or die "the architecture $machine is not supported\n";
my $attributes =
  pack('L L Q x24 Q x16', $PERF_TYPE_SOFTWARE, $ATTRIBUTES_SIZE, $PERF_COUNT_SW_TASK_CLOCK, $INHERIT);

my %children;
for my $path (glob '/proc/[0-9]*/stat') {
  # A process may have ended in the meantime.
  open(my $stat, '<', $path) or next;
  my ($process, $parent) = (<$stat> // '') =~ /^(\d+) \(.*\) \S (\d+)/ or next;
  push @{ $children{$parent} }, $process;
}

# Existing descendants count, because a test worker runs its commands through a helper that an earlier file has started.
sub threads_of_tree {
  my ($process) = @_;
  my @own_threads = map { m{(\d+)$} } glob "/proc/$process/task/*";
  return @own_threads, map { threads_of_tree($_) } @{ $children{$process} // [] };
}

my @threads = threads_of_tree($pid) or die "process $pid does not exist\n";
my @counters;
for my $thread (@threads) {
  my $descriptor = syscall($call, $attributes, $thread + 0, $ANY_CPU, $NO_GROUP, 0);
  # A thread may have ended in the meantime.
  next if $descriptor < 0 && $!{ESRCH} && $thread != $pid;
  die "perf_event_open failed: $!\n" if $descriptor < 0;
  open(my $counter, '<&=', $descriptor) or die "cannot open a counter: $!\n";
  push @counters, $counter;
}

$| = 1;
print "ready\n";
1 while <STDIN>;

my $nanoseconds = 0;
for my $counter (@counters) {
  sysread($counter, my $value, 8) or die "cannot read a counter: $!\n";
  $nanoseconds += unpack('Q', $value);
}
print "$nanoseconds\n";
