import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import { run, succeed, until } from '../../test/support/command.ts';

/** From which network namespace something is reached, and at which address. */
export interface Way {
  readonly from: string;
  readonly host: string;
  readonly port: number;
}

/** A program that stands in a network namespace until it is ended. */
export function standIn(namespace: string, program: string, ...args: readonly string[]): ChildProcess {
  return spawn('nsenter', [`--net=/run/netns/${namespace}`, program, ...args], { stdio: 'ignore' });
}

/** Servers of HTTP on port 80, one process for all, and of iperf3, as tasks would have them. */
export function serve(first: string, ...others: readonly string[]): readonly ChildProcess[] {
  return [
    standIn(first, process.execPath, join(import.meta.dirname, 'responder.ts'), ...others),
    ...[first, ...others].map((namespace) => standIn(namespace, 'iperf3', '--server')),
  ];
}

/** Resolves when somebody takes connections at the end of a way. Who times that gives each try less, for a packet may be lost. */
export function untilServed({ from, host, port }: Way, trySeconds = 1): Promise<unknown> {
  const connect = [
    `--net=/run/netns/${from}`,
    'timeout',
    String(trySeconds),
    'bash',
    '-c',
    'exec 3<> /dev/tcp/$0/$1',
    host,
    String(port),
  ];
  return until(`${host}:${port} answers`, async () => (await run('nsenter', connect)).status === 0);
}

/** Has the client of a way use its ports again after a second: else they all wait within seconds, and what is measured is its search for a free one. */
export async function reusePorts({ from }: Way): Promise<void> {
  await succeed('nsenter', [`--net=/run/netns/${from}`, 'sysctl', '--write', 'net.ipv4.tcp_tw_reuse=1']);
}

export interface Load {
  readonly seconds: number;
  readonly connections?: number;
  /** A connection of its own for each request. */
  readonly isEachNew?: boolean;
}

/** Requests in a second that are answered, each connection sending one after the other. */
export async function requests(way: Way, load: Load): Promise<number> {
  const [, rate] = await wrk(way, load, /Requests\/sec:\s+([\d.]+)/);
  return Number(rate);
}

/** The median of the times from a request to its answer, ms. */
export async function latency(way: Way, load: Load): Promise<number> {
  const [, time, unit] = await wrk(way, load, /^\s+50%\s+([\d.]+)(us|ms)/m);
  return Number(time) / (unit === 'us' ? 1_000 : 1);
}

async function wrk({ from, host, port }: Way, load: Load, wanted: RegExp): Promise<RegExpExecArray> {
  const { seconds, connections = 32, isEachNew = false } = load;
  const header = isEachNew ? ['--header', 'Connection: close'] : [];
  const url = `http://${host}:${port}/`;
  const args = ['--threads', '1', '--connections', String(connections), '--duration', `${seconds}s`, ...header, url];
  const said = await succeed('nsenter', [`--net=/run/netns/${from}`, 'wrk', '--latency', ...args]);
  const found = wanted.exec(said);
  if (found === null) throw new Error(`wrk said nothing like ${wanted}: ${said}`);
  return found;
}

/** Megabytes in a second that one connection carries. */
export async function throughput({ from, host }: Way, seconds: number): Promise<number> {
  const args = ['--client', host, '--time', String(seconds), '--json'];
  const said = await succeed('nsenter', [`--net=/run/netns/${from}`, 'iperf3', ...args]);
  const { end } = JSON.parse(said) as { end: { sum_received: { bits_per_second: number } } };
  return end.sum_received.bits_per_second / 8e6;
}
