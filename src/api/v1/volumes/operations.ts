/** The routes that moves, restores and imports share once they have started. */

import { withTimeout } from '../../../base/index.ts';
import type { VolumeOperationInfo } from '../../../contract/index.ts';
import {
  allOf,
  controlError,
  findOperation,
  listOperations,
  operationCancellation,
  recoveryCancellation,
  startObstacle,
  timeOfDay,
  visibleView,
} from '../../../control/index.ts';
import {
  changesNode,
  commandOf,
  oldCopiesOf,
  subjectOfOperation,
  undoCommandOf,
  undoSnapshotsOf,
  type VolumeOperation,
  type VolumeSource,
  volumesOfOperation,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { denied } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { flag } from '../../http/query.ts';
import { json } from '../../http/response.ts';
import { commit, consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import type { Handlers } from '../handlers.ts';

const NODE_TIMEOUT_MS = 30_000;

export function operationHandlers({ swarm, random }: ApiPorts) {
  const read = async (exchange: Exchange) => {
    const view = await consistentView(swarm, exchange.signal);
    const operation = findVisible(view, exchange);
    const Message =
      startObstacle(visibleView(view, exchange.identity?.permissions), operation) ??
      describeLostTarget(view, operation);
    return json({ ...describeOperation(view, operation), ...(Message !== undefined && { Message }) });
  };
  return {
    'GET /volume-operations': async (exchange) => {
      const view = await consistentView(swarm, exchange.signal);
      const visible = listOperations(view).filter((operation) => isVisible(operation, exchange));
      visible.sort((a, b) => Date.parse(a.CreatedAt) - Date.parse(b.CreatedAt));
      return json(visible.map((operation) => describeOperation(view, operation)));
    },
    'GET /volume-operations/{id}': read,
    'POST /volume-operations/{id}/cancel': async (exchange) => {
      await commit(swarm, exchange.signal, 'the operation', (view, now) => {
        const operation = findVisible(view, exchange);
        exchange.subject = { id: operation.ID, name: subjectOfOperation(operation) };
        if (exchange.identity?.permissions.operates(operation.Spec.Stack) === false)
          throw denied('canceling a volume operation requires the operator role for its stack');
        const cancellation = operationCancellation(view, operation, flag(exchange.queryParams, 'force'), {
          now,
          random,
        });
        return allOf([cancellation, ...recoveryCancellation(view, operation.ID)]);
      });
      return await read(exchange);
    },
  } satisfies Handlers;
}

/** A restore is complete even if its node dies while the tasks start, so its result must not promise that they run there. */
function describeLostTarget(view: View, { Spec: { Source, Target }, Status }: VolumeOperation): string | undefined {
  const isTargetReady = view.get('node', Target.NodeID)?.Status.State === 'ready';
  if (Status.Phase !== 'complete' || changesNode(Source) || isTargetReady) return undefined;
  return `${Target.Hostname} has gone down since, so an undo must wait until it is back; its services continue only if they fail over to a standby; see: ${commandOf({ Kind: 'show-status' })}`;
}

/** Viewers see only moves and failovers, because the error of a restore or an import can quote the data. */
function isVisible({ Spec: { Source, Stack } }: VolumeOperation, { identity }: Exchange): boolean {
  if (identity === undefined) return true;
  return changesNode(Source) ? identity.permissions.views(Stack) : identity.permissions.operates(Stack);
}

function findVisible(view: View, exchange: Exchange): VolumeOperation {
  const id = exchange.param('id');
  const operation = findOperation(view, id);
  if (operation !== undefined && isVisible(operation, exchange)) return operation;
  throw controlError('object-not-found', { object: 'volume operation', id });
}

/** Asks a node for the volumes outside its trash. */
export function volumesOnNode(
  ports: ApiPorts,
  { NodeID, Hostname }: Pick<VolumeOperation['Spec']['Target'], 'NodeID' | 'Hostname'>,
  signal: AbortSignal,
) {
  const deadline = { timeoutMs: NODE_TIMEOUT_MS, what: `listing the volumes of ${Hostname}`, signal };
  return withTimeout(ports.clock, deadline, (inner) => requireVolumes(ports).listVolumes(NodeID, false, inner));
}

/** Asks the target of a planned operation which of the volumes it has already. */
export async function volumesOnTarget(ports: ApiPorts, Spec: VolumeOperation['Spec'], signal: AbortSignal) {
  const existing = await volumesOnNode(ports, Spec.Target, signal);
  return volumesOfOperation({ Spec }).map((Name) => ({ Name, Exists: existing.some((one) => one.Name === Name) }));
}

export function describeOperation(view: View, operation: VolumeOperation): VolumeOperationInfo {
  const { ID, CreatedAt, Spec, Status } = operation;
  const { Phase, ProgressBytes = 0, TotalBytes = 0, StoppedAt, FinishedAt, ResumedAt = FinishedAt } = Status;
  const UndoCommand = Phase === 'complete' ? undoCommandOf(operation) : undefined;
  const UndoSnapshots = Phase === 'complete' ? [...undoSnapshotsOf(operation)] : [];
  const promotedCopyAt = Status.PromotedAt === undefined ? undefined : Status.CopiedAt;
  const hasDowntime = Phase === 'complete' && StoppedAt !== undefined && ResumedAt !== undefined;
  return {
    ID,
    CreatedAt,
    Kind: Spec.Source.Kind,
    Source: nameOfSource(Spec.Source),
    Target: Spec.Target.Hostname,
    ...(changesNode(Spec.Source) && { Replica: Spec.Source.Replica }),
    ...(Spec.Stack !== undefined && { Stack: Spec.Stack }),
    Volumes: volumesOfOperation({ Spec }),
    Phase,
    ...(Status.Error !== undefined && { Error: Status.Error }),
    ProgressBytes,
    TotalBytes,
    OldCopies: oldCopiesOf(operation),
    ...(promotedCopyAt !== undefined && { WritesMissingSince: timeOfDay(view, promotedCopyAt) }),
    ...(UndoSnapshots.length > 0 && { UndoSnapshots }),
    ...(UndoCommand !== undefined && { UndoCommand }),
    ...(hasDowntime && { StoppedMs: Math.round(ResumedAt - StoppedAt) }),
  };
}

function nameOfSource(source: VolumeSource): string {
  if (changesNode(source)) return source.Hostname;
  if (source.Kind === 'upload' || source.Kind === 'conversion' || source.Kind === 'upgrade') return source.Kind;
  if (source.Kind === 'local-snapshot') return source.SnapshotIDs.map((id) => id.slice(0, 8)).join(', ');
  const snapshots = source.Kind === 'dump' ? [source.Snapshot] : source.Snapshots;
  return snapshots.map(({ ID }) => ID.slice(0, 8)).join(', ');
}
