/** Times one release from outside, so that every platform is measured in the same way. */
import { get } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { commandRunnerPid } from '../../test/support/command.ts';
import { timed } from '../runner/bench.ts';
import { statOf } from '../runner/process-stat.ts';
import { COMMAND_TIMEOUT_MS, type Command, type Platform } from './platforms.ts';
import { changeVersion, PORT } from './project.ts';

const POLL_INTERVAL_MS = 100;
const REQUEST_TIMEOUT_MS = 500;

export const PHASES = ['built', 'first serves', 'all serve', 'command ends', 'client CPU'] as const;

/** The time from the start of the command to the end of each phase, and the CPU time of the client's machine, in milliseconds. */
export type PhaseTimes = Readonly<Record<(typeof PHASES)[number], number>>;

/** Changes one line of a project and deploys it. Throws if the command fails, or if a replica never serves the change. */
export async function timeRelease(
  platform: Platform,
  command: Command,
  { directory, replicas }: { readonly directory: string; readonly replicas: number },
  signal: AbortSignal,
): Promise<PhaseTimes> {
  const version = await changeVersion(directory);
  const oldImages = await platform.requestedImages();
  const ended = new AbortController();
  const deadline = AbortSignal.any([signal, ended.signal, AbortSignal.timeout(COMMAND_TIMEOUT_MS)]);
  const earlierCpuMs = clientCpuMs(command);
  const startedAt = performance.now();
  const timeUntil = async (isDone: () => Promise<boolean>) => {
    while (!(await isDone())) await delay(POLL_INTERVAL_MS, undefined, { signal: deadline });
    return performance.now() - startedAt;
  };

  const newReplicas = new Set<string>();
  const hasNewReplicas = async (count: number) => {
    for (const body of await Promise.all(platform.hosts.map(requestPage)))
      if (body?.startsWith(version)) newReplicas.add(body);
    return newReplicas.size >= count;
  };
  const observe = async () => ({
    built: await timeUntil(async () => (await platform.requestedImages()) !== oldImages),
    'first serves': await timeUntil(() => hasNewReplicas(1)),
    'all serve': await timeUntil(() => hasNewReplicas(replicas)),
  });
  try {
    const [observed, commandMs] = await Promise.all([observe(), timed(() => command.deploy(directory))]);
    return { ...observed, 'command ends': commandMs, 'client CPU': clientCpuMs(command) - earlierCpuMs };
  } finally {
    ended.abort();
  }
}

/** Counts the commands that have ended, and the client's Docker. */
function clientCpuMs({ dockerdPid }: Command): number {
  const dockerd = dockerdPid === undefined ? { cpuMs: 0, childrenCpuMs: 0 } : statOf(dockerdPid);
  const runnerPid = commandRunnerPid();
  const commandsMs = runnerPid === undefined ? 0 : statOf(runnerPid).childrenCpuMs;
  return commandsMs + dockerd.cpuMs + dockerd.childrenCpuMs;
}

/** Uses a new connection, which can reach any replica. Returns undefined while nothing serves the port. */
function requestPage(host: string): Promise<string | undefined> {
  return new Promise<string>((resolve, reject) => {
    const options = { host, port: PORT, agent: false, signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) };
    get(options, (response) => resolve(text(response))).on('error', reject);
  }).catch(() => undefined);
}
