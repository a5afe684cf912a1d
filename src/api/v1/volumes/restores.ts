import { withTimeout } from '../../../base/index.ts';
import type { RestoreInfo, RestorePlanInfo, RestoreRequest } from '../../../contract/index.ts';
import {
  allOf,
  controlError,
  planRestore,
  recoveryCancellation,
  repositoryAccess,
  restoreCancellation,
  restoreCreation,
} from '../../../control/index.ts';
import { type BackupSnapshot, nameOf, newId, type Permissions, type VolumeRestore } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import {
  authorizeRestore,
  authorizeSnapshot,
  authorizeVolumeName,
  isSnapshotVisible,
} from '../../access/backup-rules.ts';
import { invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { flag } from '../../http/query.ts';
import { json, prefetchFirst } from '../../http/response.ts';
import { findObject } from '../../lookup/objects.ts';
import { commit, consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import type { Handlers } from '../handlers.ts';
import { admitExport } from './exports.ts';

const NODE_TIMEOUT_MS = 30_000;

export function restoreHandlers(ports: ApiPorts) {
  const { swarm } = ports;
  const exports = new Set<Exchange>();
  return {
    'GET /snapshots': async (exchange) => json(await visibleSnapshots(ports, exchange)),
    'POST /snapshots/{id}/export': (exchange) => exportSnapshot(ports, exchange, exports),
    'POST /restores': (exchange, body) => startRestore(ports, exchange, body),
    'GET /restores/{id}': async (exchange) =>
      json(describeRestore(findRestore(await consistentView(swarm, exchange.signal), exchange))),
    'POST /restores/{id}/cancel': async (exchange) => {
      await commit(swarm, exchange.signal, 'the restore', (view, now) => {
        const restore = findRestore(view, exchange);
        const cancellation = restoreCancellation(view, restore, flag(exchange.queryParams, 'force'), {
          now,
          random: ports.random,
        });
        return allOf([cancellation, ...recoveryCancellation(view, restore.ID)]);
      });
      return json(describeRestore(findRestore(await consistentView(swarm, exchange.signal), exchange)));
    },
  } satisfies Handlers;
}

async function visibleSnapshots(ports: ApiPorts, { signal, identity }: Exchange): Promise<BackupSnapshot[]> {
  const view = await consistentView(ports.swarm, signal);
  const snapshots = await requireVolumes(ports).listSnapshots(repositoryAccess(view), signal);
  return snapshots.filter((snapshot) => isSnapshotVisible(view, identity?.permissions, snapshot));
}

function findSnapshot(snapshots: readonly BackupSnapshot[], prefix: string): BackupSnapshot {
  const [found, other] = prefix === '' ? [] : snapshots.filter(({ ID }) => ID.startsWith(prefix));
  if (found === undefined) throw controlError('object-not-found', { object: 'snapshot', id: prefix });
  if (other !== undefined) throw invalid(`several snapshots start with ${prefix}`);
  return found;
}

async function exportSnapshot(ports: ApiPorts, exchange: Exchange, exports: Set<Exchange>) {
  const { signal, identity } = exchange;
  const snapshot = findSnapshot(await visibleSnapshots(ports, exchange), exchange.param('id'));
  exchange.subject = { id: snapshot.ID, name: snapshot.Path.slice(1) };
  const view = await consistentView(ports.swarm, signal);
  authorizeSnapshot(view, identity?.permissions, snapshot);
  admitExport(exports, exchange, 'snapshots');
  const chunks = await prefetchFirst(requireVolumes(ports).readSnapshot(repositoryAccess(view), snapshot, signal));
  return { kind: 'stream', status: 200, contentType: 'application/octet-stream', chunks } as const;
}

async function startRestore(ports: ApiPorts, exchange: Exchange, request: RestoreRequest) {
  const { swarm, clock } = ports;
  const { signal, identity } = exchange;
  const available = await visibleSnapshots(ports, exchange);
  const snapshots = request.Snapshots.map((prefix) => findSnapshot(available, prefix));
  const decide = (view: View, nodeReference: string | undefined) => {
    for (const snapshot of snapshots) authorizeSnapshot(view, identity?.permissions, snapshot);
    if (request.Name !== undefined) authorizeVolumeName(identity?.permissions, request.Name);
    const node = nodeReference === undefined ? undefined : findObject(view, 'node', nodeReference);
    const plan = planRestore(view, { snapshots, node, name: request.Name, volumes: request.Volumes });
    return authorizeRestore(view, identity?.permissions, plan);
  };

  const { spec, services, restarted, moved, warnings } = decide(await consistentView(swarm, signal), request.Node);
  const deadline = { timeoutMs: NODE_TIMEOUT_MS, what: `listing the volumes of ${spec.Hostname}`, signal };
  const existing = await withTimeout(clock, deadline, (inner) =>
    requireVolumes(ports).listVolumes(spec.NodeID, false, inner),
  );
  const Volumes = spec.Volumes.map(({ Volume: { Name }, Snapshot }) => ({
    Name,
    Snapshot: (Snapshot ?? spec.Dump?.Snapshot)?.ID ?? '',
    Exists: existing.some((volume) => volume.Name === Name),
  }));
  const plan: RestorePlanInfo = {
    NodeID: spec.NodeID,
    Hostname: spec.Hostname,
    Volumes,
    Services: services.map((service) => nameOf('service', service)),
    ...(spec.Dump && { Loader: `${services[0]?.Spec.Name}.${spec.Dump.Slot}` }),
    Restarted: [...restarted],
    Moved: [...moved],
    Warnings: [...warnings],
    NeedsConfirmation: services.length > 0 || Volumes.some(({ Exists }) => Exists),
  };
  const ID = newId(ports.random);
  const name = `${Volumes.map(({ Name }) => Name)} on ${spec.Hostname}`;
  exchange.subject = { id: request.DryRun ? undefined : ID, name };
  if (request.DryRun) return json(plan);
  await commit(swarm, signal, 'the restore', (view, now) => {
    const latest = decide(view, spec.NodeID);
    if (!request.Confirmed && (plan.NeedsConfirmation || latest.services.length > 0))
      throw invalid('the restore replaces data or stops tasks, so it must be confirmed');
    return restoreCreation(view, ID, latest.spec, now);
  });
  return json({ ID, ...plan });
}

/** Only the operators of its stack see a restore. */
function findRestore(view: View, exchange: Exchange): VolumeRestore {
  const id = exchange.param('id');
  const restore = view.get('volumeRestore', id);
  const permissions: Permissions | undefined = exchange.identity?.permissions;
  if (restore === undefined || permissions?.operates(restore.Spec.Stack) === false)
    throw controlError('object-not-found', { object: 'restore', id });
  return restore;
}

export function describeRestore({ ID, Spec, Status }: VolumeRestore): RestoreInfo {
  const TotalBytes =
    Spec.Dump?.Snapshot.SizeBytes ??
    2 * Spec.Volumes.reduce((sum, { Snapshot }) => sum + (Snapshot?.SizeBytes ?? 0), 0);
  const isStaged = !['staging', 'loading', 'failed'].includes(Status.Phase);
  return {
    ID,
    Hostname: Spec.Hostname,
    Volumes: Spec.Volumes.map(({ Volume }) => Volume.Name),
    // Clients of version 0.4 do not know the phase `monitoring`.
    Phase: Status.Phase === 'monitoring' ? 'starting' : Status.Phase,
    ...(Status.Error !== undefined && { Error: Status.Error }),
    ProgressBytes: isStaged ? TotalBytes : (Status.ProgressBytes ?? 0),
    TotalBytes,
    KeptVolumes: [...(Status.KeptVolumes ?? [])],
  };
}
