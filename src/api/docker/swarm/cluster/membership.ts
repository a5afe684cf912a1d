import {
  type Cluster,
  checkForceNewClusterRequest,
  checkInitRequest,
  equalCanonical,
  initialSwarmSpec,
  isClusterEncrypted,
  modelError,
  type NodeId,
  type SwarmInitRequest,
  type SwarmJoinRequest,
  swarmInitRequestSchema,
  swarmJoinRequestSchema,
} from '../../../../model/index.ts';
import { apiError } from '../../../errors.ts';
import { MAX_SPEC_BYTES, readDocument } from '../../../http/body.ts';
import type { Exchange } from '../../../http/exchange.ts';
import { flag } from '../../../http/query.ts';
import { type ApiResponse, empty, json } from '../../../http/response.ts';
import { findObject } from '../../../lookup/objects.ts';
import { commit, consistentView, requireManager } from '../../../manager/manager-access.ts';
import type { ApiPorts, ResolvedInit, SwarmControl } from '../../../ports.ts';
import { requireListenAddress, resolveAddresses, withCurrentAddresses } from './addresses.ts';
import { withInitialEncryption } from './encryption.ts';
import { applySwarmUpdate, requireCluster } from './update.ts';

/** `POST /swarm/init`: validates the whole request before creating anything, and responds with the node ID. */
export async function initSwarm(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const body: SwarmInitRequest = await readDocument(exchange, swarmInitRequestSchema, MAX_SPEC_BYTES);
  const membership = ports.swarm.membership();
  const { kind } = membership;
  const isForced = body.ForceNewCluster === true && kind !== 'inactive';
  if (isForced) requireManager(ports.swarm);
  // In the `pending` state, `swarm.init` reports the join or leave that is in progress.
  else if (kind !== 'inactive' && kind !== 'pending') throw apiError('already-in-swarm');
  requireListenAddress(body);
  const request = acceptInit(body, exchange.apiMinor);
  const interfaces = ports.swarm.interfaces();
  const effectiveRequest =
    isForced && kind === 'active' ? withCurrentAddresses(request, membership.addresses, interfaces) : request;
  const addresses = resolveAddresses(effectiveRequest, interfaces, true);
  if (addresses.advertise === undefined) throw apiError('advertise-address-none');
  // A recovered cluster keeps its encryption, unless the request changes it.
  const keepsEncryption = isForced && !isClusterEncrypted(request.Spec);
  const dataPathAddress = addresses.dataPathHost ?? addresses.advertise.host;
  const decided = keepsEncryption ? request : await withInitialEncryption(ports, request, dataPathAddress);
  const caConfig = body.Spec?.CAConfig;
  const init = { request: decided, ...addresses, advertise: addresses.advertise, ...(caConfig && { caConfig }) };
  const { swarm } = ports;
  return json(await (isForced ? forceNewCluster(swarm, body, init, exchange) : swarm.init(init, exchange.signal)));
}

/**
 * Recovers the swarm on this manager and then applies the options that the request sets. All other settings keep their
 * values. The options are validated first, so that a rejected request changes nothing.
 */
async function forceNewCluster(
  swarm: SwarmControl,
  body: SwarmInitRequest,
  init: ResolvedInit,
  { apiMinor, signal }: Exchange,
): Promise<NodeId> {
  const updateOf = (before: Cluster) => {
    const Spec = initialSwarmSpec(body.Spec ?? {}, body.AutoLockManagers === true, apiMinor, before.Spec);
    return { before, Spec, caConfig: { ...init.caConfig, ...Spec.CAConfig } };
  };
  // There may be no quorum, so this reads the local state.
  const local = requireCluster(requireManager(swarm).view());
  checkForceNewClusterRequest(body, local);
  const changesRoot = (await swarm.changeRoot(local, updateOf(local).caConfig)) !== local;

  const nodeId = await swarm.forceNewCluster(init, signal);
  const update = updateOf(requireCluster(await consistentView(swarm, signal)));
  if (changesRoot || !equalCanonical(update.Spec, update.before.Spec)) await applySwarmUpdate(swarm, update, signal);
  if (!body.Availability) return nodeId;
  await commit(swarm, signal, 'the node', (view) => {
    const node = findObject(view, 'node', nodeId);
    const object = { ...node, Spec: { ...node.Spec, Availability: parseAvailability(body.Availability) } };
    return {
      preconditions: [{ kind: 'revision', table: 'node', id: nodeId, revision: node.Internal.Revision }],
      changes: [{ kind: 'put', table: 'node', object, newVersion: true }],
    };
  });
  return nodeId;
}

export async function joinSwarm(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const body: SwarmJoinRequest = await readDocument(exchange, swarmJoinRequestSchema, MAX_SPEC_BYTES);
  const isMember = ports.swarm.membership().kind !== 'inactive';
  if (isMember && !ports.swarm.hasLostManagers(body.JoinToken ?? '')) throw apiError('already-in-swarm');
  requireListenAddress(body);
  if ((body.RemoteAddrs ?? []).length === 0) throw apiError('remote-address-missing');
  if (isMember && body.Availability) throw apiError('rejoin-availability');
  const addresses = resolveAddresses(body, ports.swarm.interfaces(), false);
  const request = { ...body, Availability: parseAvailability(body.Availability) };
  await ports.swarm.join({ request, ...addresses }, exchange.signal);
  return empty();
}

/** `POST /swarm/leave`. A manager requires `force`, because leaving can destroy the cluster state. */
export async function leaveSwarm(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  if (ports.swarm.membership().kind === 'inactive') throw apiError('not-in-swarm');
  if (!flag(exchange.query, 'force') && !isDemoted(ports)) rejectIfManager(ports);
  await ports.swarm.leave(exchange.signal);
  return empty();
}

/** The cluster no longer depends on a demoted manager, even if that node has not switched roles yet. */
function isDemoted({ swarm }: ApiPorts): boolean {
  const membership = swarm.membership();
  const nodeId = 'nodeId' in membership ? membership.nodeId : undefined;
  return nodeId !== undefined && swarm.manager()?.view().get('node', nodeId)?.Spec.Role === 'worker';
}

function rejectIfManager(ports: ApiPorts): void {
  const view = ports.swarm.manager()?.view();
  if (view === undefined) {
    const membership = ports.swarm.membership();
    if (membership.kind === 'locked') throw apiError('leave-locked');
    // A manager that is starting, failed or partitioned still counts toward quorum, and may have the only copy of the
    // state.
    const isManager =
      membership.kind === 'active' ? membership.role === 'manager' : 'isManager' in membership && membership.isManager;
    if (isManager === true) throw apiError('leave-manager');
    return;
  }
  const managers = [...view.list('node')].filter((node) => node.ManagerStatus !== undefined);
  const reachable = managers.filter((node) => node.ManagerStatus?.Reachability === 'reachable').length;
  if (managers.length <= 1) throw apiError('leave-last-manager');
  const remaining = reachable - 1;
  if (remaining < Math.floor(managers.length / 2) + 1) {
    throw apiError('leave-loses-quorum', { remaining, total: managers.length });
  }
  throw apiError('leave-manager');
}

/** Validates an init request and merges its settings over the defaults. */
export function acceptInit(body: SwarmInitRequest, apiMinor: number): SwarmInitRequest {
  checkInitRequest(body);
  const Spec = initialSwarmSpec(body.Spec ?? {}, body.AutoLockManagers === true, apiMinor);
  return { ...body, Spec, Availability: parseAvailability(body.Availability) };
}

/** Parses the availability of a new node. The default, for which the Docker CLI sends an empty string, is `active`. */
export function parseAvailability(input: string | undefined): 'active' | 'pause' | 'drain' {
  const value = input ?? '';
  if (value === '') return 'active';
  const availability = (['active', 'pause', 'drain'] as const).find((candidate) => candidate === value.toLowerCase());
  if (availability === undefined) throw modelError('init-availability', { value });
  return availability;
}
