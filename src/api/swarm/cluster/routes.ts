import {
  acceptSwarmSpec,
  backupRequestSchema,
  type Cluster,
  type SwarmSpec,
  type SwarmUnlockRequest,
  swarmSpecSchema,
  swarmUnlockRequestSchema,
} from '../../../model/index.ts';
import { storeError, type Transaction, type View } from '../../../store/index.ts';
import { apiError } from '../../errors.ts';
import { MAX_SPEC_BYTES, readDocument } from '../../http/body.ts';
import type { Exchange } from '../../http/exchange.ts';
import { plainStrictFlag, versionOf } from '../../http/query.ts';
import { type ApiResponse, empty, json } from '../../http/response.ts';
import { type Route, route } from '../../http/route.ts';
import type { ApiPorts, SwarmControl } from '../../ports.ts';
import { commit, freshView, managerOf } from '../manager-access.ts';
import { showSwarm } from '../representation.ts';
import { initSwarm, joinSwarm, leaveSwarm } from './membership.ts';

export function swarmRoutes(ports: ApiPorts): readonly Route[] {
  return [
    route('POST /swarm/init', 'cluster', 'create', (exchange) => initSwarm(ports, exchange)),
    route('POST /swarm/join', 'cluster', 'update', (exchange) => joinSwarm(ports, exchange)),
    route('POST /swarm/leave', 'cluster', 'update', (exchange) => leaveSwarm(ports, exchange)),
    route('GET /swarm', 'cluster', 'read', (exchange) => inspectSwarm(ports, exchange)),
    route('POST /swarm/update', 'cluster', 'update', (exchange) => updateSwarm(ports, exchange)),
    route('GET /swarm/unlockkey', 'cluster', 'export', (exchange) => unlockKey(ports, exchange)),
    route('POST /swarm/unlock', 'cluster', 'update', (exchange) => unlock(ports, exchange)),
    route('POST /ruche/backup', 'cluster', 'export', (exchange) => backup(ports, exchange)),
  ];
}

async function inspectSwarm(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const view = await freshView(ports.swarm, exchange.signal);
  return json(showSwarm(clusterOf(view), exchange.apiMinor));
}

async function updateSwarm(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const sent: SwarmSpec = await readDocument(exchange, swarmSpecSchema, MAX_SPEC_BYTES);
  const version = versionOf(exchange.query, 'swarm');
  const rotation = {
    worker: plainStrictFlag(exchange.query, 'rotateWorkerToken'),
    manager: plainStrictFlag(exchange.query, 'rotateManagerToken'),
    unlockKey: plainStrictFlag(exchange.query, 'rotateManagerUnlockKey'),
  };
  const before = clusterOf(await freshView(ports.swarm, exchange.signal));
  const Spec = acceptSwarmSpec(sent, exchange.apiMinor);
  if (version !== before.Version.Index) throw apiError('update-out-of-sequence');
  const rooted = await ports.swarm.changeRoot(before, sent.CAConfig);
  await commit(ports.swarm, exchange.signal, 'the swarm', (view) => {
    const cluster = clusterOf(view);
    const isSame = cluster.Internal.Revision === before.Internal.Revision;
    // A rotation that went on meanwhile, by the leader's own hand: a new root would be signed by one that is gone.
    if (!isSame && rooted !== before) throw storeError('changed-meanwhile', { object: 'the swarm' });
    const changed = { ...(isSame ? rooted : cluster), Spec };
    const locked = ports.swarm.changeUnlockKey(changed, rotation.unlockKey);
    return clusterUpdate(locked, version, freshTokens(ports.swarm, rotation));
  });
  return empty();
}

function clusterUpdate(
  cluster: Cluster,
  version: number,
  tokens: Partial<Pick<Cluster['Internal'], 'WorkerJoinToken' | 'ManagerJoinToken'>>,
): Transaction {
  if (version !== cluster.Version.Index) throw apiError('update-out-of-sequence');
  const object = { ...cluster, Internal: { ...cluster.Internal, ...tokens } };
  return {
    preconditions: [
      { kind: 'version', table: 'cluster', id: cluster.ID, index: version },
      { kind: 'revision', table: 'cluster', id: cluster.ID, revision: cluster.Internal.Revision },
    ],
    changes: [{ kind: 'put', table: 'cluster', object, newVersion: true }],
  };
}

function freshTokens(control: SwarmControl, rotation: { readonly worker: boolean; readonly manager: boolean }) {
  return {
    ...(rotation.worker && { WorkerJoinToken: control.newJoinToken('worker') }),
    ...(rotation.manager && { ManagerJoinToken: control.newJoinToken('manager') }),
  };
}

/** Empty while managers are not to lock. */
async function unlockKey(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const view = await freshView(ports.swarm, exchange.signal);
  return json({ UnlockKey: clusterOf(view).Internal.UnlockKey ?? '' });
}

async function unlock(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const sent: SwarmUnlockRequest = await readDocument(exchange, swarmUnlockRequestSchema, MAX_SPEC_BYTES);
  if (ports.swarm.membership().kind !== 'locked') {
    managerOf(ports.swarm);
    throw apiError('swarm-not-locked');
  }
  await ports.swarm.unlock(sent.UnlockKey ?? '', exchange.signal);
  return empty();
}

function clusterOf(view: View): Cluster {
  const cluster = view.cluster();
  if (cluster === undefined) throw apiError('manager-not-ready');
  return cluster;
}

/** Streams an encrypted backup of the cluster state for `ruche backup`. Docker has no such endpoint. */
async function backup(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const { Passphrase } = await readDocument(exchange, backupRequestSchema, MAX_SPEC_BYTES);
  managerOf(ports.swarm);
  const chunks = await ports.backup(Passphrase, exchange.signal);
  return { kind: 'stream', status: 200, contentType: 'application/octet-stream', chunks };
}
