import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import { run, succeed, waitFor } from '../../test/support/command.ts';

/** A network path: the client's network namespace and the address that the client connects to. */
export interface NetworkPath {
  readonly from: string;
  readonly host: string;
  readonly port: number;
}

/** Starts a long-running program in a network namespace. */
function spawnInNamespace(namespace: string, program: string, ...args: readonly string[]): ChildProcess {
  return spawn('nsenter', [`--net=/run/netns/${namespace}`, program, ...args], { stdio: 'ignore' });
}

/**
 * Starts an HTTP server on port 80 and an iperf3 server in each namespace. One process serves HTTP for all namespaces.
 */
export function serve(first: string, ...others: readonly string[]): readonly ChildProcess[] {
  return [
    spawnInNamespace(first, process.execPath, join(import.meta.dirname, 'responder.ts'), ...others),
    ...[first, ...others].map((namespace) => spawnInNamespace(namespace, 'iperf3', '--server')),
  ];
}

/**
 * Resolves when the path's server accepts connections. Callers that time this wait should pass a short `trySeconds`,
 * because a packet may be lost.
 */
export function waitForServer({ from, host, port }: NetworkPath, trySeconds = 1): Promise<unknown> {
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
  return waitFor(`${host}:${port} accepts connections`, async () => (await run('nsenter', connect)).status === 0);
}

/**
 * Lets the client reuse ports in TIME_WAIT after one second. Otherwise it runs out of ports within seconds, and the
 * benchmark measures the search for a free port.
 */
export async function reusePorts({ from }: NetworkPath): Promise<void> {
  await succeed('nsenter', [`--net=/run/netns/${from}`, 'sysctl', '--write', 'net.ipv4.tcp_tw_reuse=1']);
}

export interface Load {
  readonly seconds: number;
  readonly connections?: number;
  /** Opens a new connection for every request. */
  readonly disableKeepAlive?: boolean;
}

/** Returns completed requests per second. Each connection sends its requests sequentially. */
export async function requestRate(path: NetworkPath, load: Load): Promise<number> {
  const [, rate] = await wrk(path, load, /Requests\/sec:\s+([\d.]+)/);
  return Number(rate);
}

/** Returns the median request latency, in milliseconds. */
export async function latency(path: NetworkPath, load: Load): Promise<number> {
  const [, time, unit] = await wrk(path, load, /^\s+50%\s+([\d.]+)(us|ms)/m);
  return Number(time) / (unit === 'us' ? 1_000 : 1);
}

async function wrk({ from, host, port }: NetworkPath, load: Load, pattern: RegExp): Promise<RegExpExecArray> {
  const { seconds, connections = 32, disableKeepAlive = false } = load;
  const header = disableKeepAlive ? ['--header', 'Connection: close'] : [];
  const url = `http://${host}:${port}/`;
  const args = ['--threads', '1', '--connections', String(connections), '--duration', `${seconds}s`, ...header, url];
  const output = await succeed('nsenter', [`--net=/run/netns/${from}`, 'wrk', '--latency', ...args]);
  const match = pattern.exec(output);
  if (match === null) throw new Error(`wrk output does not match ${pattern}: ${output}`);
  return match;
}

/** Returns the throughput of one connection, in megabytes per second. */
export async function throughput({ from, host }: NetworkPath, seconds: number): Promise<number> {
  const args = ['--client', host, '--time', String(seconds), '--json'];
  const output = await succeed('nsenter', [`--net=/run/netns/${from}`, 'iperf3', ...args]);
  const { end } = JSON.parse(output) as { end: { sum_received: { bits_per_second: number } } };
  return end.sum_received.bits_per_second / 8e6;
}
