import {
  checkInitRequest,
  initialSwarmSpec,
  modelError,
  type SwarmInitRequest,
  type SwarmJoinRequest,
  swarmInitRequestSchema,
  swarmJoinRequestSchema,
} from '../../../model/index.ts';
import { apiError } from '../../errors.ts';
import { MAX_SPEC_BYTES, readDocument } from '../../http/body.ts';
import type { Exchange } from '../../http/exchange.ts';
import { flag } from '../../http/query.ts';
import { type ApiResponse, empty, json } from '../../http/response.ts';
import type { ApiPorts } from '../../ports.ts';
import { managerOf } from '../manager-access.ts';
import { requireListenAddress, resolveAddresses, stayingAt } from './addresses.ts';

/** `POST /swarm/init`: everything is checked before anything is made. Answers the node's id. */
export async function initSwarm(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const sent: SwarmInitRequest = await readDocument(exchange, swarmInitRequestSchema, MAX_SPEC_BYTES);
  const membership = ports.swarm.membership();
  const { kind } = membership;
  const isForced = sent.ForceNewCluster === true && kind !== 'inactive';
  if (isForced) managerOf(ports.swarm);
  // While it becomes a member or leaves, what it is busy with is the answer.
  else if (kind !== 'inactive' && kind !== 'pending') throw apiError('already-in-swarm');
  requireListenAddress(sent);
  const request = acceptInit(sent, exchange.apiMinor);
  const interfaces = ports.swarm.interfaces();
  const asked = isForced && kind === 'active' ? stayingAt(request, membership.place, interfaces) : request;
  const addresses = resolveAddresses(asked, interfaces, true);
  if (addresses.advertise === undefined) throw apiError('advertise-address-none');
  const authority = sent.Spec?.CAConfig;
  const init = { request, ...addresses, advertise: addresses.advertise, ...(authority && { authority }) };
  const { swarm } = ports;
  return json(await (isForced ? swarm.forceNewCluster(init, exchange.signal) : swarm.init(init, exchange.signal)));
}

/** `POST /swarm/join`. */
export async function joinSwarm(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const sent: SwarmJoinRequest = await readDocument(exchange, swarmJoinRequestSchema, MAX_SPEC_BYTES);
  const isMember = ports.swarm.membership().kind !== 'inactive';
  if (isMember && !ports.swarm.hasLostManagers(sent.JoinToken ?? '')) throw apiError('already-in-swarm');
  requireListenAddress(sent);
  if ((sent.RemoteAddrs ?? []).length === 0) throw apiError('remote-address-missing');
  const addresses = resolveAddresses(sent, ports.swarm.interfaces(), false);
  const request = { ...sent, Availability: availabilityOf(sent.Availability) };
  await ports.swarm.join({ request, ...addresses }, exchange.signal);
  return empty();
}

/** `POST /swarm/leave`. A manager leaves only by force: its cluster's state may go with it. */
export async function leaveSwarm(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  if (ports.swarm.membership().kind === 'inactive') throw apiError('not-in-swarm');
  if (!flag(exchange.query, 'force') && !isDemoted(ports)) refuseManager(ports);
  await ports.swarm.leave(exchange.signal);
  return empty();
}

/** Nobody counts on a manager any more that was made a worker, though it may not have heard of that yet. */
function isDemoted({ swarm }: ApiPorts): boolean {
  const membership = swarm.membership();
  const nodeId = 'nodeId' in membership ? membership.nodeId : undefined;
  return nodeId !== undefined && swarm.manager()?.view().get('node', nodeId)?.Spec.Role === 'worker';
}

function refuseManager(ports: ApiPorts): void {
  const view = ports.swarm.manager()?.view();
  if (view === undefined) {
    const membership = ports.swarm.membership();
    if (membership.kind === 'locked') throw apiError('leave-locked');
    // One that is starting, can't start or is cut off counts for the others all the same, and may have the only state there is.
    if ('isManager' in membership && membership.isManager === true) throw apiError('leave-manager');
    return;
  }
  const managers = [...view.list('node')].filter((node) => node.ManagerStatus !== undefined);
  const reachable = managers.filter((node) => node.ManagerStatus?.Reachability === 'reachable').length;
  if (managers.length <= 1) throw apiError('leave-last-manager');
  const left = reachable - 1;
  if (left < Math.floor(managers.length / 2) + 1) {
    throw apiError('leave-loses-quorum', { left, total: managers.length });
  }
  throw apiError('leave-manager');
}

/** A checked request to init, its settings laid over the defaults. */
export function acceptInit(sent: SwarmInitRequest, apiMinor: number): SwarmInitRequest {
  checkInitRequest(sent);
  const Spec = initialSwarmSpec(sent.Spec ?? {}, sent.AutoLockManagers === true, apiMinor);
  return { ...sent, Spec, Availability: availabilityOf(sent.Availability) };
}

/** The availability of a node that becomes a member; none and an empty one, which the CLI sends, mean `active`. */
export function availabilityOf(given: string | undefined): 'active' | 'pause' | 'drain' {
  const value = given ?? '';
  if (value === '') return 'active';
  const known = (['active', 'pause', 'drain'] as const).find((word) => word === value.toLowerCase());
  if (known === undefined) throw modelError('init-availability', { value });
  return known;
}
