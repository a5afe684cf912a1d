import {
  acceptSwarmNetwork,
  checkSubnetsAndVxlanIdsFree,
  controlError,
  findNetworkExact,
  networkCreation,
} from '../../../../control/index.ts';
import {
  modelError,
  type Network,
  type NetworkSpec,
  networkCreateSchema,
  scopeProblem,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { commitWrite } from '../../../access/commit-write.ts';
import { apiError } from '../../../errors.ts';
import { MAX_SPEC_BYTES, readDocument } from '../../../http/body.ts';
import type { Exchange } from '../../../http/exchange.ts';
import { type ApiResponse, json } from '../../../http/response.ts';
import { requireManager } from '../../../manager/manager-access.ts';
import type { ApiPorts, SwarmControl } from '../../../ports.ts';
import { callLocalEngine, findLocal } from './local.ts';

/** Creates a swarm network and waits for its subnet, or forwards the request to the local engine. */
export async function createNetwork(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const requested = await readDocument(exchange, networkCreateSchema, MAX_SPEC_BYTES);
  if ((requested.Name ?? '') === '') throw modelError('network-name-invalid', { name: '' });
  const badScope = scopeProblem(requested);
  if (!isForSwarm(requested)) {
    // A misspelled `--scope swarm` would otherwise create a local network.
    if (badScope !== undefined) throw modelError('spec-unusable', { reason: `network: ${badScope}` });
    checkFreeInSwarm(ports.swarm.manager()?.view(), requested);
    // A config-only network has no driver, but Docker 26 accepts the name `overlay` only in its own swarm mode.
    const body = requested.Driver === 'overlay' ? { ...requested, Driver: '' } : requested;
    return json(await callLocalEngine(ports, exchange, { method: 'POST', body }), 201);
  }
  requireManagerForNetwork(ports.swarm, requested);
  // An invalid spec is reported before a conflict with a local network.
  const { Name: name = '' } = acceptSwarmNetwork(requireManager(ports.swarm).view(), requested, exchange.apiMinor);
  if ((await findLocal(ports, exchange, name)) !== undefined) throw controlError('network-name-taken', { name });
  const write = await commitWrite(ports, exchange, 'the network', (view, context) =>
    networkCreation(view, requested, context),
  );
  const waiting = (await waitForAllocation(ports, exchange, write.id))?.Internal.PendingReason;
  const warnings =
    waiting === undefined
      ? write.warnings.map(({ message }) => message)
      : [`the network has no subnet yet: ${waiting}`];
  return json({ Id: write.id, Warning: [...warnings, badScope].filter(Boolean).join('; ') }, 201);
}

/** On a manager, throws if a local bridge would have the name or the subnet of a swarm network. */
function checkFreeInSwarm(view: View | undefined, spec: NetworkSpec): void {
  const { ConfigOnly, Driver, Name: name = '' } = spec;
  if (view === undefined || ConfigOnly === true || (Driver || 'bridge') !== 'bridge') return;
  if (findNetworkExact(view, name) !== undefined) throw controlError('network-name-taken', { name });
  checkSubnetsAndVxlanIdsFree(view, { ...spec, Driver: 'bridge' });
}

/** Config-only networks hold per-host settings, so they are always local. */
function isForSwarm({ Driver, Scope, Ingress, ConfigOnly }: NetworkSpec): boolean {
  return ConfigOnly !== true && (Driver === 'overlay' || Scope === 'swarm' || Ingress === true);
}

/** Throws Docker's network-specific errors if this node is not a manager. */
function requireManagerForNetwork(swarm: SwarmControl, { Driver }: NetworkSpec): void {
  const membership = swarm.membership();
  if (swarm.manager() === undefined && membership.kind === 'inactive')
    throw apiError((Driver ?? 'overlay') === 'overlay' ? 'overlay-without-swarm' : 'swarm-scope-without-swarm');
  if (membership.kind === 'active' && membership.role === 'worker') throw apiError('overlay-from-worker');
  requireManager(swarm);
}

/** How long the response waits for a subnet. Allocation takes milliseconds, but a new leader reads all tasks first. */
const ALLOCATION_TIMEOUT_MS = 2_000;

/** Waits for the allocation to settle, and returns the network. On timeout or abort, returns its current state. */
function waitForAllocation(ports: ApiPorts, exchange: Exchange, id: string): Promise<Network | undefined> {
  const manager = requireManager(ports.swarm);
  const current = () => manager.view().get('network', id);
  if (isAllocationSettled(current())) return Promise.resolve(current());
  return new Promise((resolve) => {
    const finish = () => {
      stopWatching();
      stopWaiting();
      exchange.signal.removeEventListener('abort', finish);
      resolve(current());
    };
    const stopWatching = manager.watch(({ changes }) => {
      for (const changed of changes) if (changed.id === id && isAllocationSettled(current())) finish();
    });
    const stopWaiting = ports.clock.after(ALLOCATION_TIMEOUT_MS, finish);
    exchange.signal.addEventListener('abort', finish, { once: true });
  });
}

function isAllocationSettled(network: Network | undefined): boolean {
  return network === undefined || network.Allocated !== undefined || network.Internal.PendingReason !== undefined;
}
