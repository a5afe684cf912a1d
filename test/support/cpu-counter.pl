#!/usr/bin/perl
# Usage: cpu-counter.pl PID
#
# Counts the CPU time of a process and of all processes that it starts from now on. It prints "ready" when it has begun,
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

opendir(my $threads, "/proc/$pid/task") or die "cannot list the threads of process $pid: $!\n";
my @counters;
for my $thread (grep { /^\d+$/ } readdir $threads) {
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
