import { spawn } from 'node:child_process';
import { join } from 'node:path';

/** The result of replaying one recorded call. */
export interface ReplayedCall {
  readonly group: string;
  readonly name: string;
  /** The mismatches with the recording, in the player's wording. Empty if the response matches. */
  readonly mismatches: readonly string[];
}

export interface SecondNode {
  readonly socket: string;
  readonly address: string;
}

export interface ReplayOptions {
  readonly socket: string;
  /** The socket and address of a second node, for the `two-nodes` group. */
  readonly second?: SecondNode;
  /** The groups to replay. Must include the groups that they depend on (see README.md). */
  readonly groups: readonly string[];
  /** Maximum time that the player waits for a state, in milliseconds. */
  readonly waitLimitMs: number;
  /** The player's names of the waits to skip, because they depend on unimplemented features. */
  readonly skippedWaits?: readonly string[];
  /** Timeout for the entire run, in milliseconds. */
  readonly timeoutMs: number;
}

export interface ReplayResult {
  readonly calls: readonly ReplayedCall[];
  /** The waits that timed out, formatted as `group: description`. */
  readonly waitsTimedOut: readonly string[];
}

const recordedDirectory = join(import.meta.dirname, 'recorded');

/** Replays groups of recorded calls against a socket. Rejects if the player process fails. */
export async function replay(options: ReplayOptions): Promise<ReplayResult> {
  const output = await runPlayer(options);
  const calls: Array<{ group: string; name: string; mismatches: string[] }> = [];
  const waitsTimedOut: string[] = [];
  for (const line of output.split('\n')) {
    const call = /^(?:not )?ok \d+ - ([\w-]+): (.*)$/.exec(line);
    const wait = /^# wait timed out: (.*)$/.exec(line);
    if (call !== null) calls.push({ group: call[1] ?? '', name: call[2] ?? '', mismatches: [] });
    else if (wait !== null) waitsTimedOut.push(wait[1] ?? '');
    else if (line.startsWith('  # ')) calls.at(-1)?.mismatches.push(line.slice(4));
  }
  return { calls, waitsTimedOut };
}

function runPlayer(options: ReplayOptions): Promise<string> {
  const args = [
    join(recordedDirectory, 'play.mjs'),
    '--host',
    options.socket,
    '--check',
    join(recordedDirectory, 'api-answers.jsonl'),
  ];
  const extraArgs = ['--only', options.groups.join(','), '--wait-limit', String(options.waitLimitMs)];
  if (options.second !== undefined) extraArgs.push('--host2', options.second.socket, '--addr2', options.second.address);
  const skipped = options.skippedWaits ?? [];
  if (skipped.length > 0) extraArgs.push('--no-wait', skipped.join(','));
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [...args, ...extraArgs], { stdio: ['ignore', 'pipe', 'pipe'] });
    const timer = setTimeout(() => child.kill('SIGKILL'), options.timeoutMs);
    let output = '';
    let errors = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      output += text;
    });
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      errors += text;
    });
    child.once('error', reject);
    child.once('close', (code, signal) => {
      clearTimeout(timer);
      if (code === 0 || code === 1) resolve(output);
      else reject(new Error(`the player exited with ${signal ?? code}: ${errors}\n${output.slice(-2_000)}`));
    });
  });
}
