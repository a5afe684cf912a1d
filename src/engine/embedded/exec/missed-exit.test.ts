import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ExecSession } from './session.ts';

/** Like runc 1.4.1 at its worst, this installs its signal handler after the process has exited. */
const LATE_RUNC = String.raw`#!/usr/bin/perl
my ($path) = grep { m{/pid$} } @ARGV;
my $pid = fork() or exit 7;
my $stat;
do { open($stat, '<', "/proc/$pid/stat") } until <$stat> =~ /\) Z/;
$SIG{CHLD} = sub { wait; exit($? >> 8) };
open(my $file, '>', "$path.new"); print $file $pid; close $file;
rename "$path.new", $path;
sleep 60;
`;

test.each([false, true])('an exec ends although runc has missed its exit (terminal: %s)', async (tty) => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-exec-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const runcPath = join(directory, 'runc');
  await writeFile(runcPath, LATE_RUNC, { mode: 0o755 });
  const streams = { tty, stdin: false, stdout: true, stderr: true };
  const runtime = { name: 'runc', path: runcPath, root: directory } as const;
  const session = new ExecSession({ directory, runtime, containerId: 'c1', program: 'true', oomScore: 0, ...streams });
  await session.discardOutput();
  expect(await session.exitCode).toBe(7);
});
