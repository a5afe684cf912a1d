/** Times one release from outside, so that every platform is measured in the same way. */
import { get } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { timed } from '../runner/bench.ts';
import { COMMAND_TIMEOUT_MS, type Platform } from './platforms.ts';
import { changeVersion, PORT } from './project.ts';

const POLL_INTERVAL_MS = 100;
const REQUEST_TIMEOUT_MS = 500;

export const PHASES = ['built', 'first serves', 'all serve', 'command ends'] as const;

/** The time from the start of the command to the end of each phase, in milliseconds. */
export type PhaseTimes = Readonly<Record<(typeof PHASES)[number], number>>;

/** Changes one line of a project and deploys it. Throws if the command fails, or if a replica never serves the change. */
export async function timeRelease(platform: Platform, directory: string, signal: AbortSignal): Promise<PhaseTimes> {
  const version = await changeVersion(directory);
  const oldImages = await platform.requestedImages();
  const ended = new AbortController();
  const deadline = AbortSignal.any([signal, ended.signal, AbortSignal.timeout(COMMAND_TIMEOUT_MS)]);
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
    'all serve': await timeUntil(() => hasNewReplicas(platform.hosts.length)),
  });
  try {
    const [observed, commandMs] = await Promise.all([observe(), timed(() => platform.deploy(directory))]);
    return { ...observed, 'command ends': commandMs };
  } finally {
    ended.abort();
  }
}

/** Uses a new connection, which can reach any replica. Returns undefined while nothing serves the port. */
function requestPage(host: string): Promise<string | undefined> {
  return new Promise<string>((resolve, reject) => {
    const options = { host, port: PORT, agent: false, signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) };
    get(options, (response) => resolve(text(response))).on('error', reject);
  }).catch(() => undefined);
}
