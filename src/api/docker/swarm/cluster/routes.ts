import {
  acceptSwarmSpec,
  backupRequestSchema,
  isClusterEncrypted,
  presentSwarm,
  proxySettings,
  type SwarmSpec,
  type SwarmUnlockRequest,
  swarmSpecSchema,
  swarmUnlockRequestSchema,
} from '../../../../model/index.ts';
import { apiError } from '../../../errors.ts';
import { MAX_SPEC_BYTES, readDocument } from '../../../http/body.ts';
import type { Exchange } from '../../../http/exchange.ts';
import { ACTION_TIMEOUT_MS } from '../../../http/pipeline.ts';
import { parseVersionParam, plainStrictFlag } from '../../../http/query.ts';
import { type ApiResponse, empty, json } from '../../../http/response.ts';
import { type Route, route, unboundedRoute } from '../../../http/route.ts';
import { consistentView, requireManager } from '../../../manager/manager-access.ts';
import type { ApiPorts } from '../../../ports.ts';
import { keepingEncryption, verifyEncryption, waitForOverlays } from './encryption.ts';
import { prepareIngressNetwork } from './ingress.ts';
import { initSwarm, joinSwarm, leaveSwarm } from './membership.ts';
import { applySwarmUpdate, requireCluster } from './update.ts';

/** The wait for the nodes ends before the request's deadline, so that the response can name them. */
const SWITCH_TIMEOUT_MS = ACTION_TIMEOUT_MS - 1_000;

/** Routes for `docker swarm`, plus the backup endpoint. */
export function swarmRoutes(ports: ApiPorts): readonly Route[] {
  return [
    // A deadline would report a failure on a slow machine, where the cluster is then created after all.
    unboundedRoute('POST /swarm/init', 'cluster', 'create', (exchange) => initSwarm(ports, exchange)),
    route('POST /swarm/join', 'cluster', 'update', (exchange) => joinSwarm(ports, exchange)),
    // Leaving waits for the tasks' stop grace periods, and it has its own timeout.
    unboundedRoute('POST /swarm/leave', 'cluster', 'update', (exchange) => leaveSwarm(ports, exchange)),
    // The response includes the join tokens, with which the caller could add a manager.
    route('GET /swarm', 'cluster', 'export', (exchange) => inspectSwarm(ports, exchange)),
    route('POST /swarm/update', 'cluster', 'update', (exchange) => updateSwarm(ports, exchange)),
    route('GET /swarm/unlockkey', 'cluster', 'export', (exchange) => unlockKey(ports, exchange)),
    route('POST /swarm/unlock', 'cluster', 'update', (exchange) => unlock(ports, exchange)),
    route('POST /ruche/backup', 'cluster', 'export', (exchange) => backup(ports, exchange)),
  ];
}

async function inspectSwarm(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const view = await consistentView(ports.swarm, exchange.signal);
  return json(presentSwarm(requireCluster(view), exchange.apiMinor));
}

async function updateSwarm(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const deadline = ports.clock.now() + SWITCH_TIMEOUT_MS;
  const body: SwarmSpec = await readDocument(exchange, swarmSpecSchema, MAX_SPEC_BYTES);
  const version = parseVersionParam(exchange.query, 'swarm');
  const rotation = {
    worker: plainStrictFlag(exchange.query, 'rotateWorkerToken'),
    manager: plainStrictFlag(exchange.query, 'rotateManagerToken'),
    unlockKey: plainStrictFlag(exchange.query, 'rotateManagerUnlockKey'),
  };
  const before = requireCluster(await consistentView(ports.swarm, exchange.signal));
  const requested = keepingEncryption(before.Spec, acceptSwarmSpec(body, exchange.apiMinor));
  if (version !== before.Version.Index) throw apiError('update-out-of-sequence');
  const changesEncryption = isClusterEncrypted(before.Spec) !== isClusterEncrypted(requested);
  // The parameter is Ruche's own. It repeats the check without a change.
  const mustVerify = changesEncryption || plainStrictFlag(exchange.query, 'verifyEncryption');
  const Spec = mustVerify ? await verifyEncryption(ports, before, requested, exchange.signal) : requested;
  await applySwarmUpdate(ports.swarm, { before, Spec, caConfig: body.CAConfig, rotation }, exchange.signal);
  // This parameter is Ruche's own too.
  if (plainStrictFlag(exchange.query, 'prepareIngress'))
    await prepareIngressNetwork(ports, proxySettings(before.Spec) !== undefined, exchange.signal);
  if (!mustVerify) return empty();
  const limit = { timeoutMs: Math.max(1, deadline - ports.clock.now()), signal: exchange.signal };
  return json({ UnconfirmedNodes: await waitForOverlays(ports, Spec, limit) });
}

/** Returns the unlock key, which is empty when autolock is disabled. */
async function unlockKey(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const view = await consistentView(ports.swarm, exchange.signal);
  return json({ UnlockKey: requireCluster(view).Internal.UnlockKey ?? '' });
}

async function unlock(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const body: SwarmUnlockRequest = await readDocument(exchange, swarmUnlockRequestSchema, MAX_SPEC_BYTES);
  if (ports.swarm.membership().kind !== 'locked') {
    requireManager(ports.swarm);
    throw apiError('swarm-not-locked');
  }
  await ports.swarm.unlock(body.UnlockKey ?? '', exchange.signal);
  return empty();
}

/** Streams an encrypted backup of the cluster state for `ruche backup`. Docker has no such endpoint. */
async function backup(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const { Passphrase } = await readDocument(exchange, backupRequestSchema, MAX_SPEC_BYTES);
  requireManager(ports.swarm);
  const chunks = await ports.backup(Passphrase, exchange.signal);
  return { kind: 'stream', status: 200, contentType: 'application/octet-stream', chunks };
}
