import { setTimeout as delay } from 'node:timers/promises';
import { callApi } from '../client/index.ts';
import { labError } from './errors.ts';
import type { Host, Lab } from './plan/lab.ts';
import { hostPaths, labHostAddress } from './plan/names.ts';

/** The manager listen port, which is also the default for `docker swarm join`. */
const MANAGER_PORT = 2377;

/** Initializes a swarm on a host, as `docker swarm init` does. */
export async function initSwarm(lab: Lab, host: Host, signal: AbortSignal): Promise<void> {
  await swarmRequest(lab, host, '/swarm/init', signal, {
    ListenAddr: `0.0.0.0:${MANAGER_PORT}`,
    AdvertiseAddr: `${labHostAddress(lab, host)}:${MANAGER_PORT}`,
    Spec: {
      Labels: {
        // No public CA can reach a lab.
        'ruche.ingress.default-tls': 'internal',
        // Its traffic never leaves the machine, and its users are root there.
        'ruche.network.encryption': 'false',
        'ruche.limits.old-runc': 'allow',
      },
    },
  });
}

/** Joins a host to the swarm of `first` with the token for its role, as `docker swarm join` does. */
export async function joinSwarm(lab: Lab, host: Host, first: Host, signal: AbortSignal): Promise<void> {
  const JoinTokens = await fetchJoinTokens(lab, first, signal);
  await swarmRequest(lab, host, '/swarm/join', signal, {
    ListenAddr: `0.0.0.0:${MANAGER_PORT}`,
    AdvertiseAddr: `${labHostAddress(lab, host)}:${MANAGER_PORT}`,
    RemoteAddrs: [`${labHostAddress(lab, first)}:${MANAGER_PORT}`],
    JoinToken: host.role === 'manager' ? JoinTokens.Manager : JoinTokens.Worker,
  });
}

interface JoinTokens {
  readonly Worker: string;
  readonly Manager: string;
}

async function fetchJoinTokens(lab: Lab, manager: Host, signal: AbortSignal): Promise<JoinTokens> {
  // The Engine API defines this response shape.
  return ((await swarmRequest(lab, manager, '/swarm', signal)) as { readonly JoinTokens: JoinTokens }).JoinTokens;
}

/** Returns the worker join token from the first host that is currently a manager. */
export async function fetchWorkerToken(lab: Lab, signal: AbortSignal): Promise<string> {
  for (const host of lab.hosts)
    if ((await fetchRole(lab, host)) === 'manager') return (await fetchJoinTokens(lab, host, signal)).Worker;
  throw labError('lab-simulated-failed', { reason: 'no host of the lab is a manager' });
}

/** Returns the `host:port` of the hosts that were created as managers. */
export function managerAddresses(lab: Lab): string[] {
  return lab.hosts
    .filter(({ role }) => role === 'manager')
    .map((host) => `${labHostAddress(lab, host)}:${MANAGER_PORT}`);
}

/** A cluster with all of its hosts running recovers well within this time. */
const REJOIN_TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 50;

/** The fields of `GET /info` that the lab uses. */
interface SwarmInfo {
  readonly LocalNodeState?: string;
  readonly ControlAvailable?: boolean;
  readonly Error?: string;
}

/**
 * Waits until a restarted host has rejoined its swarm. A worker must be connected to a manager, and a manager must have
 * caught up with the others. Returns immediately if the host is not in a swarm.
 */
export async function waitForRejoin(lab: Lab, host: Host, signal?: AbortSignal): Promise<void> {
  const { socket } = hostPaths(lab, host);
  const deadline = performance.now() + REJOIN_TIMEOUT_MS;
  let reason = 'no manager is responding';
  while (performance.now() < deadline) {
    signal?.throwIfAborted();
    const info = await callApi(socket, '/info', { ...(signal && { signal }) });
    // The Engine API defines this response shape.
    const swarm = info.ok ? (info.body as { readonly Swarm: SwarmInfo }).Swarm : {};
    if (swarm.LocalNodeState === 'inactive') return;
    if (swarm.LocalNodeState === 'active') {
      // Managers serve this request from committed state, so it succeeds only once the manager has caught up.
      const nodes = swarm.ControlAvailable ? await callApi(socket, '/nodes', { ...(signal && { signal }) }) : info;
      if (nodes.ok) return;
      reason = nodes.message;
    } else if (swarm.Error) reason = swarm.Error;
    await delay(POLL_INTERVAL_MS);
  }
  throw labError('lab-swarm-join-failed', { name: host.name, reason });
}

/**
 * Returns a host's current swarm role, which may have changed since the lab was created. Returns `undefined` if the
 * host is down or not in a swarm.
 */
export async function fetchRole(lab: Lab, host: Host): Promise<Host['role'] | undefined> {
  const info = await callApi(hostPaths(lab, host).socket, '/info').catch(() => undefined);
  // The Engine API defines this response shape.
  const swarm = info?.ok ? (info.body as { readonly Swarm: SwarmInfo }).Swarm : undefined;
  if (swarm?.LocalNodeState !== 'active') return undefined;
  return swarm.ControlAvailable === true ? 'manager' : 'worker';
}

async function swarmRequest(lab: Lab, host: Host, path: string, signal: AbortSignal, body?: object): Promise<unknown> {
  const response = await callApi(hostPaths(lab, host).socket, path, { signal, ...(body && { body }) });
  if (!response.ok) throw labError('lab-swarm-join-failed', { name: host.name, reason: response.message });
  return response.body;
}
