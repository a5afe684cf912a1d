import { setTimeout as delay } from 'node:timers/promises';
import { askApi } from '../client/index.ts';
import { labError } from './errors.ts';
import type { Host, Lab } from './plan/lab.ts';
import { addressOf, pathsOf } from './plan/names.ts';

/** Where managers listen; what `docker swarm join` takes when no port is given. */
const PORT = 2377;

/** Begins a swarm on a host, as `docker swarm init` does. */
export async function initSwarm(lab: Lab, host: Host, signal: AbortSignal): Promise<void> {
  await ask(lab, host, '/swarm/init', signal, {
    ListenAddr: `0.0.0.0:${PORT}`,
    AdvertiseAddr: `${addressOf(lab, host)}:${PORT}`,
  });
}

/** Brings a host into the swarm of another, as `docker swarm join` does with the token of its role. */
export async function joinSwarm(lab: Lab, host: Host, first: Host, signal: AbortSignal): Promise<void> {
  // What the API documents.
  const { JoinTokens } = (await ask(lab, first, '/swarm', signal)) as {
    readonly JoinTokens: { readonly Worker: string; readonly Manager: string };
  };
  await ask(lab, host, '/swarm/join', signal, {
    ListenAddr: `0.0.0.0:${PORT}`,
    AdvertiseAddr: `${addressOf(lab, host)}:${PORT}`,
    RemoteAddrs: [`${addressOf(lab, first)}:${PORT}`],
    JoinToken: host.role === 'manager' ? JoinTokens.Manager : JoinTokens.Worker,
  });
}

/** A cluster that has all its hosts is whole again well before, ms. */
const BACK_TIMEOUT_MS = 60_000;
const LOOK_MS = 50;

/** What matters here of `GET /info`. */
interface SwarmInfo {
  readonly LocalNodeState?: string;
  readonly ControlAvailable?: boolean;
  readonly Error?: string;
}

/**
 * Waits until a host that was started takes part in its swarm again: a worker has a manager, a manager knows all that the others do. One that
 * is in no swarm has nothing to wait for.
 */
export async function untilBack(lab: Lab, host: Host, signal?: AbortSignal): Promise<void> {
  const { socket } = pathsOf(lab, host);
  const deadline = performance.now() + BACK_TIMEOUT_MS;
  let why = 'no manager answers';
  while (performance.now() < deadline) {
    signal?.throwIfAborted();
    const info = await askApi(socket, '/info', { ...(signal && { signal }) });
    // What the API documents.
    const swarm = info.ok ? (info.body as { readonly Swarm: SwarmInfo }).Swarm : {};
    if (swarm.LocalNodeState === 'inactive') return;
    if (swarm.LocalNodeState === 'active') {
      // Managers answer this of what was committed, not of what they remember.
      const nodes = swarm.ControlAvailable ? await askApi(socket, '/nodes', { ...(signal && { signal }) }) : info;
      if (nodes.ok) return;
      why = nodes.message;
    } else if (swarm.Error) why = swarm.Error;
    await delay(LOOK_MS);
  }
  throw labError('lab-swarm-refused', { name: host.name, why });
}

/** What a host is in its swarm now: it may have been promoted or demoted since the lab began. Nothing where it is down, or in none. */
export async function roleOf(lab: Lab, host: Host): Promise<Host['role'] | undefined> {
  const info = await askApi(pathsOf(lab, host).socket, '/info').catch(() => undefined);
  // What the API documents.
  const swarm = info?.ok ? (info.body as { readonly Swarm: SwarmInfo }).Swarm : undefined;
  if (swarm?.LocalNodeState !== 'active') return undefined;
  return swarm.ControlAvailable === true ? 'manager' : 'worker';
}

async function ask(lab: Lab, host: Host, path: string, signal: AbortSignal, body?: object): Promise<unknown> {
  const answer = await askApi(pathsOf(lab, host).socket, path, { signal, ...(body && { body }) });
  if (!answer.ok) throw labError('lab-swarm-refused', { name: host.name, why: answer.message });
  return answer.body;
}
